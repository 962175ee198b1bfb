package view

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/node/service/logs"
	"geomq/mirror"
)

const (
	// restoreBytes is the approximate size of one write of restored entries.
	restoreBytes = 4 << 20
	// duplicateSpread is the time within which a restored entry is a duplicate of another with its key.
	duplicateSpread = 2 * time.Minute
)

// restoreRequest asks the merger to restore the losses of an inspection.
type restoreRequest struct {
	*inspection
	done chan error // buffered
}

// repair has the view's lost entries restored, if there are any.
func (b *Builder) repair(ctx context.Context, requests chan<- restoreRequest) error {
	in, err := b.Inspect(ctx)
	if errors.Is(err, mirror.ErrNoLog) { // the view has yet to be created
		return nil
	}
	if err != nil || len(in.losses) == 0 {
		return err
	}
	request := restoreRequest{inspection: in, done: make(chan error, 1)}
	select {
	case requests <- request:
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := <-request.done; err != nil {
		return fmt.Errorf("its consumers miss offsets %s; resolve this, or rebuild the view by reloading the configuration "+
			"without the option view and then with it: %w", in.losses[0].offsets, err)
	}
	return nil
}

// restore writes the entries of some losses again, at the view's end. The order matters:
//
//  1. Skip skipMargin offsets, because the restored entries have older merge positions than the preceding ones.
//  2. Before each write, store the current merge position for its offsets, so that merging does not resume from theirs.
//  3. Sync the view, and then accept the holes. After an earlier crash, the holes are found again,
//     and the entries that are still not in the view are written.
func (m *merger) restore(ctx context.Context, in *inspection) error {
	if !m.applied.await(ctx, m.last, m.appender.Done()) {
		return errors.Join(ctx.Err(), m.appender.Err())
	}
	lost, err := m.unmerged(ctx, in.losses)
	if err != nil {
		return err
	}
	copies, err := m.copiesInView(ctx, in.sourceEntries(ctx, lost, m.Logs))
	if err != nil {
		return err
	}
	vector := Vector{}
	var out []entry.Entry
	var size, restored int
	write := func() error {
		err := m.writeRestored(ctx, in.view, out, restored == 0)
		restored += len(out)
		out, size = nil, 0
		return err
	}
	for e, err := range in.sourceEntries(ctx, lost, m.Logs) {
		if err != nil {
			return err
		}
		if !copies.add(e.Entry) {
			continue
		}
		vector[e.log] = At{Epoch: e.epoch, Offset: e.Offset}
		copied := e.Clone()
		copied.Header = put(nil, vector.Text(e.log), e.Header)
		out = append(out, copied)
		size += len(copied.Header) + len(copied.Body)
		if size < restoreBytes {
			continue
		}
		if err := write(); err != nil {
			return err
		}
	}
	if err := write(); err != nil {
		return err
	}
	holes, err := in.accept(ctx)
	if err == nil {
		m.Logger.Warn("entries of the merged view were missing or corrupt; those that its logs have are now at its end; check the disk",
			"offsets", holes.Brief(), "restored", restored)
	}
	return err
}

// writeRestored appends entries and syncs them. The first ones follow a gap.
func (m *merger) writeRestored(ctx context.Context, view logs.Stored, entries []entry.Entry, first bool) error {
	if len(entries) == 0 {
		return nil
	}
	if first {
		if err := m.appender.Skip(ctx, m.last+skipMargin); err != nil {
			return err
		}
		m.last += skipMargin
	}
	last := m.last + geo.Offset(len(entries))
	if err := m.SetPosition(ctx, position{offset: last, vector: m.vector}.String()); err != nil {
		return err
	}
	for i := range entries {
		m.last++
		entries[i].Offset = m.last
	}
	if err := m.appender.Append(ctx, entries); err != nil {
		return err
	}
	if !m.applied.await(ctx, last, m.appender.Done()) {
		return errors.Join(ctx.Err(), m.appender.Err())
	}
	return view.Flush(ctx)
}

// accept records that the losses need no further repair, and returns them.
func (in *inspection) accept(ctx context.Context) (holes geo.Ranges, _ error) {
	for _, l := range in.losses {
		holes = append(holes, l.offsets)
	}
	if err := in.view.SetGaps(ctx, geo.Union(in.accepted, holes)); err != nil {
		return nil, err
	}
	return holes, in.settle(ctx, holes)
}

// unmerged returns the offsets of each log that the losses may have come from, and that no entry of the view has. Those beyond the
// merge position will be merged anyway.
func (m *merger) unmerged(ctx context.Context, losses []loss) (map[geo.CommitLog]geo.Ranges, error) {
	lost := map[geo.CommitLog]geo.Ranges{}
	for log, merged := range m.vector {
		for _, l := range losses {
			r := geo.Range{First: l.after[log].Offset + 1, Last: merged.Offset}
			if l.through != nil {
				r.Last = min(r.Last, l.through[log].Offset)
			}
			lost[log] = append(lost[log], r)
		}
	}
	present := map[geo.CommitLog]geo.Ranges{}
	for e, err := range m.Entries(ctx, m.View, geo.Range{First: 1, Last: m.last}) {
		if err != nil {
			return nil, err
		}
		v, log, err := of(e)
		if err != nil {
			return nil, err
		}
		at, have := v[log].Offset, present[log]
		if n := len(have); n > 0 && have[n-1].Last+1 == at {
			have[n-1].Last = at
		} else {
			present[log] = append(have, geo.Range{First: at, Last: at})
		}
	}
	for log := range lost {
		lost[log] = geo.Minus(geo.Union(lost[log]), geo.Union(present[log]))
	}
	return lost, nil
}

// sourceEntry is an entry of one of a view's logs.
type sourceEntry struct {
	*entry.Entry
	log   geo.CommitLog
	epoch uint64
}

// sourceEntries yields the entries at some offsets of each log. It fails at damage, and while a log among inputs is being fetched again.
func (in *inspection) sourceEntries(ctx context.Context, offsets map[geo.CommitLog]geo.Ranges, inputs []geo.CommitLog) iter.Seq2[sourceEntry, error] {
	return func(yield func(sourceEntry, error) bool) {
		for log := range offsets {
			held, err := in.view.Store.Lookup(ctx, log)
			if len(offsets[log]) == 0 || (errors.Is(err, mirror.ErrNoLog) && !slices.Contains(inputs, log)) {
				continue
			}
			var extent geo.Extent
			if err == nil {
				extent, err = held.Extent(ctx)
			}
			if last := offsets[log][len(offsets[log])-1].Last; err == nil && extent.Last < last {
				err = fmt.Errorf("%w: %s ends at %d and was merged up to %d", errBehind, log, extent.Last, last)
			}
			if err != nil {
				yield(sourceEntry{}, err)
				return
			}
			for _, r := range offsets[log] {
				for e, err := range logs.Entries(ctx, held.Checked(), r) {
					if err != nil {
						yield(sourceEntry{}, err)
						return
					}
					if !yield(sourceEntry{Entry: e, log: log, epoch: extent.Epochs.At(e.Offset)}, nil) {
						return
					}
				}
			}
		}
	}
}

// keyTimes has the times of the entries with each key.
type keyTimes map[string][]time.Time

// add adds an entry, and reports whether it is not a duplicate of an earlier one.
func (k keyTimes) add(e *entry.Entry) bool {
	key := string(entry.Value(e.Header, entry.MessageID))
	if key == "" {
		return true
	}
	duplicate := slices.ContainsFunc(k[key], func(t time.Time) bool { return t.Sub(e.When()).Abs() <= duplicateSpread })
	k[key] = append(k[key], e.When())
	return !duplicate
}

// copiesInView returns the view's entries that have the key of any of candidates.
func (m *merger) copiesInView(ctx context.Context, candidates iter.Seq2[sourceEntry, error]) (keyTimes, error) {
	copies := keyTimes{}
	for e, err := range candidates {
		if err != nil {
			return nil, err
		}
		if key := entry.Value(e.Header, entry.MessageID); len(key) > 0 {
			copies[string(key)] = nil
		}
	}
	if len(copies) == 0 {
		return copies, nil
	}
	for e, err := range m.Entries(ctx, m.View, geo.Range{First: 1, Last: m.last}) {
		if err != nil {
			return nil, err
		}
		if _, wanted := copies[string(entry.Value(e.Header, entry.MessageID))]; wanted {
			copies.add(e)
		}
	}
	return copies, nil
}
