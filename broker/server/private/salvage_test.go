package private

import (
	"bytes"
	"io"
	"os"
	"reflect"
	"slices"
	"syscall"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	"pgregory.net/rapid"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/natstest"
)

// overwrite replaces bytes of a file in place, as a failing disk does.
func overwrite(t rapid.TB, path string, at int64, data []byte) {
	t.Helper()
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	must.NoError(t, err)
	defer file.Close()
	_, err = file.WriteAt(data, at)
	must.NoError(t, err)
}

// untouched returns the messages whose records are still in a file byte for byte, or were never in it.
func untouched(t rapid.TB, all []entry.Entry, number uint32, before []byte, path string) []entry.Entry {
	after, err := os.ReadFile(path)
	must.NoError(t, err)
	return slices.DeleteFunc(slices.Clone(all), func(m entry.Entry) bool {
		encoded := codecOf(stream, number).encode([]record{recordOf(&m)})
		return bytes.Contains(before, encoded) && !bytes.Contains(after, encoded)
	})
}

// Whichever bytes of a file are overwritten, a start after Salvage finds every record that was not hit.
func TestSalvageKeepsIntactMessages(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		dir := t.TempDir()
		defer os.RemoveAll(dir)
		s := startFileServer(rt, dir, -1)
		s.publish(rt, 80)
		all := s.contents(rt).Messages
		_, newest := s.BlockNumbers()
		natstest.Stop(s.server)

		number := rapid.Uint32Range(1, newest).Draw(rt, "block")
		path := blockPath(s.files.msgs(), number)
		before, err := os.ReadFile(path)
		must.NoError(rt, err)
		at := rapid.IntRange(0, len(before)-64).Draw(rt, "position")
		size := rapid.IntRange(64, min(1024, len(before)-at)).Draw(rt, "size")
		fill := rapid.SampledFrom([]byte{0, 0x77, 0xff}).Draw(rt, "fill")
		overwrite(rt, path, int64(at), bytes.Repeat([]byte{fill}, size))
		want := untouched(rt, all, number, before, path)

		_, err = s.files.Salvage(number, 0)
		must.NoError(rt, err)
		must.NoError(rt, s.files.DropIndex())
		s = startFileServer(rt, dir, 0)
		defer natstest.Stop(s.server)
		if got := s.contents(rt); !reflect.DeepEqual(got.Messages, want) {
			rt.Fatalf("got %s\nwant %s", got, contents{Messages: want})
		}
	})
}

// salvagingLogger does what a broker does when its server reports a corrupt file.
type salvagingLogger struct {
	server.Logger
	t   *testing.T
	end geo.Offset
}

func (l salvagingLogger) Noticef(string, ...any) {}

func (l salvagingLogger) Warnf(format string, args ...any) {
	if w, ok := ParseWarning(format, args); ok && w.Stream == stream && w.Files != "" {
		if _, err := w.Files.Salvage(w.Block, l.end); err != nil {
			l.t.Error(err)
		}
	}
}

// dropCaches makes the server read its files again.
func (s *fileServer) dropCaches() {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for i := range *s.blocks {
		b := s.block(i)
		b.mu.Lock()
		field(reflect.NewAt(s.blockType, b.at).Elem(), "lwts").SetInt(0) // as if it had not been written recently
		b.mu.Unlock()
		expireCache(b.at)
	}
}

// If this fails, a new nats-server version truncates a file without the warning that ParseWarning expects.
func TestServerReportsCorruptFileBeforeTruncation(t *testing.T) {
	for name, damage := range map[string]func(path string){
		"sector in the middle": func(path string) { overwrite(t, path, 1000, make([]byte, 512)) },
		"truncated file":       func(path string) { must.NoError(t, os.Truncate(path, 1000)) },
	} {
		s := startFileServer(t, t.TempDir(), -1)
		defer natstest.Stop(s.server)
		s.server.SetLoggerV2(salvagingLogger{t: t, end: 25}, false, false, false)
		s.publish(t, 25)
		all := s.contents(t).Messages
		path := blockPath(s.files.msgs(), 1)
		before, err := os.ReadFile(path)
		must.NoError(t, err)
		s.dropCaches()
		damage(path)
		want := untouched(t, all, 1, before, path)
		if got := s.contents(t); !reflect.DeepEqual(got.Messages, want) || len(want) == len(all) {
			t.Errorf("%s: got %s\nwant %s", name, got, contents{Messages: want})
		}
		s.recount()
		if end := EndOf(s); end != 25 || !s.Salvaged() {
			t.Errorf("%s: the stream ends at %d, and the file is kept: %t", name, end, s.Salvaged())
		}
	}
}

// badSectors is a file of ones, in which the listed sectors cannot be read.
type badSectors []int64

func (b badSectors) ReadAt(p []byte, at int64) (int, error) {
	if slices.Contains(b, at/4096) {
		return 0, syscall.EIO
	}
	return io.ReadFull(bytes.NewReader(bytes.Repeat([]byte{1}, len(p))), p)
}

func TestUnreadableSectorsAreReadAsZeros(t *testing.T) {
	data, err := readSectors(badSectors{1}, 10_000)
	if err != nil || bytes.Count(data[4096:8192], []byte{0}) != 4096 || bytes.Count(data, []byte{1}) != 10_000-4096 {
		t.Errorf("%d bytes are zero: %v", bytes.Count(data, []byte{0}), err)
	}
	if _, err := readSectors(badSectors{0, 1, 2}, 10_000); err == nil {
		t.Error("a disk that reads nothing passed for a file of zeros")
	}
}

// recount recomputes the store's state, as the server does in the background after it has found a corrupt file.
func (s *fileServer) recount() {
	s.mu.Lock()
	defer s.mu.Unlock()
	sumBlocks(s.at, nil)
}
