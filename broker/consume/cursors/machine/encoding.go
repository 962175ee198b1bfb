package machine

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"slices"

	"geomq/geo"
	"geomq/geo/group"
	"geomq/geo/varint"
)

// A batch is a sequence of updates. Numbers are varints, and a text is preceded by its length. An update has:
//
//   - the cursor's name and a set of changes, which is empty for a removal and then ends the update
//   - the settings as JSON, if they have changed
//   - the number of waiters and their inboxes, if they have changed
//   - the number of tracked ranges, and for each its distance from the previous one and its length, if they have changed
//   - the last offset, the sequence, and the number of leases that follow
//   - for each lease its offset and state, and unless it is complete its deliveries, sequence and time
//
// The offset, sequence and time of a lease are relative to those of the previous one.

// changes is a set of flags. The values are stored.
type changes uint64

const (
	positionChanged changes = 1 << iota
	settingsChanged
	waitersChanged
	replaced // the update does not depend on earlier ones
	trackedChanged

	everything = positionChanged | settingsChanged | waitersChanged | replaced | trackedChanged
)

// ErrCorrupt is returned for a batch that cannot be decoded.
var ErrCorrupt = errors.New("the stored state of cursors is corrupt")

// maxChangedLeases bounds the memory of a cursor whose changes cannot be written. A cursor with more leases may have as many
// changes, because writing all of it instead would cost more.
const maxChangedLeases = 1 << 16

func (c *Cursor) note(what changes) {
	c.changed |= what
	c.version++
}

func (c *Cursor) noteLease(offset geo.Offset) {
	c.note(positionChanged)
	if len(c.changedLeases) >= max(maxChangedLeases, len(c.leases)) {
		c.changed = everything
	}
	if c.changed != everything {
		c.changedLeases = append(c.changedLeases, offset)
	}
}

// Changed reports whether AppendChanges would append anything.
func (c *Cursor) Changed() bool { return c.changed != 0 }

// AppendRemoval appends the removal of a cursor to a batch.
func AppendRemoval(batch []byte, name string) []byte {
	return append(varint.AppendBytes(batch, []byte(name)), 0)
}

// AppendState appends the whole cursor to a batch.
func (c *Cursor) AppendState(batch []byte, name string) []byte {
	c.changed = everything
	return c.AppendChanges(batch, name)
}

// AppendChanges appends the changes since the cursor was last appended to a batch.
func (c *Cursor) AppendChanges(batch []byte, name string) []byte {
	if !c.Changed() {
		return batch
	}
	batch = varint.AppendBytes(batch, []byte(name))
	batch = binary.AppendUvarint(batch, uint64(c.changed))
	if c.changed&settingsChanged != 0 {
		text, _ := json.Marshal(&c.settings) // cannot fail: only numbers, text and a time
		batch = varint.AppendBytes(batch, text)
	}
	if c.changed&waitersChanged != 0 {
		batch = binary.AppendUvarint(batch, uint64(len(c.waiters)))
		for _, inbox := range c.waiters {
			batch = varint.AppendBytes(batch, []byte(inbox))
		}
	}
	if c.changed&trackedChanged != 0 {
		batch = varint.AppendRanges(batch, geo.Ranges(c.tracked))
	}
	batch = binary.AppendUvarint(batch, uint64(c.last))
	batch = binary.AppendUvarint(batch, c.sequence)
	offsets := c.changedLeases
	if c.changed&replaced != 0 {
		offsets = c.leased()
	}
	c.changed = 0
	c.changedLeases = nil
	slices.Sort(offsets)
	return c.appendLeases(batch, slices.Compact(offsets))
}

func (c *Cursor) appendLeases(batch []byte, offsets []geo.Offset) []byte {
	batch = binary.AppendUvarint(batch, uint64(len(offsets)))
	var previousOffset geo.Offset
	var previous Lease
	for _, offset := range offsets {
		lease := c.leases[offset]
		batch = binary.AppendUvarint(batch, uint64(offset-previousOffset))
		batch = append(batch, byte(lease.State))
		previousOffset = offset
		if lease.State == complete {
			continue
		}
		batch = binary.AppendUvarint(batch, lease.Deliveries)
		batch = binary.AppendVarint(batch, int64(lease.Sequence-previous.Sequence))
		batch = binary.AppendVarint(batch, lease.Since-previous.Since)
		previous = lease
	}
	return batch
}

// Apply applies a batch to a set of cursors, which is keyed by name. After ErrCorrupt, the set must be discarded.
func Apply(cursors map[string]*Cursor, batch []byte) error {
	r := varint.NewReader(batch)
	for r.Len() > 0 {
		name := string(r.Bytes())
		what := changes(r.Uint())
		switch {
		case what == 0:
			delete(cursors, name)
			continue
		case what|trackedChanged == everything:
			cursors[name] = &Cursor{}
		case cursors[name] == nil || what&replaced != 0 || what > everything:
			return ErrCorrupt
		}
		cursors[name].readUpdate(r, what)
	}
	if r.Failed() {
		return ErrCorrupt
	}
	return nil
}

func (c *Cursor) readUpdate(r *varint.Reader, what changes) {
	if what&settingsChanged != 0 {
		var settings Settings
		r.Require(json.Unmarshal(r.Bytes(), &settings) == nil)
		c.setSettings(settings)
	}
	if what&waitersChanged != 0 {
		c.waiters = nil
		for range r.Count() {
			c.waiters = append(c.waiters, string(r.Bytes()))
		}
	}
	if what&trackedChanged != 0 {
		c.tracked = group.Position(r.Ranges())
	}
	last := geo.Offset(r.Uint())
	r.Require(last >= c.last) // only a replacement moves a cursor back
	c.last = last
	c.sequence = r.Uint()
	c.readLeases(r)
	c.changed = 0
	c.changedLeases = nil
}

func (c *Cursor) readLeases(r *varint.Reader) {
	var offset geo.Offset
	var lease Lease
	for range r.Count() {
		offset += geo.Offset(r.Uint())
		lease.State = State(r.UpTo(int64(Exhausted)))
		r.Require(offset > 0 && offset <= c.last)
		if r.Failed() {
			return
		}
		if lease.State != complete {
			lease.Deliveries = r.Uint()
			lease.Sequence += uint64(r.Int())
			lease.Since += r.Int()
		}
		c.set(offset, lease)
	}
}
