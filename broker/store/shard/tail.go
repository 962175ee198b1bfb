package shard

import (
	"fmt"
	"slices"
	"time"
	"unicode/utf8"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/varint"
)

// Tail is a part as it will be once the Writer's batches are applied. It must not be used after Remove.
type Tail struct {
	writer *Writer
	info   Info // its Cursors and Edits are not maintained
	last   geo.Offset

	// pending has the appended entries that are not applied yet, from head on.
	pending []pendingEntry
	head    int
	queued  int
	// pendingIDs has their message IDs. pendingSubjects has the subjects of those up to indexed, because few producers ask for them.
	pendingIDs      map[hash]geo.Offset
	pendingSubjects map[hash]geo.Offset
	indexed         int
}

type pendingEntry struct {
	offset      geo.Offset
	size        int
	id, subject hash // id is zero if there is none
}

// Config returns the part's configuration.
func (t *Tail) Config() Config { return t.info.Config }

// Number returns Info.Number.
func (t *Tail) Number() uint64 { return t.info.Number }

// Open reports whether the part accepts producers.
func (t *Tail) Open() bool {
	return !t.info.Config.Replica && !t.info.Config.Fenced && !t.info.Unclean && !t.info.Move.Closed
}

// isLazy is false during a move, whose target must never get entries that the source can still lose.
func (t *Tail) isLazy() bool { return t.info.Config.Lazy && t.info.Move.ID == 0 }

// Next returns the offset after the last one that has been used or skipped.
func (t *Tail) Next() geo.Offset { return t.last + 1 }

// Queued returns the size of the part's entries that are not applied yet.
func (t *Tail) Queued() int { return t.queued }

// LastID returns the message ID of the last entry.
func (t *Tail) LastID() string { return string(t.info.LastID) }

// Metadata returns the value of a key, or "".
func (t *Tail) Metadata(key string) string { return t.info.Metadata[key] }

// stored returns the copy, or nil until its creation is applied.
func (t *Tail) stored() *partCopy { return t.writer.shard.parts[t.info.Number] }

// FindID returns the offset of the message that has had an ID within the duplicate window.
func (t *Tail) FindID(id []byte, now int64) (geo.Offset, bool) {
	h := hashOf(id)
	if offset, found := t.pendingIDs[h]; found {
		return offset, true
	}
	if p := t.stored(); p != nil {
		return p.ids.find(h, now, int64(t.info.Config.DedupeWindow))
	}
	return 0, false
}

// LastOf returns the offset of the newest entry with a subject, or 0. It fails if damage could hide a newer one.
func (t *Tail) LastOf(subject []byte) (geo.Offset, error) {
	if t.pendingSubjects == nil {
		t.pendingSubjects = map[hash]geo.Offset{}
	}
	for _, e := range t.pending[max(t.indexed, t.head):] {
		t.pendingSubjects[e.subject] = e.offset
	}
	t.indexed = len(t.pending)
	if offset, found := t.pendingSubjects[hashOf(subject)]; found {
		return offset, nil
	}
	if p := t.stored(); p != nil {
		return p.log.LastOf(string(subject))
	}
	return 0, nil
}

// LastMatching is like LastOf for the subjects that match a topic. It decodes the part's pending entries.
func (t *Tail) LastMatching(topic geo.Topic) (geo.Offset, error) {
	var entries []entry.Entry
	for _, b := range slices.Backward(t.writer.batches) {
		last := geo.Offset(0)
		for records := varint.NewReader(b.data[1:]); records.Len() > 0; {
			k, number, payload := readRecord(records)
			if k != kindAppend || number != t.info.Number {
				continue
			}
			_, entries = readRun(varint.NewReader(payload), entries[:0])
			for i := range entries {
				if topic.Matches(string(entries[i].Subject)) {
					last = entries[i].Offset
				}
			}
		}
		if last > 0 {
			return last, nil
		}
	}
	if p := t.stored(); p != nil {
		return p.log.LastMatching(topic)
	}
	return 0, nil
}

// checkSize panics at an entry that no chunk can hold. Once it was in the WAL, all copies would panic at every replay.
func (t *Tail) checkSize(e *entry.Entry) {
	if e.Size() > MaxEntrySize {
		panic(fmt.Sprintf("an entry of %d bytes at offset %d of %s", e.Size(), e.Offset, t.info.ID))
	}
}

// Append adds a copy of an entry, whose offset must be between Next and MaxOffset, and whose size at most MaxEntrySize. The offsets
// that it passes become a hole.
func (t *Tail) Append(e *entry.Entry) {
	if e.Offset <= t.last || e.Offset > MaxOffset {
		panic(fmt.Sprintf("append at offset %d of %s, which ends at %d", e.Offset, t.info.ID, t.last))
	}
	t.checkSize(e)
	b := t.writer.open()
	if b.running != t {
		b.beginRun(kindAppend, t.info.Number, t.last)
		b.running = t
		b.note(t.isLazy())
		b.appends = append(b.appends, appended{tail: t})
	}
	b.addEntry(e)
	b.appends[len(b.appends)-1].last = e.Offset
	t.last = e.Offset

	pending := pendingEntry{offset: e.Offset, size: e.Size(), subject: hashOf(e.Subject)}
	id := entry.Value(e.Header, entry.MessageID)
	if len(id) > 0 && t.info.Config.DedupeWindow > 0 {
		if t.pendingIDs == nil {
			t.pendingIDs = map[hash]geo.Offset{}
		}
		pending.id = hashOf(id)
		t.pendingIDs[pending.id] = e.Offset
	}
	t.info.LastID = append(t.info.LastID[:0], id...)
	t.pending = append(t.pending, pending)
	t.queued += pending.size
}

