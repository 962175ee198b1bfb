package simulation

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"geomq/broker/log/part"
	"geomq/broker/store/shard"
	"geomq/broker/store/wal"
	"geomq/geo"
	"geomq/geo/entry"
)

var everything = geo.Range{First: 1, Last: math.MaxInt64 - 1}

// model is what the clients have seen.
type model struct {
	parts map[geo.CommitLog]*partModel
	// applied is the result of highestIndex, and term the highest that it has seen applied.
	applied, term uint64
	// counts has the acknowledged values of saveCursors since the last loss, and count is the current one.
	counts map[int]bool
	count  int
	// mayBeUnclean is set once the shard cannot know that it has lost nothing.
	mayBeUnclean bool
	// lossAfter is the last index that the faults have left on a disk, until a leader has reported the loss. hasLost stays set.
	lossAfter uint64
	hasLost   bool
	// mayForgetIDs is set once a log of message IDs has been damaged.
	mayForgetIDs bool
}

const nothingLost = math.MaxUint64

// allowLoss notes a fault that exceeds what the shard promises to survive.
func (m *model) allowLoss(after uint64) {
	m.mayBeUnclean = true
	m.hasLost = true
	m.lossAfter = min(m.lossAfter, after)
}

// allowReplacement forgets the entries after the applied one of a survivor that has missed a term. Its WAL may have other entries at
// their offsets. It cannot distinguish those from committed ones, so it keeps them when it founds the shard again.
func (m *model) allowReplacement(survivor wal.Position) {
	if survivor.Term >= m.term {
		return
	}
	for _, p := range m.parts {
		for offset, index := range p.safe {
			if index > survivor.Index {
				delete(p.names, offset)
				delete(p.safe, offset)
				delete(p.read, offset)
			}
		}
	}
}

type partModel struct {
	// names has the name of each entry that was acknowledged or read: its message ID, or else its body.
	names map[geo.Offset]string
	// safe has those offsets, except the ones whose loss was reported, each with an index at which it had been committed. last is
	// the highest.
	safe map[geo.Offset]uint64
	last geo.Offset
	// read has the entries that were read.
	read map[geo.Offset]entry.Entry
	// removing has the offsets of all deletions and trims, and removed those of the acknowledged ones.
	removing, removed geo.Ranges
}

func newPartModel() *partModel {
	return &partModel{names: map[geo.Offset]string{}, safe: map[geo.Offset]uint64{}, read: map[geo.Offset]entry.Entry{}}
}

func (p *partModel) mayBeGone(offset geo.Offset) bool { return p.removing.Contains(offset) }

func (w *world) removing(writer *shard.Writer, id geo.CommitLog, offsets geo.Range) {
	p := w.parts[id]
	p.removing = p.removing.Add(offsets)
	w.onCommit(writer, func() { p.removed = p.removed.Add(offsets) })
}

// committed notes that a client knows of an entry.
func (w *world) committed(id geo.CommitLog, offset geo.Offset, name string) {
	p := w.parts[id]
	if earlier, known := p.names[offset]; known && earlier != name {
		w.failf("offset %d of %s has had two entries: %s and %s", offset, id, earlier, name)
	}
	p.names[offset] = name
	if p.safe[offset] == 0 {
		p.safe[offset] = w.highestIndex()
	}
	p.last = max(p.last, offset)
}

// highestIndex returns an index that no committed entry exceeds.
func (w *world) highestIndex() uint64 {
	for _, b := range w.brokers {
		if b.shard != nil {
			w.applied = max(w.applied, b.shard.Applied().Index+1) // it may be in the middle of an entry
			w.term = max(w.term, b.shard.Applied().Term)
		}
	}
	return w.applied
}

func nameOf(e *entry.Entry) string {
	if id := entry.Value(e.Header, entry.MessageID); id != nil {
		return string(id)
	}
	return string(e.Body)
}

func (w *world) open(b *broker, id geo.CommitLog) part.Store {
	store, err := b.shard.Read(id)
	if err != nil {
		w.failf("read %s at broker %s: %w", id, b.name, err)
	}
	return store
}

// content is what a copy has.
type content struct {
	entries []entry.Entry
	damage  geo.Ranges
	last    geo.Offset
}

