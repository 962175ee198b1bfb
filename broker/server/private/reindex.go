package private

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"sort"

	"github.com/nats-io/nats-server/v2/server/avl"
)

// reindexer visits the blocks from the newest to the oldest, so that it knows all tombstones for a block when it gets there.
type reindexer struct {
	files    Files
	old      *index
	versions map[uint32]fileVersion

	deleted  avl.SequenceSet
	touched  map[uint32]bool // blocks of the old index with a new tombstone
	changes  map[string]*subjectChange
	last     uint64 // the highest sequence seen, also in a tombstone
	lastTime int64
}

// subjectChange is the change in a subject's number of messages, and the blocks of the added ones.
type subjectChange struct {
	delta       int64
	first, last uint32
}

func (r *reindexer) run() (*index, error) {
	present, err := r.files.Blocks()
	if err != nil {
		return nil, err
	}
	if !slices.Contains(present, r.old.newest().number) {
		return nil, errors.New("all blocks of the checkpoint were removed")
	}
	known, numbers := map[uint32]*indexBlock{}, slices.Clone(present)
	for i := range r.old.blocks {
		b := &r.old.blocks[i]
		known[b.number] = b
		numbers = append(numbers, b.number)
	}
	slices.Sort(numbers)
	numbers = slices.Compact(numbers)
	newest := numbers[len(numbers)-1]
	r.last, r.lastTime = r.old.last, r.old.lastTime
	x := &index{}
	for _, number := range slices.Backward(numbers) {
		b, err := r.update(number, known[number], number == newest)
		if err != nil {
			return nil, fmt.Errorf("block %d: %w", number, err)
		}
		if b.messages() > 0 || number == newest {
			x.blocks = append(x.blocks, b)
			x.messages += b.messages()
			x.bytes += b.bytes
		}
	}
	slices.Reverse(x.blocks)
	if b := x.newest(); b.messages() == 0 {
		b.first, b.firstTime = r.last+1, 0
		b.last, b.lastTime = r.last, r.lastTime
	}
	if x.messages == 0 || x.newest().last != r.last {
		return nil, errors.New("the stream was emptied or truncated")
	}
	x.first, x.firstTime = x.blocks[0].first, x.blocks[0].firstTime
	x.last, x.lastTime = r.last, x.newest().lastTime
	x.checksum = r.files.lastChecksum(newest)
	return x, r.countSubjects(x)
}

// update returns the current state of a block. was is its state in the checkpoint, or nil.
func (r *reindexer) update(number uint32, was *indexBlock, newest bool) (indexBlock, error) {
	appended := number >= r.old.newest().number
	info, err := r.files.Stat(number)
	unchanged := err == nil && !appended && versionOf(info) == r.versions[number]
	switch {
	case err != nil && !os.IsNotExist(err):
		return indexBlock{}, err
	case unchanged && was == nil: // it has no messages
		return indexBlock{deleted: new(avl.SequenceSet), first: 1}, nil
	case unchanged && !r.touched[number]:
		return *was, nil
	case was == nil && !appended:
		return indexBlock{}, errors.New("it is not in the checkpoint")
	case was == nil:
		was = &indexBlock{deleted: new(avl.SequenceSet), first: 1}
	}
	var records []record
	if err == nil {
		if records, err = r.read(number, newest); err != nil {
			return indexBlock{}, err
		}
	}
	b, found := r.index(number, was, records)
	return b, r.subtractRemoved(was, found)
}

