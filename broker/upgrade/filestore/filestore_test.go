package filestore

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/natstest"
)

// written is a stream of a running server. Its limit makes the server use files of 32,000 bytes.
type written struct {
	jetstream.Stream
	t      *testing.T
	server *server.Server
	js     jetstream.JetStream
	dir    string
}

func newStream(t *testing.T, compression jetstream.StoreCompression) *written {
	opts := &server.Options{JetStream: true}
	w := &written{t: t, server: natstest.Start(t, opts)}
	w.dir = filepath.Join(opts.StoreDir, "jetstream", server.DEFAULT_GLOBAL_ACCOUNT, "streams", "S")
	w.js = must.Get(jetstream.New(natstest.Connect(t, w.server)))(t)
	w.Stream = must.Get(w.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", Subjects: []string{"s.*"}, MaxBytes: 120_000, Compression: compression}))(t)
	return w
}

func (w *written) restartWithout(file string) {
	opts := &server.Options{JetStream: true, StoreDir: filepath.Dir(w.server.StoreDir())}
	natstest.Stop(w.server)
	must.NoError(w.t, os.Remove(file))
	w.server = natstest.Start(w.t, opts)
	w.js = must.Get(jetstream.New(natstest.Connect(w.t, w.server)))(w.t)
	w.Stream = must.Get(w.js.Stream(w.t.Context(), "S"))(w.t)
}

// publish adds messages whose records have 1,000 bytes, so that a file has 32.
func (w *written) publish(n int) {
	for range n {
		must.Get(w.js.Publish(w.t.Context(), "s.a", bytes.Repeat([]byte{'x'}, 967)))(w.t)
	}
}

func (w *written) scan() (*Files, []string) {
	files := must.Get(Scan(w.t.Context(), w.dir, false, func(int64) {}))(w.t)
	var lines []string
	for m, err := range files.Read(w.t.Context()) {
		must.NoError(w.t, err)
		lines = append(lines, fmt.Sprintf("%d %d %s %t %q", m.Offset, m.Time, m.Subject, m.Header != nil, m.Body))
	}
	return files, lines
}

func TestScanAgreesWithTheServer(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(testkit.Seed(t), 0))
	for i := range 8 {
		w := newStream(t, jetstream.StoreCompression(i%2))
		ctx := t.Context()
		withIndex := i%4 < 2
		count := 110 // below the limit, because only an index shows what that has removed
		if withIndex {
			count = 300
		}
		for last := uint64(1); last <= uint64(count); last++ {
			m := nats.NewMsg(fmt.Sprint("s.", random.IntN(5)))
			m.Data = bytes.Repeat([]byte{byte(last)}, random.IntN(1000))
			if random.IntN(2) == 0 {
				m.Header.Set("Key", "value")
			}
			must.Get(w.js.PublishMsg(ctx, m))(t)
			switch n := random.IntN(60); {
			case n < 6:
				_ = w.DeleteMsg(ctx, 1+random.Uint64N(last)) // it may be gone
			case n < 9:
				_ = w.SecureDeleteMsg(ctx, 1+random.Uint64N(last))
			case n == 9:
				must.NoError(t, w.Purge(ctx, jetstream.WithPurgeSubject("s.0")))
			case n == 10:
				must.NoError(t, w.Purge(ctx, jetstream.WithPurgeSequence(2+random.Uint64N(last))))
			}
		}
		index := filepath.Join(w.dir, "msgs", "index.db")
		if !withIndex { // the server may have removed a file with tombstones, and then finds those messages again too
			w.restartWithout(index)
		}
		state := must.Get(w.Info(ctx))(t).State
		var want []string
		for sequence := state.FirstSeq; sequence <= state.LastSeq; sequence++ {
			if m, err := w.GetMsg(ctx, sequence); err == nil {
				want = append(want, fmt.Sprintf("%d %d %s %t %q", sequence, m.Time.UnixNano(), m.Subject, len(m.Header) > 0, m.Data))
			}
		}
		natstest.Stop(w.server)
		if !withIndex {
			must.NoError(t, os.Remove(index))
		}
		files, got := w.scan()
		if extent := (geo.Range{First: geo.Offset(state.FirstSeq), Last: geo.Offset(state.LastSeq)}); files.Offsets != extent || !slices.Equal(got, want) {
			t.Errorf("stream %d has %d messages in %s, want %d in %s", i, len(got), files.Offsets, len(want), extent)
		}
		if len(files.Damaged) > 0 || files.Corrupt || files.CorruptTail {
			t.Errorf("the intact stream %d has damage: %+v", i, files.Contents)
		}
	}
}

