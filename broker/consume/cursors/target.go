package cursors

import (
	"cmp"
	"slices"

	"geomq/geo"
	"geomq/geo/group"
)

// maxHoles limits the unacknowledged messages before the last acknowledged one that a cursor restores, because each takes about
// 100 bytes of memory. It does not depend on MaxAckPending, which may have been higher, and does not count exhausted messages.
const maxHoles = 2_000_000

// Target is a position for a consumer.
type Target struct {
	// Done are the acknowledged offsets.
	Done geo.Ranges
	// Previous has the messages that keep their delivery counts and timers, unless they are done.
	Previous group.Snapshot
	// End is the last offset of the log.
	End geo.Offset
}

// Plan returns the state that comes closest to t with at most maxHoles pending messages besides those of t.Previous.
// find returns the first offsets in gaps that the consumer must deliver, at most limit.
func (t *Target) Plan(find func(gaps group.Position, limit int) ([]geo.Offset, error)) (group.Snapshot, error) {
	done := group.Position(t.Done)
	state := group.Snapshot{Last: done.Within(t.End).Last(), Sequence: t.Previous.Sequence}
	for _, p := range t.Previous.Pending {
		if p.Deliveries > 0 && p.Offset <= t.End && !done.Contains(p.Offset) {
			state.Pending = append(state.Pending, p)
			state.Last = max(state.Last, p.Offset)
		}
	}

	// The other messages up to there await their first delivery. They must be pending too.
	known := done.Union(group.Position(geo.RangesOf(state.Pending.Offsets())))
	undelivered, err := find(group.UpTo(state.Last).Without(known), maxHoles+1)
	if err != nil {
		return group.Snapshot{}, err
	}
	if len(undelivered) > maxHoles {
		state.Last = undelivered[maxHoles] - 1
	}
	for _, offset := range undelivered {
		state.Pending = append(state.Pending, group.Pending{Offset: offset})
	}
	state.Pending = slices.DeleteFunc(state.Pending, func(p group.Pending) bool { return p.Offset > state.Last })
	slices.SortFunc(state.Pending, func(a, b group.Pending) int { return cmp.Compare(a.Offset, b.Offset) })
	return state, nil
}