// read returns the records of a block, and notes its tombstones.
func (r *reindexer) read(number uint32, newest bool) ([]record, error) {
	f, err := r.files.read(r.files.msgs(), number)
	if err == nil && newest && f.torn && !f.corrupt() && !r.files.Compressed(number) { // the kill interrupted a write
		f.torn = false
		err = os.Truncate(blockPath(r.files.msgs(), number), int64(f.end))
	}
	if err != nil {
		return nil, err
	}
	if !f.intact() {
		return nil, errors.New("it is corrupt")
	}
	if number == r.old.newest().number && le.Uint64(r.old.checksum) != 0 &&
		!slices.ContainsFunc(f.records, func(rec record) bool { return bytes.Equal(rec.checksum, r.old.checksum) }) {
		return nil, errors.New("it does not have the checkpoint's last record")
	}
	for i := range f.records {
		rec := &f.records[i]
		seq := rec.sequence()
		if seq > r.last {
			r.last, r.lastTime = seq, rec.time
		}
		if rec.seq&tombstone == 0 {
			continue
		}
		r.deleted.Insert(seq)
		blocks := r.old.blocks
		if at := sort.Search(len(blocks), func(i int) bool { return blocks[i].last >= seq }); at < len(blocks) && blocks[at].holds(seq) {
			r.touched[blocks[at].number] = true
		}
	}
	return f.records, nil
}

// index returns the state of a block with these records, and which of its old messages are among them.
func (r *reindexer) index(number uint32, was *indexBlock, records []record) (b indexBlock, found *avl.SequenceSet) {
	b, found = indexBlock{number: number, first: 1, deleted: new(avl.SequenceSet)}, new(avl.SequenceSet)
	for i := range records {
		rec := &records[i]
		seq := rec.sequence()
		if rec.seq&tombstone != 0 {
			continue
		}
		old := rec.isMessage() && was.holds(seq)
		live := rec.isMessage() && (old || seq > r.old.last) && !r.deleted.Exists(seq)
		if old {
			found.Insert(seq)
		}
		if live != old {
			r.count(rec.subject, number, live)
		}
		beforeFirstLive := b.bytes == 0 && !live
		if beforeFirstLive || seq <= b.last {
			continue
		}
		if b.bytes == 0 {
			b.first, b.firstTime = seq, rec.time
			b.last = seq
		}
		for gap := b.last + 1; gap < seq; gap++ {
			b.deleted.Insert(gap)
		}
		b.last, b.lastTime = seq, rec.time
		if live {
			b.bytes += rec.size()
		} else {
			b.deleted.Insert(seq)
		}
	}
	return b, found
}

// subtractRemoved subtracts the messages that are no longer in a block's file, which it reads through the checkpoint's link.
func (r *reindexer) subtractRemoved(was *indexBlock, found *avl.SequenceSet) error {
	if uint64(found.Size()) == was.messages() {
		return nil
	}
	f, _ := r.files.read(r.files.checkpoint(), was.number) // the count below covers errors
	for i := range f.records {
		if rec := &f.records[i]; rec.isMessage() && was.holds(rec.seq) && !found.Exists(rec.seq) {
			found.Insert(rec.seq)
			r.count(rec.subject, was.number, false)
		}
	}
	if uint64(found.Size()) != was.messages() {
		return errors.New("messages were removed from it, and their subjects are unknown")
	}
	return nil
}

// count records that a message was added to a block or removed from it.
func (r *reindexer) count(subject []byte, number uint32, added bool) {
	c := r.changes[string(subject)]
	if c == nil {
		c = &subjectChange{first: ^uint32(0)}
		r.changes[string(subject)] = c
	}
	if !added {
		c.delta--
		return
	}
	c.delta++
	c.first = min(c.first, number)
	c.last = max(c.last, number)
}

// countSubjects sets the subjects of x to those of the old index, with the changes applied.
func (r *reindexer) countSubjects(x *index) error {
	var total uint64
	add := func(subject []byte, was subjectCount, c *subjectChange) {
		if c != nil {
			was = subjectCount{uint64(max(int64(was.total)+c.delta, 0)), min(was.first, c.first), max(was.last, c.last)}
		}
		total += was.total
		if was.total > 0 {
			x.numSubjects, x.subjects = x.numSubjects+1, appendSubject(x.subjects, subject, was)
		}
	}
	for d := (decoder{data: r.old.subjects}); len(d.data) > 0; {
		subject, was := d.subject()
		add(subject, was, r.changes[string(subject)])
		delete(r.changes, string(subject))
	}
	for subject, c := range r.changes {
		add([]byte(subject), subjectCount{first: c.first}, c)
	}
	if total != x.messages {
		return fmt.Errorf("its subjects have %d messages, but its blocks have %d", total, x.messages)
	}
	return nil
}
