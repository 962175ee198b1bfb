package machine

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"slices"

	"geomq/geo"
	"geomq/geo/group"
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
func AppendRemoval(batch []byte, name string) []byte { return append(appendText(batch, name), 0) }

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
	batch = appendText(batch, name)
	batch = binary.AppendUvarint(batch, uint64(c.changed))
	if c.changed&settingsChanged != 0 {
		text, _ := json.Marshal(&c.settings) // cannot fail: only numbers, text and a time
		batch = appendText(batch, string(text))
	}
	if c.changed&waitersChanged != 0 {
		batch = binary.AppendUvarint(batch, uint64(len(c.waiters)))
		for _, inbox := range c.waiters {
			batch = appendText(batch, inbox)
		}
	}
	if c.changed&trackedChanged != 0 {
		batch = appendRanges(batch, c.tracked)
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

func appendRanges(batch []byte, ranges group.Position) []byte {
	batch = binary.AppendUvarint(batch, uint64(len(ranges)))
	var end geo.Offset
	for _, r := range ranges {
		batch = binary.AppendUvarint(batch, uint64(r.First-end))
		batch = binary.AppendUvarint(batch, r.Len())
		end = r.Last
	}
	return batch
}

func appendText(batch []byte, text string) []byte {
	batch = binary.AppendUvarint(batch, uint64(len(text)))
	return append(batch, text...)
}

// Apply applies a batch to a set of cursors, which is keyed by name. After ErrCorrupt, the set must be discarded.
func Apply(cursors map[string]*Cursor, batch []byte) error {
	d := decoder{rest: batch}
	for len(d.rest) > 0 {
		name := string(d.text())
		what := changes(d.number())
		switch {
		case what == 0:
			delete(cursors, name)
			continue
		case what|trackedChanged == everything:
			cursors[name] = &Cursor{}
		case cursors[name] == nil || what&replaced != 0 || what > everything:
			return ErrCorrupt
		}
		d.update(cursors[name], what)
	}
	return d.err
}

// decoder reads a batch. After an error, it returns zero values.
type decoder struct {
	rest []byte
	err  error
}

func (d *decoder) update(c *Cursor, what changes) {
	if what&settingsChanged != 0 {
		var settings Settings
		if json.Unmarshal(d.text(), &settings) != nil {
			d.fail()
		}
		c.setSettings(settings)
	}
	if what&waitersChanged != 0 {
		c.waiters = nil
		for range d.count() {
			c.waiters = append(c.waiters, string(d.text()))
		}
	}
	if what&trackedChanged != 0 {
		c.tracked = d.ranges()
	}
	last := geo.Offset(d.number())
	if last < c.last { // only a replacement moves a cursor back
		d.fail()
	}
	c.last = last
	c.sequence = d.number()
	d.leases(c)
	c.changed = 0
	c.changedLeases = nil
}

func (d *decoder) ranges() (ranges group.Position) {
	var end geo.Offset
	for range d.count() {
		first := end + geo.Offset(d.number())
		last := first + geo.Offset(d.number()) - 1
		if first <= end || last < first || last > lastOffset {
			d.fail()
			return nil
		}
		ranges = append(ranges, geo.Range{First: first, Last: last})
		end = last
	}
	return ranges
}

func (d *decoder) leases(c *Cursor) {
	var offset geo.Offset
	var lease Lease
	for range d.count() {
		offset += geo.Offset(d.number())
		lease.State = State(d.number())
		if lease.State > Exhausted || offset == 0 || offset > c.last {
			d.fail()
			return
		}
		if lease.State != complete {
			lease.Deliveries = d.number()
			lease.Sequence += uint64(d.difference())
			lease.Since += d.difference()
		}
		c.set(offset, lease)
	}
}

func (d *decoder) fail() {
	d.rest = nil
	d.err = ErrCorrupt
}

func (d *decoder) number() uint64 {
	value, n := binary.Uvarint(d.rest)
	if n <= 0 {
		d.fail()
		return 0
	}
	d.rest = d.rest[n:]
	return value
}

// difference reads a zigzag-encoded number.
func (d *decoder) difference() int64 {
	value := d.number()
	return int64(value>>1) ^ -int64(value&1)
}

// count reads the number of the items that follow, each of which has at least one byte.
func (d *decoder) count() int {
	n := d.number()
	if n > uint64(len(d.rest)) {
		d.fail()
		return 0
	}
	return int(n)
}

func (d *decoder) text() []byte {
	n := d.count()
	text := d.rest[:n]
	d.rest = d.rest[n:]
	return text
}
