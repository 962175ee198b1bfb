package private

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"pgregory.net/rapid"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/natstest"
)

const testBoot = "boot"

// fileServer is a server with one stream, whose blocks hold about 30 messages of testMessage.
type fileServer struct {
	*Store
	server *server.Server
	dir    string
}

func startFileServer(t rapid.TB, dir string, maxMessages int64) *fileServer {
	t.Helper()
	s, err := server.NewServer(&server.Options{DontListen: true, NoLog: true, NoSigs: true, JetStream: true, StoreDir: dir})
	must.NoError(t, err)
	s.Start()
	if _, err := StoreOf(s, server.DEFAULT_GLOBAL_ACCOUNT, stream); err != nil {
		conn, err := nats.Connect("", nats.InProcessServer(s))
		must.NoError(t, err)
		defer conn.Close()
		js, err := jetstream.New(conn)
		must.NoError(t, err)
		_, err = js.CreateStream(context.Background(), jetstream.StreamConfig{Name: stream, Subjects: []string{"events.>"}, MaxMsgs: maxMessages})
		must.NoError(t, err)
	}
	found, err := StoreOf(s, server.DEFAULT_GLOBAL_ACCOUNT, stream)
	must.NoError(t, err)
	store, err := OpenStore(found)
	must.NoError(t, err)
	store.mu.Lock()
	store.cfg.BlockSize = 4 << 10
	store.mu.Unlock()
	return &fileServer{store, s, dir}
}

func testMessage(o geo.Offset) entry.Entry {
	m := entry.Entry{Offset: o, Subject: fmt.Appendf(nil, "events.%d", o%2*(o/60%5)), Body: bytes.Repeat(fmt.Append(nil, o%10), 60+int(o%50))}
	if o%3 > 0 {
		m.Header = fmt.Appendf(nil, "NATS/1.0\r\nN: %d\r\n\r\n", o)
	}
	return m
}

func (s *fileServer) publish(t rapid.TB, n int) {
	t.Helper()
	for range n {
		m := testMessage(EndOf(s) + 1)
		_, _, err := s.StoreMsg(string(m.Subject), m.Header, m.Body, 0)
		must.NoError(t, err)
	}
}

// awaitCompressed waits for the goroutines that compress the blocks from first to the second newest.
func (s *fileServer) awaitCompressed(t rapid.TB, first uint32) {
	t.Helper()
	for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(time.Millisecond) {
		if left, _ := filepath.Glob(filepath.Join(s.files.msgs(), "*.tmp")); len(left) == 0 {
			numbers, err := s.files.Blocks()
			must.NoError(t, err)
			if !slices.ContainsFunc(numbers[:len(numbers)-1], func(n uint32) bool {
				info, err := s.files.Stat(n)
				return n >= first && (err != nil || info.Size() > 0 && !s.files.Compressed(n))
			}) {
				return
			}
		}
		if time.Now().After(deadline) {
			t.Fatal("the blocks were not compressed")
		}
	}
}

// contents is what clients can observe of a stream.
type contents struct {
	Messages                  []entry.Entry
	Count, Bytes, First, Last uint64
	Subjects                  map[string]uint64
	// BySubject has the offsets that a filtered consumer receives.
	BySubject map[string][]uint64
}

func (s *fileServer) contents(t rapid.TB) contents {
	t.Helper()
	var state server.StreamState
	s.FastState(&state)
	c := contents{Count: state.Msgs, Bytes: state.Bytes, First: state.FirstSeq, Last: state.LastSeq, Subjects: s.SubjectsTotals(">"), BySubject: map[string][]uint64{}}
	s.each(t, ">", func(m *Message) {
		c.Messages = append(c.Messages, entry.Entry{Offset: geo.Offset(m.Sequence), Time: m.Time, Subject: []byte(m.Subject), Header: m.Header, Body: m.Body})
	})
	for subject := range c.Subjects {
		s.each(t, subject, func(m *Message) { c.BySubject[subject] = append(c.BySubject[subject], m.Sequence) })
	}
	return c
}

func (s *fileServer) each(t rapid.TB, filter string, yield func(*Message)) {
	t.Helper()
	for next := uint64(1); ; {
		m, seq, err := s.LoadNextMsg(filter, filter == ">", next, nil)
		if err == server.ErrStoreEOF {
			return
		}
		must.NoError(t, err)
		yield(AsMessage(m))
		next = seq + 1
	}
}

