package shard

import (
	"cmp"
	"encoding/binary"
	"iter"
	"slices"
	"time"

	"github.com/zeebo/xxh3"

	"geomq/broker/log/part"
	"geomq/broker/store/commitlog"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/varint"
)

// loadBytes is how much of a log is read at once to load message IDs.
const loadBytes = 1 << 20

// hash stands for a message ID or a subject. It has no pointers, so the garbage collector skips millions of them.
type hash [16]byte

func hashOf(b []byte) hash { return xxh3.Hash128(b).Bytes() }

// idRun has the message IDs of one append. It is stored as one entry, at the offset and the time of the append's last message.
//
//	body  (hash:16  last-offset:uvarint)...
type idRun struct {
	last geo.Offset
	time int64
	body []byte
}

var idRunSubject = []byte("ids")

// idRunOf returns the IDs of some entries. Its body is empty if they have none.
func idRunOf(entries []entry.Entry, window time.Duration) idRun {
	last := &entries[len(entries)-1]
	run := idRun{last: last.Offset, time: last.Time}
	for i := range entries {
		id := entry.Value(entries[i].Header, entry.MessageID)
		if len(id) == 0 || entries[i].Time < last.Time-int64(window) { // restored entries may be much older than their run
			continue
		}
		h := hashOf(id)
		if run.body == nil {
			run.body = make([]byte, 0, (len(entries)-i)*(len(h)+2))
		}
		run.body = append(run.body, h[:]...)
		run.body = binary.AppendUvarint(run.body, uint64(run.last-entries[i].Offset))
	}
	return run
}

func (r idRun) all() iter.Seq2[hash, geo.Offset] {
	return func(yield func(hash, geo.Offset) bool) {
		for body := varint.NewReader(r.body); body.Len() > 0; {
			h := body.Next(len(hash{}))
			distance := body.Offset(0)
			if body.Failed() || !yield(hash(h), r.last-distance) {
				return
			}
		}
	}
}

func (r idRun) entry() entry.Entry {
	return entry.Entry{Offset: r.last, Time: r.time, Kept: r.time, Subject: idRunSubject, Body: r.body}
}

// recentIDs has the message IDs of a part's duplicate window. Except for log, it is guarded by Shard.mu.
type recentIDs struct {
	log     *commitlog.Log
	offsets map[hash]geo.Offset
	runs    []idRun // those in offsets, oldest first
	// indexed is the offset up to which runs have been added to offsets.
	indexed geo.Offset
	// expired counts the oldest runs that have left the window by this broker's clock. They stay until the leader forgets them.
	expired int
	// incomplete is set if the log had damage when it was loaded. The IDs of deleted entries may then be missing.
	incomplete bool
}

// index adds a run to the table, unless it has been added before.
func (r *recentIDs) index(run idRun) {
	if run.last <= r.indexed || len(run.body) == 0 {
		return
	}
	if r.offsets == nil {
		r.offsets = map[hash]geo.Offset{}
	}
	for h, offset := range run.all() {
		r.offsets[h] = offset
	}
	r.runs = append(r.runs, run)
	r.indexed = run.last
}

// find returns the offset of the message with an ID, if it is in the window that ends now.
func (r *recentIDs) find(h hash, now, window int64) (geo.Offset, bool) {
	offset, found := r.offsets[h]
	if !found || offset <= r.expiredThrough(now, window) {
		return 0, false
	}
	return offset, true
}

// expiredThrough returns the offset up to which the IDs in the table have left the window, or 0.
func (r *recentIDs) expiredThrough(now, window int64) geo.Offset {
	for r.expired < len(r.runs) && r.runs[r.expired].time <= now-window {
		r.expired++
	}
	// Runs from a clock that was ahead would otherwise keep all later ones in memory.
	for i := r.expired; i < len(r.runs) && r.runs[i].time > now+window; i++ {
		r.runs[i].time = now
	}
	if r.expired == 0 {
		return 0
	}
	return r.runs[r.expired-1].last
}

// forget removes the runs up to an offset from the table.
func (r *recentIDs) forget(through geo.Offset) {
	n := 0
	for ; n < len(r.runs) && r.runs[n].last <= through; n++ {
		for h, offset := range r.runs[n].all() {
			if r.offsets[h] == offset { // otherwise the ID was used again after the window
				delete(r.offsets, h)
			}
		}
	}
	clear(r.runs[:n])
	r.runs = r.runs[n:]
	r.expired = max(r.expired-n, 0)
	if len(r.runs) == 0 { // a map never shrinks
		r.offsets = nil
		r.runs = nil
	}
}

// loadIDs brings a part's table up to date with its log of IDs. If that is damaged, the IDs are taken from the part's entries.
func (s *Shard) loadIDs(p *partCopy) error {
	extent := extentOf(p.ids.log)
	if !p.ids.incomplete {
		extent.First = max(extent.First, p.ids.indexed+1)
	}
	var runs []idRun
	var damaged geo.Ranges
	err := scan(p.ids.log, extent, func(b *part.Batch) {
		for _, e := range b.Entries {
			runs = append(runs, idRun{last: e.Offset, time: e.Time, body: slices.Clone(e.Body)})
		}
		for _, hole := range b.Holes {
			if hole.Corrupt {
				damaged = damaged.Add(hole.Offsets)
			}
		}
	})
	if err != nil {
		return err
	}
	for _, r := range damaged {
		err := scan(p.log, r, func(b *part.Batch) {
			if len(b.Entries) > 0 {
				runs = append(runs, idRunOf(b.Entries, p.Config.DedupeWindow))
			}
		})
		if err != nil {
			return err
		}
	}
	slices.SortFunc(runs, func(a, b idRun) int { return cmp.Compare(a.last, b.last) })

	s.mu.Lock()
	defer s.mu.Unlock()
	if p.ids.incomplete {
		p.ids.forget(MaxOffset)
		p.ids.indexed = 0
	}
	p.ids.incomplete = len(damaged) > 0
	p.ids.forget(extentOf(p.ids.log).First - 1)
	for _, run := range runs {
		p.ids.index(run)
	}
	return nil
}

// scan passes the entries of a range to use, in batches.
func scan(log *commitlog.Log, r geo.Range, use func(*part.Batch)) error {
	reader := log.NewReader()
	b := part.Batch{Uncached: true}
	for r.Len() > 0 && !b.End {
		if err := reader.ReadBatch(r.First, loadBytes, &b); err != nil {
			return err
		}
		if n := len(b.Holes); n > 0 {
			r.First = max(r.First, b.Holes[n-1].Offsets.Last+1)
		}
		if n := len(b.Entries); n > 0 {
			r.First = max(r.First, b.Entries[n-1].Offset+1)
		}
		b.Entries = slices.DeleteFunc(b.Entries, func(e entry.Entry) bool { return e.Offset > r.Last })
		use(&b)
	}
	return nil
}