// scan reads a copy from the disk, from an offset on. It reports false if the broker has none, or its disk has failed.
func (w *world) scan(b *broker, id geo.CommitLog, from geo.Offset) (c content, ok bool) {
	store, err := b.shard.Read(id)
	if err != nil {
		return c, false
	}
	c.last = store.Extent().Last
	batch := part.Batch{Uncached: true}
	for !batch.End {
		if err := store.ReadBatch(from, 1<<20, &batch); err != nil {
			if !b.faulty {
				w.must(err)
			}
			return c, false
		}
		for _, hole := range batch.Holes {
			from = max(from, hole.Offsets.Last+1)
			if hole.Corrupt {
				c.damage = c.damage.Add(hole.Offsets)
			}
		}
		for _, e := range batch.Entries {
			from = max(from, e.Offset+1)
			c.entries = append(c.entries, e.Clone())
		}
	}
	return c, true
}

// readRecent reads the end of any copy. Whatever it sees must be committed.
func (w *world) readRecent(b *broker, id geo.CommitLog) {
	store, err := b.shard.Read(id)
	if errors.Is(err, part.ErrNoCopy) {
		return
	}
	last := store.Extent().Last
	_ = store.Read(geo.Range{First: last - min(last, 8) + 1, Last: last}, part.Canonical, func(e *entry.Entry) bool { // it ends at a hole
		w.saw(id, e)
		return true
	})
}

func (w *world) saw(id geo.CommitLog, e *entry.Entry) {
	p := w.parts[id]
	earlier, known := p.read[e.Offset]
	if known && !equal(earlier, *e) {
		w.failf("offset %d of %s has had two entries: %q and %q", e.Offset, id, earlier.Body, e.Body)
	}
	if !known {
		p.read[e.Offset] = e.Clone()
	}
	if !w.hasLost {
		w.committed(id, e.Offset, nameOf(e))
	} else if name, known := p.names[e.Offset]; known && name != nameOf(e) { // a copy that is about to be set aside may have more
		w.failf("offset %d of %s has had two entries: %s and %s", e.Offset, id, name, nameOf(e))
	}
}

func equal(a, b entry.Entry) bool {
	return a.Offset == b.Offset && a.Time == b.Time && a.Kept == b.Kept &&
		bytes.Equal(a.Subject, b.Subject) && bytes.Equal(a.Header, b.Header) && bytes.Equal(a.Body, b.Body)
}

func countOf(info shard.Info) int {
	count, _ := strconv.Atoi(info.Metadata["count"])
	return count
}

func (w *world) confirmedRead(b *broker) {
	s := b.shard
	last := w.parts[orders].last
	count := w.count
	b.driver.Confirm(func(err error) {
		if err != nil || b.shard != s {
			return
		}
		w.events["confirmed read"]++
		info, exists := s.Part(orders)
		if !exists && last == 0 && count == 0 {
			return
		}
		if have := w.open(b, orders).Extent().Last; have < last || countOf(info) < count {
			w.failf("a read at broker %s is stale: it has offset %d and count %d instead of %d and %d", b.name, have, countOf(info), last, count)
		}
	})
}

// acceptLoss is called when a leader finds a part unclean or missing. It removes from the model what that leader does not have, and
// returns its damage.
func (w *world) acceptLoss(b *broker, id geo.CommitLog, exists bool) geo.Ranges {
	p := w.parts[id]
	if exists && !w.mayBeUnclean {
		w.failf("%s is unclean at broker %s, although no fault could have lost entries", id, b.name)
	}
	if exists {
		w.note("unclean", b.name, id)
	}
	c, _ := w.scan(b, id, 1)
	kept := map[geo.Offset]bool{}
	for _, e := range c.entries {
		kept[e.Offset] = true
	}
	for _, offset := range slices.Sorted(maps.Keys(p.safe)) {
		switch {
		case kept[offset], p.mayBeGone(offset), id == keys:
		case p.safe[offset] <= w.lossAfter:
			w.failf("offset %d of %s is lost at broker %s, although a disk still had it", offset, id, b.name)
		case id == orders && offset <= c.last && !c.damage.Contains(offset):
			w.failf("offset %d of %s was lost, and is a hole instead of damage", offset, id)
		}
	}
	if w.lossAfter == nothingLost {
		return nil
	}
	maps.DeleteFunc(p.safe, func(offset geo.Offset, _ uint64) bool { return !kept[offset] })
	p.last = min(p.last, c.last)
	p.removed = nil
	if info, _ := b.shard.Part(id); id == orders {
		w.count = min(w.count, countOf(info))
		w.counts = map[int]bool{}
	}
	return c.damage
}