func (c contents) String() string {
	var offsets []geo.Offset
	for _, m := range c.Messages {
		offsets = append(offsets, m.Offset)
	}
	return fmt.Sprintf("%d messages, %d bytes, %d to %d, offsets %s, subjects %v", c.Count, c.Bytes, c.First, c.Last, geo.RangesOf(offsets).List(), c.Subjects)
}

// TestFilesMatchServer checks that the server's files can be decoded, and are reproduced byte for byte.
func TestFilesMatchServer(t *testing.T) {
	s := startFileServer(t, t.TempDir(), -1)
	s.publish(t, 100)
	_, err := s.RemoveMsg(5)
	must.NoError(t, err)
	must.NoError(t, s.SkipMsgs(101, 10))
	_, uncompressed := s.BlockNumbers()
	s.Compress()
	s.publish(t, 100)
	s.awaitCompressed(t, uncompressed)
	natstest.Stop(s.server)
	numbers, err := s.files.Blocks()
	must.NoError(t, err)
	for _, number := range numbers {
		data, err := os.ReadFile(blockPath(s.files.msgs(), number))
		must.NoError(t, err)
		c := codecOf(stream, number)
		if content, _ := decompress(data); !bytes.Equal(c.encode(c.decode(data).records), content) || len(content) == 0 {
			t.Errorf("block %d is not reproduced: update blockfile.go", number)
		}
	}
	data, err := os.ReadFile(s.files.indexPath())
	must.NoError(t, err)
	x, err := decodeIndex(stream, data)
	if err != nil || x.messages != 199 || !bytes.Equal(x.encode(stream), data) {
		t.Errorf("the index is not reproduced (%v): update index.go", err)
	}
	if state, err := s.files.Index(); err != nil || !state.Current || !state.Complete || state.Bounds != (Bounds{Floor: 1, FloorBlock: 1, End: 210}) {
		t.Errorf("the index has the state %+v, %v", state, err)
	}
}

func FuzzDecodeFiles(f *testing.F) {
	m := testMessage(1)
	f.Add(codecOf(stream, 1).encode([]record{recordOf(&m)}))
	f.Add([]byte(compressedStart + "\x05\xff\x06\x00\x00S2sTwO12345678"))
	f.Add([]byte(indexStart + "\x01\x01\x01\x01\x01\x01\x01\x01a\x01\x01\x01\x01"))
	f.Fuzz(func(t *testing.T, data []byte) {
		c := codecOf(stream, 1)
		if file := c.decode(data); file.intact() && !bytes.HasPrefix(data, []byte(compressedStart)) && len(c.encode(file.records)) > len(data) {
			t.Fatal("an intact file has more records than fit")
		}
		_, _ = decodeIndex(stream, append(data[:len(data):len(data)], indexChecksum(stream, data)...))
	})
}

// copyTree copies a directory as a killed process leaves it.
func copyTree(t rapid.TB, from, to string) Files {
	t.Helper()
	must.NoError(t, testkit.CopyLiveDir(to, from))
	return Files(filepath.Join(to, "jetstream", server.DEFAULT_GLOBAL_ACCOUNT, "streams", stream))
}

// mutate applies a random operation.
func (s *fileServer) mutate(t *rapid.T) {
	var state server.StreamState
	s.FastState(&state)
	anyOffset := rapid.Uint64Range(state.FirstSeq, max(state.FirstSeq, state.LastSeq))
	var err error
	switch rapid.IntRange(0, 9).Draw(t, "operation") {
	case 0, 1:
		first := anyOffset.Draw(t, "delete")
		for seq := range rapid.Uint64Range(1, 40).Draw(t, "count") {
			_, _ = s.RemoveMsg(first + seq) // it may not exist
		}
	case 2:
		_, err = s.Compact(min(anyOffset.Draw(t, "trim"), state.FirstSeq+60))
	case 3:
		err = s.SkipMsgs(state.LastSeq+1, rapid.SampledFrom([]uint64{1, 50, 100_000}).Draw(t, "skip"))
	default:
		s.publish(t, rapid.IntRange(1, 70).Draw(t, "publish"))
	}
	must.NoError(t, err)
}

