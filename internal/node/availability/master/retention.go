package master

import (
	"context"
	"fmt"

	"geomq/geo"
	"geomq/internal/node/service/logs"
	"geomq/mirror"
)

// trimmedByMaster is the reason for an unclean tail after a slave has skipped removed entries.
const trimmedByMaster = "its master's retention removed entries before they were copied"

// SkipTrimmed moves a slave's copy to the start of the master's log if retention or a purge has removed the entries
// that it needs next. The copy's existing entries are older still, and are removed too.
func (o *ownLogs) SkipTrimmed(ctx context.Context, log *logs.Log) error {
	l := o.of(log)
	s := l.Link.Status()
	followsMaster := s.Origin && s.State == mirror.StateStreaming
	if s.Refused[mirror.CauseTrimmed] == 0 || followsMaster {
		return nil
	}
	replies, _ := l.QueryAll(ctx, []geo.Region{l.ID.Origin})
	master := replies[l.ID.Origin]
	if !master.Ready || master.Extent.First <= s.Applied+1 {
		return nil
	}
	return o.Workers.Pause(ctx, log, func(ctx context.Context) error {
		held, err := l.Lookup(ctx)
		if err != nil {
			return err
		}
		return l.jumpTo(ctx, held, master.Extent)
	})
}

// jumpTo empties the copy and positions it at the start of the master's log. It can be repeated after an interruption.
// Entries beyond the master's end of their epoch exist nowhere else, and go to the ledger.
func (l *ownLog) jumpTo(ctx context.Context, held logs.Stored, master geo.Extent) error {
	own, err := held.Extent(ctx)
	if err != nil || own.Last+1 >= master.First || !master.Epochs.Extends(own.Epochs) {
		return err // the link reports any conflict
	}
	if !l.election.Accepts(master.Epochs.Latest().Number) {
		return nil
	}
	if err := l.DataDir.Marker.MarkUnclean(l.ID.Stream(), trimmedByMaster); err != nil {
		return err
	}
	if newer := master.Epochs[len(own.Epochs):]; len(newer) > 0 && own.Last > newer[0].PrevEnd {
		orphaned := geo.Range{First: newer[0].PrevEnd + 1, Last: own.Last}
		if err := held.Retire(ctx, orphaned, fmt.Sprintf("it is beyond the end of epoch %d", own.Epochs.Latest().Number)); err != nil {
			return err
		}
	}
	end, err := held.Fence(ctx)
	if err != nil {
		return err
	}
	if err := held.Trim(ctx, end+1); err != nil {
		return err
	}
	if err := held.SetEpochs(ctx, master.Epochs); err != nil {
		return err
	}
	if err := held.SkipTo(ctx, end, master.First-1); err != nil {
		return err
	}
	l.Logger.Warn("this slave's copy skips to the start of its master's log: retention removed entries before they were copied", "ended", end, "begins", master.First)
	return nil
}