// Import appends the offsets from Next on that a valid export of package commitlog covers. It must not begin after Next. Unlike
// Append, it records no message IDs.
func (t *Tail) Import(export []byte, covered geo.Range) {
	if covered.First > t.Next() || covered.Last > MaxOffset {
		panic(fmt.Sprintf("import of the offsets %s into %s, which ends at %d", covered, t.info.ID, t.last))
	}
	if covered.Last > t.last {
		t.writer.addLazy(kindImport, t.info.Number, append(appendOffsets(nil, t.last), export...), t.isLazy())
		t.last = covered.Last
	}
}

// applied forgets the pending entries up to an offset.
func (t *Tail) applied(last geo.Offset) {
	for ; t.head < len(t.pending) && t.pending[t.head].offset <= last; t.head++ {
		e := &t.pending[t.head]
		t.queued -= e.size
		if e.id != (hash{}) && t.pendingIDs[e.id] == e.offset {
			delete(t.pendingIDs, e.id)
		}
		if t.head < t.indexed && t.pendingSubjects[e.subject] == e.offset {
			delete(t.pendingSubjects, e.subject)
		}
	}
	if t.head > len(t.pending)/2 {
		t.pending = append(t.pending[:0], t.pending[t.head:]...)
		t.indexed = max(t.indexed-t.head, 0)
		t.head = 0
	}
}

// release frees the memory of a Tail that has nothing pending.
func (t *Tail) release() {
	if len(t.pending) == 0 {
		t.pending = nil
		t.pendingIDs = nil
		t.pendingSubjects = nil
	}
}

// Skip makes the offsets up to last a hole, unless the part has reached them.
func (t *Tail) Skip(last geo.Offset) {
	if last = min(last, MaxOffset); last > t.last {
		t.writer.add(kindSkip, t.info.Number, appendOffsets(nil, t.last, last))
		t.last = last
	}
}

// Lose is like Skip, but makes the offsets damage. It is for a part whose entries come from a damaged source.
func (t *Tail) Lose(last geo.Offset) {
	if last = min(last, MaxOffset); last > t.last {
		t.writer.add(kindSkip, t.info.Number, appendOffsets(nil, last, last)) // a log that ends before the first offset has lost the rest
		t.last = last
	}
}

// MarkUnclean sets Info.Unclean.
func (t *Tail) MarkUnclean() {
	t.writer.add(kindUnclean, t.info.Number, nil)
	t.info.Unclean = true
}

// SetCreated replaces Info.Created.
func (t *Tail) SetCreated(created time.Time) {
	t.writer.addJSON(kindSetCreated, t.info.Number, created)
	t.info.Created = created
}

// BeginEpoch skips the offsets before first, and ends the part's being unclean. The caller must know that no offset from first on
// has been used.
func (t *Tail) BeginEpoch(first geo.Offset) {
	t.Skip(max(first, 1) - 1)
	t.writer.add(kindBeginEpoch, t.info.Number, nil)
	t.info.Unclean = false
}

// Trim removes the entries before first, or before Next if that is less.
func (t *Tail) Trim(first geo.Offset) {
	t.writer.add(kindTrim, t.info.Number, appendOffsets(nil, min(first, t.Next())))
}

// Delete removes the entries at some offsets. It ignores those from Next on.
func (t *Tail) Delete(offsets geo.Ranges) {
	offsets = geo.Union(offsets).Intersect(geo.Range{First: 1, Last: t.last})
	if len(offsets) > 0 {
		t.writer.add(kindDelete, t.info.Number, varint.AppendRanges(nil, offsets))
	}
}

// Restore puts entries, in ascending order, at offsets that have no readable entry. It ignores the others, and those from Next on.
// An offset must get the entry that it has had, if any, because a copy that has missed its deletion keeps that one.
func (t *Tail) Restore(entries []entry.Entry) {
	for i := range entries {
		t.checkSize(&entries[i])
	}
	b := t.writer.open()
	b.beginRun(kindRestore, t.info.Number, 0)
	b.note(false)
	b.running = nil
	for i := range entries {
		if e := &entries[i]; b.offset < e.Offset && e.Offset <= t.last {
			b.addEntry(e)
		}
	}
}

// Configure replaces the part's configuration.
func (t *Tail) Configure(cfg Config) {
	t.writer.addJSON(kindConfigure, t.info.Number, cfg)
	t.info.Config = cfg
}

// SetMetadata changes some keys at once. An empty value removes its key. Keys and values must be UTF-8.
func (t *Tail) SetMetadata(changes map[string]string) error {
	for key, value := range changes {
		if !utf8.ValidString(key) || !utf8.ValidString(value) {
			return fmt.Errorf("the metadata %q of %s is not valid UTF-8", key, t.info.ID)
		}
	}
	t.writer.addJSON(kindSetMetadata, t.info.Number, changes)
	t.info.Metadata = merged(t.info.Metadata, changes)
	return nil
}

// SaveCursors adds to Info.Cursors. A snapshot replaces everything before it.
func (t *Tail) SaveCursors(data []byte, isSnapshot bool) {
	k := kindCursorChanges
	if isSnapshot {
		k = kindCursorSnapshot
	}
	t.writer.addLazy(k, t.info.Number, data, t.isLazy())
}

// Remove removes the part, with its entries and cursors.
func (t *Tail) Remove() {
	t.writer.add(kindRemove, t.info.Number, nil)
	t.writer.tails[t.info.ID] = nil
}