// A start from a checkpoint has the same result as the server's own rebuild from all blocks, under retention, deletions,
// trimming, skipped offsets, compression and a torn last write.
func TestReindexMatchesFullRebuild(t *testing.T) {
	if testing.Short() { // rapid would run two cases, which are too few for the ratio below
		must.NoError(t, flag.Set("test.short", "false"))
		defer flag.Set("test.short", "true")
	}
	tried, reindexed := 0, 0
	rapid.Check(t, func(rt *rapid.T) {
		dir := t.TempDir()
		defer os.RemoveAll(dir)
		s := startFileServer(rt, filepath.Join(dir, "live"), rapid.SampledFrom([]int64{-1, 200}).Draw(rt, "max messages"))
		defer natstest.Stop(s.server)
		s.publish(rt, 220)
		for range rapid.IntRange(0, 4).Draw(rt, "before") {
			s.mutate(rt)
		}
		must.NoError(rt, s.Checkpoint(testBoot))
		for range rapid.IntRange(0, 6).Draw(rt, "after") {
			s.mutate(rt)
		}
		_, newest := s.BlockNumbers()
		if rapid.Bool().Draw(rt, "compress") {
			s.Compress()
			s.publish(rt, 70)
			s.awaitCompressed(rt, newest)
			_, newest = s.BlockNumbers()
		}
		live := s.contents(rt)
		if rapid.Bool().Draw(rt, "torn") {
			m := testMessage(EndOf(s) + 1)
			file, err := os.OpenFile(blockPath(s.files.msgs(), newest), os.O_APPEND|os.O_WRONLY, 0)
			must.NoError(rt, err)
			_, err = file.Write(codecOf(stream, newest).encode([]record{recordOf(&m)})[:rapid.IntRange(1, 80).Draw(rt, "bytes")])
			must.NoError(rt, err)
			must.NoError(rt, file.Close())
		}
		must.NoError(rt, copyTree(rt, s.dir, filepath.Join(dir, "full")).DropIndex())
		files := copyTree(rt, s.dir, filepath.Join(dir, "quick"))
		if tried++; files.Reindex(testBoot) != nil {
			return
		}
		reindexed++
		quick, full := startFileServer(rt, filepath.Join(dir, "quick"), 0), startFileServer(rt, filepath.Join(dir, "full"), 0)
		defer natstest.Stop(quick.server)
		defer natstest.Stop(full.server)
		if n := quick.loadedBlocks(); n > 0 {
			rt.Fatalf("the server did not use the index, and scanned %d blocks", n)
		}
		// The server's rebuild brings back messages that were removed without a tombstone. A checkpoint may know better.
		got, want := quick.contents(rt), full.contents(rt)
		if !reflect.DeepEqual(got, want) && !(got.between(live, want)) {
			rt.Fatalf("from the checkpoint:\n%s\nfrom all blocks:\n%s\nbefore the kill:\n%s", got, want, live)
		}
		quick.publish(rt, 40)
	})
	if reindexed*10 < tried*8 {
		t.Errorf("only %d of %d checkpoints could be used", reindexed, tried)
	}
}

// between reports whether c is consistent, and has all messages of least and only messages of most.
func (c contents) between(least, most contents) bool {
	within := func(some, all []entry.Entry) bool {
		return !slices.ContainsFunc(some, func(m entry.Entry) bool {
			return !slices.ContainsFunc(all, func(other entry.Entry) bool { return reflect.DeepEqual(m, other) })
		})
	}
	totals := map[string]uint64{}
	for _, m := range c.Messages {
		totals[string(m.Subject)]++
	}
	return c.Last == least.Last && c.Count == uint64(len(c.Messages)) && reflect.DeepEqual(totals, c.Subjects) &&
		within(least.Messages, c.Messages) && within(c.Messages, most.Messages) && len(least.Messages) < len(most.Messages)
}

// loadedBlocks counts the blocks in the middle that the server has read since it started.
func (s *fileServer) loadedBlocks() (n int) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for i := len(*s.blocks) / 2; i < len(*s.blocks)-1; i++ {
		b := s.block(i)
		b.mu.RLock()
		if checksum := field(reflect.NewAt(s.blockType, b.at).Elem(), "lchk"); !checksum.IsZero() {
			n++
		}
		b.mu.RUnlock()
	}
	return n
}