func TestScanKeepsIntactRecordsAndReportsTheOthers(t *testing.T) {
	t.Parallel()
	w := newStream(t, jetstream.NoCompression)
	w.publish(100) // 1 to 32, 33 to 64, 65 to 96, and the rest
	must.NoError(t, w.DeleteMsg(t.Context(), 41))
	w.publish(1)
	natstest.Stop(w.server)
	original := w.dir

	edit := func(block int, change func([]byte) []byte) func(dir string) error {
		return func(dir string) error {
			path := filepath.Join(dir, "msgs", fmt.Sprint(block, ".blk"))
			return os.WriteFile(path, change(must.Get(os.ReadFile(path))(t)), 0o600)
		}
	}
	zero := func(from, to int) func([]byte) []byte {
		return func(data []byte) []byte {
			clear(data[from:min(to, len(data))])
			return data
		}
	}
	remove := func(block int) func(string) error {
		return func(dir string) error { return os.Remove(filepath.Join(dir, "msgs", fmt.Sprint(block, ".blk"))) }
	}
	for _, c := range []struct {
		name    string
		damage  func(dir string) error
		indexed bool
		want    string
	}{
		{"sector", edit(2, zero(6100, 10100)), false, "1…101 damaged [39…40 42…43] suspect [39…40 42…43] false"},
		{"sector with index", edit(2, zero(6100, 10100)), true, "1…101 damaged [39…40 42…43] suspect [39…40 42…43] false"},
		{"first record", edit(1, zero(500, 501)), false, "1…101 damaged [1] suspect [1] false"},
		{"oldest file", remove(1), false, "1…101 damaged [1…32] suspect [1…32] false"},
		{"middle file", remove(3), false, "1…101 damaged [] suspect [65…96] false"},
		{"middle file with index", remove(3), true, "1…101 damaged [65…96] suspect [65…96] false"},
		{"last record", edit(4, zero(4500, 6000)), true, "1…100 damaged [] suspect [] true"},
		{"interrupted write", edit(4, func(data []byte) []byte { return data[:4608] }), false, "1…100 damaged [] suspect [] false"},
	} {
		w.dir = filepath.Join(t.TempDir(), "S")
		must.NoError(t, os.CopyFS(w.dir, os.DirFS(original)))
		line := fmt.Appendf(nil, "%20d %10d %20d %10d %20d", 1, 1, 101, 4, 0)
		must.NoError(t, os.WriteFile(filepath.Join(w.dir, boundsFile), fmt.Appendf(line, " %08x\n", crc32.ChecksumIEEE(line)), 0o600))
		if !c.indexed {
			must.NoError(t, os.Remove(filepath.Join(w.dir, "msgs", "index.db")))
		}
		must.NoError(t, c.damage(w.dir))
		files, lines := w.scan()
		if got := fmt.Sprint(files.Offsets, " damaged ", []geo.Range(files.Damaged), " suspect ", []geo.Range(files.Suspect), " ", files.CorruptTail); got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
		if want := files.Offsets.Len() - files.Suspect.Len() - 1; uint64(len(lines)) != want || files.End != 101 {
			t.Errorf("%s: %d messages and the recorded end %d, want %d and 101", c.name, len(lines), files.End, want)
		}
	}
}

func TestNotedFrontIsDamageUntilRetentionPassesIt(t *testing.T) {
	t.Parallel()
	w := newStream(t, jetstream.NoCompression)
	w.publish(20)
	must.NoError(t, w.Purge(t.Context(), jetstream.WithPurgeSequence(11)))
	natstest.Stop(w.server)
	for note, want := range map[string]geo.Offset{"5 10\n": 5, "5 9\n": 11, "corrupt": 1} {
		must.NoError(t, os.WriteFile(filepath.Join(w.dir, "lost-front"), []byte(note), 0o600))
		if files, _ := w.scan(); files.Offsets.First != want || files.Damaged.Len() != uint64(11-want) {
			t.Errorf("with the note %q, the stream has %s, and the damage %v", note, files.Offsets, files.Damaged)
		}
	}
}

func TestMetaWithFlippedBitIsTakenFromItsCopy(t *testing.T) {
	t.Parallel()
	w := newStream(t, jetstream.NoCompression)
	natstest.Stop(w.server)
	path := filepath.Join(w.dir, server.JetStreamMetaFile)
	spare := filepath.Join(t.TempDir(), "S")
	text := must.Get(os.ReadFile(path))(t)
	must.NoError(t, os.WriteFile(path, bytes.Replace(text, []byte("120000"), []byte("130000"), 1), 0o600))
	if meta := must.Get(ReadMeta(w.dir, spare))(t); meta.Config.MaxBytes != 130_000 || time.Since(meta.Created) > time.Hour {
		t.Errorf("without a copy, the configuration is %+v", meta)
	}
	must.NoError(t, os.WriteFile(spare, text, 0o600))
	if meta := must.Get(ReadMeta(w.dir, spare))(t); meta.Config.MaxBytes != 120_000 {
		t.Errorf("with a copy, the limit is %d", meta.Config.MaxBytes)
	}
}

// A purge writes its new directory, moves the old one away, and then renames the new one.
func TestInterruptedPurgeIsReadFromItsNewDirectory(t *testing.T) {
	t.Parallel()
	w := newStream(t, jetstream.NoCompression)
	w.publish(3)
	must.NoError(t, w.Purge(t.Context()))
	natstest.Stop(w.server)
	must.NoError(t, os.Remove(filepath.Join(w.dir, "msgs", "index.db")))
	must.NoError(t, os.Rename(filepath.Join(w.dir, "msgs"), filepath.Join(w.dir, "__new_msgs__")))
	if files, lines := w.scan(); files.Offsets != (geo.Range{First: 4, Last: 3}) || len(lines) > 0 || files.Corrupt {
		t.Errorf("the stream has %+v", files.Contents)
	}
}