// checkLeader checks that a new leader has the end of each part, and the message IDs. The caller holds its Writer's lock.
func (w *world) checkLeader(b *broker) {
	for _, id := range lasting {
		p := w.parts[id]
		tail := b.writer.Tail(id)
		if tail.Next() <= p.last {
			w.failf("broker %s would use offset %d of %s again", b.name, tail.Next(), id)
		}
		if id == replica || w.hasLost || w.mayForgetIDs || w.dedupeWindow < time.Hour {
			continue
		}
		for _, offset := range slices.Sorted(maps.Keys(p.safe)) {
			if found, _ := tail.FindID([]byte(p.names[offset]), b.clock().UnixNano()); found != offset {
				w.failf("broker %s has the ID of offset %d of %s at %d", b.name, offset, id, found)
			}
		}
	}
}

// unsettled returns why the shard is not yet at its placement with equal and intact copies, or "". It finds damage, as a scrubber does.
func (w *world) unsettled(exactly bool) string {
	leaders := w.leaders()
	if len(leaders) != 1 {
		return fmt.Sprint(len(leaders), " leaders")
	}
	leader := leaders[0]
	var want []shard.Member
	for _, b := range w.brokers {
		isHolder := slices.Contains(w.holders(), b)
		switch {
		case !isHolder && b.hasDir:
			return "a copy at " + b.name
		case !isHolder:
			continue
		case b.shard == nil:
			return "no copy at " + b.name
		case b.shard.Applied().Index+10 < leader.shard.Applied().Index, exactly && b.shard.Applied() != leader.shard.Applied():
			return b.name + " is behind"
		case b.member != nil:
			want = append(want, shard.Member{ID: b.shard.Identity().ID, Broker: b.name})
		}
	}
	for _, b := range w.holders() {
		members := b.shard.Members()
		if len(members) != len(want) || slices.ContainsFunc(want, func(m shard.Member) bool { return !slices.Contains(members, m) }) {
			return fmt.Sprintf("%s has the members %v instead of %v", b.name, members, want)
		}
	}
	for _, b := range w.brokers {
		if b.shard == nil {
			continue
		}
		for _, info := range b.shard.Parts() {
			c, ok := w.scan(b, info.ID, 1)
			if !ok || len(c.damage) > 0 || info.Unclean {
				return fmt.Sprintf("%s at %s is unclean, or has damage at %v", info.ID, b.name, c.damage)
			}
			if exactly && info.ID == keys && !c.isCompacted() {
				return "superseded entries at " + b.name
			}
		}
		if len(b.shard.Repairs(1)) > 0 {
			return "damage at " + b.name
		}
	}
	return ""
}

// checkFinal checks the copies of a shard that has settled.
func (w *world) checkFinal() {
	leader := w.leaders()[0]
	infos := leader.shard.Parts()
	for _, b := range w.holders() {
		if own := b.shard.Parts(); !slices.EqualFunc(own, infos, sameInfo) {
			w.failf("broker %s has the parts\n%+v, but the leader %s has\n%+v", b.name, own, leader.name, infos)
		}
		w.checkFiles(b)
	}
	for _, info := range infos {
		want, _ := w.scan(leader, info.ID, 1)
		for _, b := range w.holders() {
			if c, _ := w.scan(b, info.ID, 1); c.last != want.last || !slices.EqualFunc(c.entries, want.entries, equal) {
				w.failf("%s differs: %s has %v up to %d, but the leader %s has %v up to %d", info.ID, b.name, c.offsets(), c.last, leader.name, want.offsets(), want.last)
			}
		}
		if info.ID != temporary {
			w.checkPart(info.ID, want)
		}
	}
	info, _ := leader.shard.Part(orders)
	if n := len(info.Cursors); countOf(info) < w.count || (n > 0 && string(info.Cursors[n-1]) != info.Metadata["count"]) {
		w.failf("the count %d was acknowledged, but the metadata has %d, and the cursors are %q", w.count, countOf(info), info.Cursors)
	}
}