func TestReindexRejectsDoubtfulCheckpoints(t *testing.T) {
	for name, change := range map[string]func(*testing.T, *fileServer) string{
		"reboot": func(*testing.T, *fileServer) string { return "another boot" },
		"purge": func(t *testing.T, s *fileServer) string {
			_, err := s.Purge()
			must.NoError(t, err)
			s.publish(t, 10)
			natstest.Stop(s.server)
			must.NoError(t, os.RemoveAll(filepath.Join(string(s.files), "__msgs__"))) // the server does so in the background
			return testBoot
		},
		"truncation": func(t *testing.T, s *fileServer) string {
			must.NoError(t, s.Truncate(1495))
			s.publish(t, 10)
			return testBoot
		},
		"lost block without a link": func(t *testing.T, s *fileServer) string {
			must.NoError(t, os.Remove(blockPath(s.files.msgs(), LinkedBlocks+2)))
			return testBoot
		},
		"corrupt new block": func(t *testing.T, s *fileServer) string {
			s.publish(t, 100)
			_, newest := s.BlockNumbers()
			flipBit(t, blockPath(s.files.msgs(), newest-1), 8*100)
			return testBoot
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := startFileServer(t, t.TempDir(), -1)
			defer natstest.Stop(s.server)
			s.publish(t, 1500)
			must.NoError(t, s.Checkpoint(testBoot))
			must.NoError(t, copyTree(t, s.dir, t.TempDir()).Reindex(testBoot))
			boot := change(t, s)
			if copyTree(t, s.dir, t.TempDir()).Reindex(boot) == nil {
				t.Error("the checkpoint was used")
			}
		})
	}
}

func TestReindexEndsCrashLoop(t *testing.T) {
	s := startFileServer(t, t.TempDir(), -1)
	defer natstest.Stop(s.server)
	s.publish(t, 100)
	must.NoError(t, s.Checkpoint(testBoot))
	files := copyTree(t, s.dir, t.TempDir())
	for range maxRecoveries {
		must.NoError(t, files.Reindex(testBoot))
	}
	if files.Reindex(testBoot) == nil {
		t.Error("the checkpoint was used after every crash")
	}
	must.NoError(t, files.ResetRecoveries())
	must.NoError(t, files.Reindex(testBoot))
}

// crashesServer reports whether a record of an uncompressed file has a huge sequence number; see maxRecoveries.
func crashesServer(path string) bool {
	data, _ := os.ReadFile(path) // it may have been removed
	for !bytes.HasPrefix(data, []byte(compressedStart)) && len(data) >= recordStart {
		length, seq := int(le.Uint32(data)&^hasHeader), le.Uint64(data[4:])
		if length < recordStart || length > len(data) {
			break
		}
		if seq&tombstone == 0 && seq&^skipped >= 1<<22 {
			return true
		}
		data = data[length:]
	}
	return false
}

func flipBit(t rapid.TB, path string, bit int) {
	t.Helper()
	data, err := os.ReadFile(path)
	must.NoError(t, err)
	data[bit/8%len(data)] ^= 1 << (bit % 8)
	must.NoError(t, os.WriteFile(path, data, 0o600))
}

// damage removes a block file, truncates it, or flips a bit.
func damage(t *rapid.T, path string) {
	info, err := os.Stat(path)
	if err != nil || info.Size() == 0 {
		return
	}
	switch rapid.IntRange(0, 2).Draw(t, "damage") {
	case 0:
		must.NoError(t, os.Remove(path))
	case 1:
		must.NoError(t, os.Truncate(path, rapid.Int64Range(0, info.Size()-1).Draw(t, "size")))
	case 2:
		flipBit(t, path, rapid.IntRange(0, 8*int(info.Size())-1).Draw(t, "bit"))
	}
}

// The last checksum of a compressed file is not compressed. If it is wrong, the server truncates the file as if it were plain.
func TestSalvageCompressedFileWithWrongChecksum(t *testing.T) {
	dir := t.TempDir()
	s := startFileServer(t, dir, -1)
	s.Compress()
	s.publish(t, 100)
	s.awaitCompressed(t, 1)
	natstest.Stop(s.server)
	info, err := s.files.Stat(2)
	must.NoError(t, err)
	flipBit(t, blockPath(s.files.msgs(), 2), 8*int(info.Size())-1)
	must.NoError(t, s.files.DropIndex())
	_, err = s.files.Salvage(2, 0)
	must.NoError(t, err)
	s = startFileServer(t, dir, -1)
	defer natstest.Stop(s.server)
	if n := len(s.contents(t).Messages); n != 99 {
		t.Errorf("%d messages are readable, want 99", n)
	}
}

