package private

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"reflect"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/sys"
)

const (
	// maxJump is the largest gap that Fill puts inside a block. The server needs memory for each offset of a block, and has
	// the same limit.
	maxJump = 64 << 10
	// maxBlockBytes limits a block that must take more than its share, because no other number is free.
	maxBlockBytes = 64 << 20
)

// ErrNoRoom is returned by Fill if messages fit neither into a neighbouring block nor into a new one.
var ErrNoRoom = errors.New("no block can hold the messages")

// Fill puts stored messages into the middle of the stream, in place of missing or corrupt ones. They must be in ascending
// order, and include all corrupt messages of the blocks that they belong to. Their times are adjusted to lie between
// those of their neighbours, unless exact returns true.
//
// Each affected file is replaced atomically and durably, while readers and writers wait. After an error, the earlier files
// have been replaced.
func (s *Store) Fill(messages []entry.Entry, exact func(geo.Offset) bool) error {
	f := filler{Store: s, exact: exact}
	err := f.run(messages)
	if f.notify != nil {
		f.notify(-2, f.addedBytes, 0, "") // a negative count makes consumers recount their pending messages
	}
	return err
}

// filler is one call of Fill. It holds the store's lock.
type filler struct {
	*Store
	exact func(geo.Offset) bool
	// counted are the lost messages, in ascending order, that the subjects and the storage usage still include.
	counted    []uint64
	addedBytes int64
	notify     server.StorageUpdateHandler // set once a block has changed
}

func (f *filler) run(messages []entry.Entry) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed.Load() {
		return server.ErrStoreClosed
	}
	records := make([]record, 0, len(messages))
	for i := range messages {
		// At its next start, the server would purge a stream that begins before its configured first sequence.
		if seq := uint64(messages[i].Offset); f.stream.FirstSeq <= seq && seq <= f.state.LastSeq {
			records = append(records, recordOf(&messages[i]))
		}
	}
	if len(records) == 0 {
		return nil
	}
	if err := f.DropCheckpoint(); err != nil { // it lists the messages as deleted
		return err
	}
	sumBlocks(f.at, nil) // the server may have dropped messages from a block, and not yet from its totals
	f.findCounted()
	for len(records) > 0 {
		i, n, err := f.place(records)
		if err == nil {
			err = f.rewrite(i, records[:n])
		}
		if err != nil {
			return fmt.Errorf("offset %d: %w", records[0].seq, err)
		}
		records = records[n:]
	}
	return nil
}

// findCounted sets f.counted. The server subtracts a message that it loses at run time only from its block. If that is not
// certain for all lost messages, they are counted again, which is harmless.
func (f *filler) findCounted() {
	if *f.lost == nil {
		return
	}
	if lost := (*f.lost).Msgs; f.subjects.total() >= f.state.Msgs+uint64(len(lost)) {
		f.counted = slices.Clone(lost)
	}
}

// place chooses the block for the first n records, and creates it if necessary. It returns the block's index.
func (f *filler) place(records []record) (i, n int, err error) {
	seq, end := records[0].seq, len(*f.blocks)-1
	next := min(f.search(seq), end) // the first block with later messages, or the newest
	for next < end && f.isEmpty(next) {
		next++
	}
	after := f.block(next)
	if !f.isEmpty(next) && after.first.load() <= seq {
		return next, countWhile(records, func(r *record) bool { return r.seq <= after.last.load() }), nil
	}
	records = records[:countWhile(records, func(r *record) bool { return r.seq < after.first.load() })]
	if len(records) == 0 {
		return 0, 0, ErrNoRoom
	}
	prev := next - 1
	for prev >= 0 && f.isEmpty(prev) {
		prev--
	}
	free := uint32(1)
	if prev >= 0 {
		before := f.block(prev)
		free = before.number + 1
		before.mu.RLock()
		used := *before.bytes
		before.mu.RUnlock()
		if n = f.fit(records, before.last.load(), used, free == after.number); n > 0 {
			return prev, n, nil
		}
	}
	if free < after.number {
		if prev+1 == next || f.block(prev+1).number != free {
			f.insert(prev+1, free, seq)
		}
		return prev + 1, max(f.fit(records, seq, 0, free+1 == after.number), 1), nil
	}
	if n = f.fit(records, seq, 0, true); n > 0 && after.first.load()-records[n-1].seq <= maxJump {
		return next, n, nil
	}
	return 0, 0, ErrNoRoom
}

func (f *filler) isEmpty(i int) bool {
	b := f.block(i)
	b.mu.RLock()
	defer b.mu.RUnlock()
	return *b.messages == 0
}

