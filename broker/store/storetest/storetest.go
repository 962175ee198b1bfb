// Package storetest damages the files of a part in a broker's data directory.
//
// An entry is in a file of its part only once its chunk is full, or after a checkpoint. A clean stop writes one, and a running broker
// does so within 30 s. Until that checkpoint, the WAL also has the entry, and a start after a kill restores it from there.
package storetest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"geomq/broker/log/logstore"
	"geomq/broker/store/shard"
	"geomq/broker/store/vfs"
	"geomq/geo"
	"geomq/geo/chunk"
	"geomq/geo/entry"
	"geomq/internal/sys"
	"geomq/internal/testkit/must"
)

// checkpointTimeout is the time within which a running broker writes its chunks.
const checkpointTimeout = time.Minute

// Chunk is a valid chunk in a segment.
type Chunk struct {
	Path           string
	Position, Size int64
	Offsets        geo.Range
}

// Parts returns the directory of each part's segments.
func Parts(data string) map[geo.CommitLog]string {
	root := logstore.Dir(data)
	dirs := map[geo.CommitLog]string{}
	for _, dir := range shards(root) {
		infos, _ := shard.Peek(vfs.OS(root), dir) // a running broker may have replaced a file
		for _, info := range infos {
			dirs[info.ID] = filepath.Join(root, dir, "parts", strconv.FormatUint(info.Number, 10))
		}
	}
	return dirs
}

func shards(root string) (names []string) {
	dirs, _ := os.ReadDir(root) // then there are no shards
	for _, dir := range dirs {
		if dir.IsDir() && filepath.Ext(dir.Name()) == "" {
			names = append(names, dir.Name())
		}
	}
	return names
}

// Headers returns bytes that contain the headers of all entries of a stopped broker, among other data.
func Headers(t testing.TB, data string) (text []byte) {
	t.Helper()
	root := logstore.Dir(data)
	for _, dir := range shards(root) {
		batches := must.Get(shard.PeekRecords(vfs.OS(root), dir))(t)
		text = append(text, slices.Concat(batches...)...)
	}
	for id := range Parts(data) {
		for _, c := range Chunks(data, id) {
			content := must.Get(os.ReadFile(c.Path))(t)
			decoded := must.Get(chunk.Decode(content[c.Position:c.Position+c.Size], chunk.Entries))(t)
			for i := range decoded.Len() {
				var e entry.Entry
				decoded.Entry(i, &e)
				text = append(text, e.Header...)
			}
		}
	}
	return text
}

// Chunks returns the chunks of a part in the order of their offsets, up to the first invalid one of each segment. A running broker may
// still have segments that a rewrite has replaced.
func Chunks(data string, id geo.CommitLog) (chunks []Chunk) {
	dir := Parts(data)[id]
	files, _ := os.ReadDir(dir) // then there are no chunks
	for _, file := range files {
		var segment uint64
		if _, err := fmt.Sscanf(file.Name(), "%16x.log", &segment); err == nil {
			chunks = append(chunks, chunksOf(filepath.Join(dir, file.Name()), segment)...)
		}
	}
	slices.SortStableFunc(chunks, func(a, b Chunk) int { return int(a.Offsets.First) - int(b.Offsets.First) })
	return chunks
}

func chunksOf(path string, segment uint64) (chunks []Chunk) {
	content, _ := os.ReadFile(path) // it may have been removed
	for position := 0; ; {
		size, err := chunk.Size(content[position:], chunk.Location{Segment: segment, Position: int64(position)})
		if err != nil || position+size > len(content) {
			return chunks
		}
		meta, err := chunk.DecodeMeta(content[position : position+size])
		if err != nil {
			return chunks
		}
		chunks = append(chunks, Chunk{Path: path, Position: int64(position), Size: int64(size), Offsets: meta.Covers})
		position += size
	}
}

// Find returns the chunks with an offset, and waits until there is one.
func Find(t testing.TB, data string, id geo.CommitLog, offset geo.Offset) (found []Chunk) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), checkpointTimeout)
	defer cancel()
	written := sys.Poll(ctx, 50*time.Millisecond, func() bool {
		found = slices.DeleteFunc(Chunks(data, id), func(c Chunk) bool { return !c.Offsets.Contains(offset) })
		return len(found) > 0
	})
	if !written {
		t.Fatalf("no file in %s has offset %d of %s", data, offset, id)
	}
	return found
}