func TestSalvageFileWithGapShorterThanARecord(t *testing.T) {
	dir := t.TempDir()
	s := startFileServer(t, dir, -1)
	s.publish(t, 100)
	natstest.Stop(s.server)
	path := blockPath(s.files.msgs(), 2)
	data, err := os.ReadFile(path)
	must.NoError(t, err)
	must.NoError(t, os.WriteFile(path, append(make([]byte, minRecord-3), data...), 0o600))
	must.NoError(t, s.files.DropIndex())
	_, err = s.files.Salvage(2, 0)
	must.NoError(t, err)
	s = startFileServer(t, dir, -1)
	defer natstest.Stop(s.server)
	if n := len(s.contents(t).Messages); n != 100 {
		t.Errorf("%d messages are readable, want 100", n)
	}
}

// The record of a deleted message is corrupt, and no message is. A rebuild would still truncate the file there.
func TestCheckFindsDamageOutsideOfMessages(t *testing.T) {
	const timeBit = 8 * 12 // in the first record
	dir := t.TempDir()
	s := startFileServer(t, dir, -1)
	s.publish(t, 100)
	first, err := s.Check(1)
	must.NoError(t, err)
	deleted := first.Last + 1
	_, err = s.RemoveMsg(uint64(deleted))
	must.NoError(t, err)
	want := s.contents(t)
	flipBit(t, blockPath(s.files.msgs(), 2), timeBit)

	if check, err := s.Check(deleted); err != nil || !check.Inconsistent || len(check.Corrupt) > 0 {
		t.Errorf("the damaged file has the result %+v, %v", check, err)
	}
	must.NoError(t, s.Excise(deleted))
	if check, err := s.Check(deleted); err != nil || check.Inconsistent {
		t.Errorf("the rewritten file has the result %+v, %v", check, err)
	}
	natstest.Stop(s.server)
	must.NoError(t, s.files.DropIndex())
	s = startFileServer(t, dir, -1)
	defer natstest.Stop(s.server)
	if got := s.contents(t); !reflect.DeepEqual(got, want) {
		t.Errorf("after a rebuild:\n%s\nwant:\n%s", got, want)
	}
}

// Whatever happens to older block files, Fill restores the stream, and its result survives a rebuild from the files.
func TestFillRestoresDamagedBlocks(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		dir := t.TempDir()
		defer os.RemoveAll(dir)
		s := startFileServer(rt, dir, -1)
		defer func() { natstest.Stop(s.server) }()
		compress := rapid.IntRange(0, 3).Draw(rt, "compress") == 3
		if compress {
			s.Compress()
		}
		if s.publish(rt, 150); !compress && rapid.Bool().Draw(rt, "long") {
			s.publish(rt, 950) // many blocks are searched differently
		}
		skip := rapid.SampledFrom([]uint64{3, 100_000}).Draw(rt, "skip")
		must.NoError(rt, s.SkipMsgs(uint64(EndOf(s))+1, skip))
		s.publish(rt, 100)
		for _, seq := range rapid.SliceOfN(rapid.Uint64Range(1, 150), 0, 3).Draw(rt, "deleted") {
			_, _ = s.RemoveMsg(seq) // it may be drawn twice
		}
		s.publish(rt, 1)
		if compress {
			s.awaitCompressed(rt, 1)
		}
		want := s.contents(rt)
		natstest.Stop(s.server)
		numbers, err := s.files.Blocks()
		must.NoError(rt, err)
		first := rapid.IntRange(0, len(numbers)-3).Draw(rt, "block")
		crashes := false
		for _, number := range numbers[first:min(first+rapid.IntRange(1, 3).Draw(rt, "blocks"), len(numbers)-2)] {
			path := blockPath(s.files.msgs(), number)
			damage(rt, path)
			crashes = crashes || crashesServer(path)
		}
		// At its start, the server tries to read a corrupt compressed file once for each offset that is skipped before it.
		spins := compress && skip > 3
		if rapid.Bool().Draw(rt, "without index") || crashes || spins {
			must.NoError(rt, s.files.DropIndex())
		}
		if state, _ := s.files.Index(); !state.Complete {
			for _, number := range numbers {
				if _, err := s.files.Salvage(number, 0); !errors.Is(err, fs.ErrNotExist) {
					must.NoError(rt, err)
				}
			}
		}
		s = startFileServer(rt, dir, 0)
		if compress {
			s.Compress()
		}
		if rapid.Bool().Draw(rt, "read first") {
			for _, m := range want.Messages {
				_, _ = s.LoadMsg(uint64(m.Offset), nil) // the server drops what it finds to be missing
			}
		}
		excise := rapid.Bool().Draw(rt, "excise")
		var corrupt geo.Ranges
		var inconsistent []geo.Offset // the ends of the blocks that Fill gets in that state, although they have no corrupt message
		for check, err := s.Check(1); err != server.ErrStoreEOF; check, err = s.Check(check.Last + 1) {
			must.NoError(rt, err)
			corrupt = geo.Union(corrupt, check.Corrupt)
			switch {
			case excise && (len(check.Corrupt) > 0 || check.Inconsistent):
				must.NoError(rt, s.Excise(check.Last))
			case len(check.Corrupt) == 0 && check.Inconsistent:
				inconsistent = append(inconsistent, check.Last)
			}
		}
		// A changed length of the subject or header does not change the checksum. Only a seal reveals it.
		needed := slices.DeleteFunc(slices.Clone(want.Messages), func(m entry.Entry) bool {
			if corrupt.Contains(m.Offset) {
				return false
			}
			found, err := s.LoadMsg(uint64(m.Offset), nil)
			return err == nil && bytes.Equal(AsMessage(found).Body, m.Body)
		})
		must.NoError(rt, s.Fill(needed, func(geo.Offset) bool { return true }))
		same := func(when string, exact bool) {
			got := s.contents(rt)
			if !exact { // subjects may be counted twice
				got.Subjects = want.Subjects
			}
			if !reflect.DeepEqual(got, want) {
				rt.Fatalf("%s:\n%s\nwant:\n%s", when, got, want)
			}
		}
		same("after the repair", false)
		if check, err := s.Check(1); err != nil || len(check.Corrupt) > 0 {
			rt.Fatalf("offsets %v are still corrupt: %v", check.Corrupt, err)
		}
		s.publish(rt, 40)
		want = s.contents(rt)
		natstest.Stop(s.server)
		s = startFileServer(rt, dir, 0)
		same("after a restart", true)
		// If the corrupt bytes of a file belong to no message, Fill has no reason to rewrite it, but a rebuild would truncate it.
		for _, last := range inconsistent {
			number := s.block(s.Store.search(uint64(last))).number
			data, err := os.ReadFile(blockPath(s.files.msgs(), number))
			must.NoError(rt, err)
			if file := codecOf(s.files.stream(), number).decode(data); file.corrupt() {
				must.NoError(rt, s.Excise(last))
			}
		}
		natstest.Stop(s.server)
		must.NoError(rt, s.files.DropIndex())
		s = startFileServer(rt, dir, 0)
		same("after a rebuild", false)
	})
}