// fit returns how many records can follow the sequence last in a block with used bytes. only indicates that no other number
// is free.
func (f *filler) fit(records []record, last, used uint64, only bool) int {
	limit := f.cfg.BlockSize
	if only {
		limit = maxBlockBytes
	}
	return countWhile(records, func(r *record) bool {
		jump := r.seq - last
		last, used = r.seq, used+r.size()
		return jump <= maxJump && used <= limit
	})
}

func countWhile(records []record, accept func(*record) bool) (n int) {
	for n < len(records) && accept(&records[n]) {
		n++
	}
	return n
}

// insert adds an empty block, whose first message will be seq, at index i.
func (f *filler) insert(i int, number uint32, seq uint64) {
	at := newBlock(f.at, number)
	*f.blocks = slices.Insert(slices.Clone(*f.blocks), i, at) // readers may hold the old slice
	f.byNumber.SetMapIndex(reflect.ValueOf(number), reflect.NewAt(f.blockType, at))
	b := f.block(i)
	b.first.set(seq, 0)
	b.last.set(seq-1, 0)
	f.alignEmpty(i)
}

// alignEmpty moves the empty blocks around index i to the end of their predecessors. The server searches blocks by their last
// sequence, so those must ascend.
func (f *filler) alignEmpty(i int) {
	end := len(*f.blocks) - 1
	from := i
	for from > 0 && f.isEmpty(from-1) {
		from--
	}
	for at := from; at < end && (at <= i || f.isEmpty(at)); at++ {
		if !f.isEmpty(at) {
			continue
		}
		last := messageID{seq: f.block(i).first.load() - 1}
		if at > 0 {
			last = *f.block(at - 1).last
		}
		b := f.block(at)
		b.mu.Lock()
		b.first.set(last.seq+1, 0)
		b.last.set(last.seq, last.time)
		b.mu.Unlock()
	}
}

// rewrite replaces the file of the block at index i with one that also has the added records.
func (f *filler) rewrite(i int, added []record) error {
	b, newest := f.block(i), i == len(*f.blocks)-1
	earliest, latest := f.timeBounds(i)
	b.mu.Lock()
	was := b.state()
	data, err := b.read(f.files)
	c := codecOf(f.files.stream(), b.number)
	old := c.decode(data).records
	var records []record
	if err == nil {
		records, err = merge(&was, old, added, newest)
	}
	if err == nil {
		f.orderTimes(records, added, earliest, latest)
		err = f.replaceFile(b, c.encode(records), newest)
	}
	b.mu.Unlock()
	if err != nil {
		return err
	}
	f.countSubjects(&was, old, added)
	f.alignEmpty(i)
	sumBlocks(f.at, nil)
	f.notify = *f.onUpdate
	*f.unsaved++
	return nil
}

// merge returns the records of a block's new file: its readable messages and the added ones, its end, and its tombstones for
// earlier blocks.
func merge(was *indexBlock, old, added []record, newest bool) ([]record, error) {
	records := slices.Clone(added)
	for _, r := range old {
		if _, replaced := findRecord(added, r.seq); r.isMessage() && was.holds(r.seq) && !replaced {
			records = append(records, r)
		}
	}
	slices.SortFunc(records, func(a, b record) int { return cmp.Compare(a.seq, b.seq) })
	if lost := unreadable(was, records); len(lost) > 0 {
		return nil, fmt.Errorf("its block also has corrupt messages at offsets %s", geo.RangesOf(lost).Brief())
	}
	first, last := was.last+1, uint64(0)
	if len(records) > 0 {
		first, last = records[0].seq, records[len(records)-1].seq
	}
	// An empty block begins after its last sequence, which belongs to an earlier block.
	if (was.first <= was.last || newest) && was.last > last {
		records = append(records, record{seq: was.last | skipped, time: was.lastTime})
	}
	for _, r := range old {
		if r.seq&tombstone != 0 && r.sequence() < first {
			records = append(records, r)
		}
	}
	return records, nil
}

func findRecord(ascending []record, seq uint64) (int, bool) {
	return slices.BinarySearchFunc(ascending, seq, func(r record, seq uint64) int { return cmp.Compare(r.seq, seq) })
}

// timeBounds returns the times of the messages before and after the block at index i.
func (f *filler) timeBounds(i int) (earliest, latest int64) {
	latest = f.state.LastTime.UnixNano()
	read := func(at int, time *int64, of func(*block) *messageID) bool {
		b := f.block(at)
		b.mu.RLock()
		defer b.mu.RUnlock()
		if *b.messages > 0 {
			*time = of(b).time
		}
		return *b.messages > 0
	}
	for at := i - 1; at >= 0 && !read(at, &earliest, func(b *block) *messageID { return b.last }); at-- {
	}
	for at := i + 1; at < len(*f.blocks) && !read(at, &latest, func(b *block) *messageID { return b.first }); at++ {
	}
	return earliest, latest
}

