package recovery

import (
	"bytes"
	"context"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/wan"
	"geomq/internal/node/replication/recovery/machine"
	"geomq/internal/node/service/logs"
	"geomq/mirror"
)

const (
	// divergedReason is the ledger reason of the entries that a restored origin has given up.
	divergedReason = "its origin was restored from a snapshot, and the other regions have another entry at this offset"
	// firstCompareWindow is the number of offsets that a comparison fetches first. Normally they are all equal.
	firstCompareWindow = 16
)

// compare finds the offset from which the log differs from a holder's copy. It works backwards, and stops at an equal entry.
func (rec *recovery) compare(ctx context.Context, step machine.Compare) machine.Event {
	ctx, cancel := wan.WithTimeout(ctx, logs.SlowQueryTimeout, rec.origin.Querier, step.Region)
	defer cancel()
	result := machine.Compared{Region: step.Region}
	rest := step.Range
	for size := uint64(firstCompareWindow); rest.Len() > 0 && result.Equal == 0; size = min(2*size, geo.BlockSize) {
		window := geo.Range{First: rest.Last + 1 - geo.Offset(min(size, rest.Len())), Last: rest.Last}
		if err := rec.compareWindow(ctx, window, &result); err != nil {
			// If the copies do differ, the link detects that too, and halts.
			rec.origin.Logger.Warn("could not compare the newest entries", "with", step.Region, "error", err)
			return machine.Compared{Region: step.Region}
		}
		rest.Last = window.First - 1
	}
	return result
}

// compareWindow adds the offsets of window at which both copies have an entry to result.
func (rec *recovery) compareWindow(ctx context.Context, window geo.Range, result *machine.Compared) error {
	id := rec.origin.ID
	own := map[geo.Offset]entry.Entry{}
	for e, err := range logs.Entries(ctx, rec.held, window) {
		if err != nil {
			return err
		}
		own[e.Offset] = e.Clone()
	}
	link := rec.origin.manager.Link(id, []geo.Region{result.Region})
	cfg := mirror.FetchConfig{
		Log: id, Held: rec.held, Holder: result.Region, To: link.To, Dialer: link.Dialer,
		Range: window, Codec: link.Codec, Heartbeat: link.Heartbeat,
	}
	return mirror.Fetch(ctx, cfg, func(entries []entry.Entry) error {
		for i := range entries {
			theirs := &entries[i]
			ours, found := own[theirs.Offset]
			switch {
			case !found:
			case isSameEntry(id, &ours, theirs):
				result.Equal = max(result.Equal, theirs.Offset)
			case result.Differs == 0 || theirs.Offset < result.Differs:
				result.Differs = theirs.Offset
			}
		}
		return nil
	})
}

func isSameEntry(log geo.CommitLog, a, b *entry.Entry) bool {
	if log.Control() { // earlier releases replicated a record in several forms, which have the same body
		return bytes.Equal(a.Body, b.Body)
	}
	var h entry.Hasher
	return h.Entry(a) == h.Entry(b)
}
