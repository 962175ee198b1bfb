package broker

import (
	"context"

	"geomq/geo"
)

func (l *CommitLog) RecallIDs(context.Context) error                { return nil }
func (l *CommitLog) RemoveFillers(context.Context) error            { return nil }
func (l *CommitLog) RemoveStrays(context.Context, geo.Ranges) error { return nil }
func (l *CommitLog) RenewCopies(context.Context) error              { return nil }
func (l *CommitLog) Show(context.Context) error                     { return nil }
func (b *Broker) DiscardQueued(geo.CommitLog) error                 { return nil }

func (l *CommitLog) TrimInSteps(ctx context.Context, first geo.Offset, progress func(geo.Offset)) error {
	return l.Trim(ctx, first)
}