// orderTimes adjusts the times of the added records, because the server searches and expires messages by time.
func (f *filler) orderTimes(records, added []record, earliest, latest int64) {
	adjustable := func(r *record) bool {
		_, isAdded := findRecord(added, r.seq)
		return isAdded && !f.exact(geo.Offset(r.seq))
	}
	messages := records[:countWhile(records, (*record).isMessage)]
	for i := len(messages) - 1; i >= 0; i-- {
		if adjustable(&messages[i]) {
			messages[i].time = min(messages[i].time, latest)
		}
		latest = messages[i].time
	}
	for i := range messages {
		if adjustable(&messages[i]) {
			messages[i].time = max(messages[i].time, earliest)
		}
		earliest = messages[i].time
	}
}

// replaceFile replaces a block's file and reloads its state. The caller must hold b.mu.
func (f *filler) replaceFile(b *block, data []byte, newest bool) error {
	if err := overwriteBlock(b.at, data, !newest); err != nil {
		return err
	}
	b.first.set(0, 0)
	b.last.set(0, 0)
	b.deleted.Empty()
	_, _, err := reloadBlock(b.at)
	return errors.Join(err, sys.Fsync(f.files.msgs()))
}

// countSubjects adds the records to the store's subjects. was and old describe their block before.
func (f *filler) countSubjects(was *indexBlock, old, added []record) {
	old = slices.DeleteFunc(old, func(r record) bool { return !r.isMessage() })
	for i := range added {
		r := &added[i]
		_, counted := slices.BinarySearch(f.counted, r.seq)
		counted = counted || was.holds(r.seq)
		if !counted {
			f.addedBytes += int64(r.size())
		}
		if at, found := findRecord(old, r.seq); found && string(old[at].subject) != string(r.subject) {
			counted = false // it may have been counted under either subject
		}
		c := f.subjects.find(r.subject)
		if c == nil {
			f.subjects.insert(r.subject, subjectCount{1, was.number, was.number})
			*f.length += len(r.subject)
			continue
		}
		c.first = min(c.first, was.number)
		c.last = max(c.last, was.number)
		if !counted {
			c.total++
		}
	}
	f.forgetLost(func(seq uint64) bool {
		_, found := findRecord(added, seq)
		return found
	})
}

// Excise removes the corrupt messages from the first block that ends at or after from, and so turns them into a hole. The server
// skips a corrupt message too, but retention fails on it, and one in a compressed file makes the whole file unreadable. The
// original file is kept until DropSalvaged.
func (s *Store) Excise(from geo.Offset) error {
	f := filler{Store: s}
	err := f.excise(uint64(from))
	if f.notify != nil {
		f.notify(-2, 0, 0, "") // as in Fill
	}
	return err
}

func (f *filler) excise(from uint64) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	i := f.search(from)
	if f.closed.Load() || i == len(*f.blocks) {
		return server.ErrStoreClosed
	}
	if err := f.DropCheckpoint(); err != nil { // it lists the messages as present
		return err
	}
	lost, err := f.exciseBlock(f.block(i), i == len(*f.blocks)-1)
	if err != nil {
		return err
	}
	sumBlocks(f.at, lost)
	f.notify = *f.onUpdate
	*f.unsaved++
	return nil
}

// exciseBlock rewrites a block's file without its corrupt messages, and returns them.
func (f *filler) exciseBlock(b *block, newest bool) (*server.LostStreamData, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	data, err := b.read(f.files)
	if err != nil {
		return nil, err
	}
	if err := os.Mkdir(f.files.msgs(), 0o700); err != nil && !errors.Is(err, fs.ErrExist) { // it may have been removed with the file
		return nil, err
	}
	c := codecOf(f.files.stream(), b.number)
	file := c.decode(data)
	was := b.state()
	var lost *server.LostStreamData
	if corrupt := unreadable(&was, file.records); len(corrupt) > 0 {
		lost = new(server.LostStreamData)
		for _, offset := range corrupt {
			was.deleted.Insert(uint64(offset))
			lost.Msgs = append(lost.Msgs, uint64(offset))
		}
	}
	records, err := merge(&was, file.records, nil, newest)
	if err != nil {
		return nil, err
	}
	if file.corrupt() {
		if err := f.files.keep(b.number, data); err != nil {
			return nil, err
		}
	}
	if len(records) == 0 { // the server needs a sequence to place the block
		records = []record{{seq: was.last | skipped, time: was.lastTime}}
	}
	return lost, f.replaceFile(b, c.encode(records), newest)
}