// checkFiles checks that a broker at rest has released its removed parts, and its old WAL.
func (w *world) checkFiles(b *broker) {
	const maxWALFiles = 20
	dirs, _ := b.disk.List(shardDir + "/parts")
	for _, dir := range dirs {
		isOf := func(info shard.Info) bool { return strings.TrimSuffix(dir, ".ids") == fmt.Sprint(info.Number) }
		if !slices.ContainsFunc(b.shard.Parts(), isOf) && !w.hasLost { // a single broker's loss sets files aside
			w.failf("broker %s still has the directory %s", b.name, dir)
		}
	}
	if files, _ := b.disk.List(shardDir + "/wal"); len(files) > maxWALFiles {
		w.failf("the WAL of broker %s has the files %v", b.name, files)
	}
}

func sameInfo(a, b shard.Info) bool {
	return a.ID == b.ID && a.Number == b.Number && a.Created.Equal(b.Created) && a.Config == b.Config && a.Unclean == b.Unclean && slices.Equal(a.Edits, b.Edits) &&
		maps.Equal(a.Metadata, b.Metadata) && reflect.DeepEqual(a.Cursors, b.Cursors) && bytes.Equal(a.LastID, b.LastID)
}

func (c content) isCompacted() bool {
	kept := map[string]int{}
	for _, e := range c.entries {
		kept[string(e.Subject)]++
		if kept[string(e.Subject)] > history {
			return false
		}
	}
	return true
}

func (c content) offsets() geo.Ranges {
	var offsets []geo.Offset
	for _, e := range c.entries {
		offsets = append(offsets, e.Offset)
	}
	return geo.RangesOf(offsets)
}

func (w *world) checkPart(id geo.CommitLog, c content) {
	p := w.parts[id]
	present := c.offsets()
	if revived := geo.Common(present, p.removed); len(revived) > 0 {
		w.failf("the offsets %v of %s were deleted, but have entries", revived, id)
	}
	for i := range c.entries {
		w.saw(id, &c.entries[i])
	}
	subjects := map[string]string{}
	for _, m := range w.attempts {
		subjects[m.id] = m.subject
	}
	for _, offset := range slices.Sorted(maps.Keys(p.safe)) {
		if present.Contains(offset) || p.mayBeGone(offset) {
			continue
		}
		if id != keys || !w.maySupersede(c, offset, subjects[p.names[offset]]) {
			w.failf("offset %d of %s (%s) is lost; it has %v", offset, id, p.names[offset], present)
		}
	}
	if id != replica {
		w.checkOrder(id)
	}
}

// maySupersede reports whether compaction can have removed an entry. Its successors may have been deleted since.
func (w *world) maySupersede(c content, offset geo.Offset, subject string) bool {
	later := w.parts[keys].removing.Intersect(geo.Range{First: offset + 1, Last: everything.Last}).Len()
	for _, e := range c.entries {
		if e.Offset > offset && string(e.Subject) == subject {
			later++
		}
	}
	return later >= history || w.hasLost
}

// checkOrder checks the producers' order and the message IDs, in all entries that were ever read.
func (w *world) checkOrder(id geo.CommitLog) {
	p := w.parts[id]
	var lastAttempt [producers]int
	storedAt := map[string]entry.Entry{}
	for _, offset := range slices.Sorted(maps.Keys(p.read)) {
		e := p.read[offset]
		text, _, _ := bytes.Cut(e.Body, []byte(" "))
		attempt, _ := strconv.Atoi(string(text))
		m := w.attempts[attempt]
		if m.id != nameOf(&e) || m.part != id || m.subject != string(e.Subject) {
			w.failf("offset %d of %s has an entry that was not published: %q", offset, id, e.Body)
		}
		if attempt < lastAttempt[m.producer] {
			w.failf("offset %d of %s has attempt %d of producer %d, after attempt %d", offset, id, attempt, m.producer, lastAttempt[m.producer])
		}
		lastAttempt[m.producer] = attempt
		earlier, isRepeated := storedAt[m.id]
		if isRepeated && !w.hasLost && !w.mayForgetIDs && time.Duration(e.Time-earlier.Time) < w.dedupeWindow-2*maxSkew {
			w.failf("message %s is at the offsets %d and %d of %s", m.id, earlier.Offset, offset, id)
		}
		storedAt[m.id] = e
	}
}
