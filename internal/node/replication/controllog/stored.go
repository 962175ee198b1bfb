package controllog

import (
	"context"
	"fmt"
	"iter"

	"geomq/broker"
	"geomq/broker/log/logstore"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/node/service/logs"
)

// Stored implements Log on the region's own control log in the broker.
type Stored struct{ logs.Stored }

// Entries implements Log.
func (s Stored) Entries(ctx context.Context, r geo.Range) iter.Seq2[*entry.Entry, error] {
	return logs.Entries(ctx, s.Stored, r)
}

// Write implements Log.
func (s Stored) Write(ctx context.Context, entries []entry.Entry) error {
	unclean, err := s.Doubt(ctx)
	if err != nil {
		return err
	}
	if unclean != "" { // other regions may have different records at these offsets
		return fmt.Errorf("%w by %s: the control log must be recovered first", broker.ErrDoubt, unclean)
	}
	appender, err := s.Appender(ctx, logstore.AppenderConfig{Last: entries[0].Offset - 1})
	if err != nil {
		return err
	}
	defer appender.Close()
	if err := appender.Append(ctx, entries); err != nil {
		return err
	}
	if err := appender.Settle(ctx); err != nil {
		return err
	}
	if err := s.Flush(ctx); err != nil {
		return fmt.Errorf("flush records from offset %d: %w", entries[0].Offset, err)
	}
	return nil
}