// Corrupt changes a byte of the chunk with an offset, and returns the offsets that this destroys. The broker notices that only when it
// reads the chunk from its file.
func Corrupt(t testing.TB, data string, id geo.CommitLog, offset geo.Offset) (lost geo.Range) {
	t.Helper()
	for _, c := range Find(t, data, id, offset) {
		c.Corrupt(t)
		lost = c.Offsets
	}
	return lost
}

// Corrupt changes a byte of the chunk, unless its file has been removed.
func (c Chunk) Corrupt(t testing.TB) {
	t.Helper()
	if err := c.corrupt(); err != nil && !os.IsNotExist(err) {
		t.Fatal(err)
	}
}

func (c Chunk) corrupt() error {
	file, err := os.OpenFile(c.Path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	last := make([]byte, 1)
	if _, err := file.ReadAt(last, c.Position+c.Size-1); err != nil {
		return err
	}
	last[0]++ // unlike a flip, a second call does not undo that
	_, err = file.WriteAt(last, c.Position+c.Size-1)
	return err
}

// Broker is a running broker.
type Broker struct {
	Data  string
	Store *logstore.Store
}

// Flush makes the brokers that have a part's entry write it to a file, with all before it.
func Flush(t testing.TB, store *logstore.Store, id geo.CommitLog, offset geo.Offset) {
	t.Helper()
	e, err := store.Entry(t.Context(), id, offset)
	if err == nil {
		err = store.Replace(t.Context(), id, []entry.Entry{e}) // that rewrites its segment
	}
	if err != nil {
		t.Fatal(err)
	}
}

// Lose turns exactly some offsets of a part into damage, at some running brokers of one cluster. It corrupts their chunks, and restores
// the other entries of those.
func Lose(t testing.TB, id geo.CommitLog, offsets geo.Ranges, brokers ...Broker) {
	t.Helper()
	store := brokers[0].Store
	last := offsets[len(offsets)-1].Last
	Flush(t, store, id, last)

	var chunks []Chunk
	var covered geo.Ranges
	for _, b := range brokers {
		awaitRewrite(t, b, id, last)
		for _, c := range Chunks(b.Data, id) {
			if len(offsets.Intersect(c.Offsets)) > 0 {
				chunks = append(chunks, c)
				covered = covered.Add(c.Offsets)
			}
		}
	}
	others, holes := read(t, store, id, geo.Minus(covered, offsets))
	for _, c := range chunks {
		if err := c.corrupt(); err != nil && !os.IsNotExist(err) {
			t.Fatal(err)
		}
	}
	if err := store.Restore(t.Context(), id, others); err != nil {
		t.Fatal(err)
	}
	for _, b := range brokers {
		for _, r := range offsets {
			if err := open(t, b.Store, id).Verify(t.Context(), r); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := store.Discard(t.Context(), id, holes); err != nil {
		t.Fatal(err)
	}
}

// awaitRewrite waits until a follower has applied Flush.
func awaitRewrite(t testing.TB, b Broker, id geo.CommitLog, offset geo.Offset) {
	t.Helper()
	Find(t, b.Data, id, offset)
	if b.Store.Replicated(id) {
		time.Sleep(3 * shard.TickInterval) // it learns of the commit with the next heartbeat
	}
}

func open(t testing.TB, store *logstore.Store, id geo.CommitLog) *logstore.Copy {
	t.Helper()
	files, err := store.Copy(id)
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// read returns the entries and the holes among some offsets.
func read(t testing.TB, store *logstore.Store, id geo.CommitLog, offsets geo.Ranges) (entries []entry.Entry, holes geo.Ranges) {
	t.Helper()
	files := open(t, store, id)
	var present []geo.Offset
	for _, r := range offsets {
		err := files.Read(r, func(e *entry.Entry) bool {
			entries = append(entries, e.Clone())
			present = append(present, e.Offset)
			return true
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return entries, geo.Minus(offsets, geo.Union(geo.RangesOf(present), files.Damaged()))
}