// The block that is being written can be repaired, and so can a file that is lost while the server runs.
func TestFillWhileRunning(t *testing.T) {
	s := startFileServer(t, t.TempDir(), -1)
	defer natstest.Stop(s.server)
	s.publish(t, 100)
	want := s.contents(t)
	_, newest := s.BlockNumbers()
	flipBit(t, blockPath(s.files.msgs(), newest), 8*40)
	must.NoError(t, os.Remove(blockPath(s.files.msgs(), 1)))
	b := s.block(0)
	b.mu.Lock()
	lost, _, err := reloadBlock(b.at) // as when a reader finds the file missing
	b.mu.Unlock()
	must.NoError(t, err)
	sumBlocks(s.at, lost)
	front := s.LostFront()
	check, err := s.Check(100)
	if err != nil || check.Corrupt.Len() != 1 || front.First != 1 || front.Len() != uint64(len(lost.Msgs)) {
		t.Fatalf("corrupt %v, lost %v: %v", check.Corrupt, front, err)
	}
	damaged := check.Corrupt.Add(front)
	if err := s.Fill(want.Messages[99:], func(geo.Offset) bool { return true }); err == nil {
		t.Error("a block was rewritten without its corrupt message")
	}
	needed := slices.DeleteFunc(slices.Clone(want.Messages), func(m entry.Entry) bool { return !damaged.Contains(m.Offset) })
	for i := range needed {
		needed[i].Time = time.Now().Add(time.Hour).UnixNano()
	}
	must.NoError(t, s.Fill(needed, func(geo.Offset) bool { return false }))
	got := s.contents(t)
	if got.String() != want.String() || !slices.IsSortedFunc(got.Messages, func(a, b entry.Entry) int { return int(a.Time - b.Time) }) {
		t.Errorf("after the repair:\n%s\nwant, with ascending times:\n%s", got, want)
	}
	if s.publish(t, 50); len(s.contents(t).Messages) != 150 || s.LostFront().Len() > 0 {
		t.Errorf("after more writes: %s", s.contents(t))
	}
}
