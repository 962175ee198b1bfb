package blockfile

import (
	"bytes"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/natstest"
)

const stream = "EVENTS"

// startStream starts a server with a stream whose limit gives it the smallest blocks.
func startStream(t *testing.T, dir string, compression jetstream.StoreCompression) (*server.Server, jetstream.JetStream) {
	t.Helper()
	s := natstest.Start(t, &server.Options{DontListen: true, JetStream: true, StoreDir: dir})
	js := must.Get(jetstream.New(natstest.Connect(t, s)))(t)
	cfg := jetstream.StreamConfig{Name: stream, Subjects: []string{"events.>"}, MaxBytes: 120_000, Compression: compression}
	must.Get(js.CreateOrUpdateStream(t.Context(), cfg))(t)
	return s, js
}

func publish(t *testing.T, js jetstream.JetStream, messages int) (end geo.Offset) {
	t.Helper()
	for range messages {
		ack := must.Get(js.Publish(t.Context(), "events.a", bytes.Repeat([]byte("x"), 1000)))(t)
		end = geo.Offset(ack.Sequence)
	}
	return end
}

func filesIn(dir string) Files {
	return Files(filepath.Join(dir, server.JetStreamStoreDir, server.DEFAULT_GLOBAL_ACCOUNT, "streams", stream))
}

// stoppedStream returns the directory of a stopped server whose stream has 70 messages in three blocks.
func stoppedStream(t *testing.T, compression jetstream.StoreCompression) string {
	t.Helper()
	dir := t.TempDir()
	s, js := startStream(t, dir, compression)
	publish(t, js, 70)
	must.WaitFor(t, time.Minute, "the compression of the full blocks", func() bool {
		return compression == jetstream.NoCompression || (filesIn(dir).isCompressed(1) && filesIn(dir).isCompressed(2))
	})
	natstest.Stop(s)
	if numbers := must.Get(filesIn(dir).Blocks())(t); len(numbers) != 3 {
		t.Fatalf("the stream has the blocks %v, want three", numbers)
	}
	return dir
}

func offsetsIn(t *testing.T, f Files) geo.Ranges {
	t.Helper()
	var offsets []geo.Offset
	for _, number := range must.Get(f.Blocks())(t) {
		for r := range must.Get(f.Read(number))(t).Records {
			if r.IsMessage() {
				offsets = append(offsets, r.Offset)
			}
		}
	}
	return geo.RangesOf(offsets)
}

func TestVerifyFindsFirstDamage(t *testing.T) {
	const size = MinRecord + len("events.a") + 1000
	flip := func(path string) error {
		data := must.Get(os.ReadFile(path))(t)
		data[size+100] ^= 1
		return os.WriteFile(path, data, 0o600)
	}
	cutAt := func(length int) func(string) error {
		return func(path string) error { return os.Truncate(path, int64(length)) }
	}
	for name, c := range map[string]struct {
		damage func(path string) error
		want   Damage
	}{
		"flipped bit":         {flip, Damage{Block: 3, Position: size}},
		"torn record":         {cutAt(size + 100), Damage{Block: 3, Position: size, Tail: true}},
		"lost records":        {cutAt(2 * size), Damage{Block: 2, Position: 2 * size}},
		"missing file":        {os.Remove, Damage{Block: 2, Missing: true}},
		"missing newest file": {os.Remove, Damage{Block: 3, Missing: true, Tail: true}},
	} {
		t.Run(name, func(t *testing.T) {
			f := filesIn(stoppedStream(t, jetstream.NoCompression))
			if found := must.Get(f.Verify(true))(t); found != nil {
				t.Fatalf("intact files have the damage %+v", found)
			}
			must.NoError(t, c.damage(f.Path(c.want.Block)))
			found := must.Get(f.Verify(true))(t)
			if found == nil || *found != c.want {
				t.Fatalf("found %+v, want %+v", found, c.want)
			}
			if found.Missing {
				return
			}
			must.NoError(t, f.Truncate(*found))
			if left := must.Get(f.Verify(true))(t); left != nil || len(offsetsIn(t, f)) != 1 {
				t.Errorf("the truncation has left the offsets %v, and the damage %+v", offsetsIn(t, f), left)
			}
		})
	}
}

func TestNothingIsAppendedToACompressedFile(t *testing.T) {
	for name, crash := range map[string]func(newest string) error{
		"missing successor": os.Remove,
		"empty successor":   func(newest string) error { return os.Truncate(newest, 0) },
		"torn successor":    func(newest string) error { return os.Truncate(newest, MinRecord+1) },
	} {
		t.Run(name, func(t *testing.T) {
			dir := stoppedStream(t, jetstream.S2Compression)
			f := filesIn(dir)
			must.NoError(t, f.DecompressNewest())
			if damage := must.Get(f.Verify(true))(t); damage != nil || !f.isCompressed(2) {
				t.Fatalf("a file with an intact successor was decompressed, or has the damage %+v", damage)
			}
			must.NoError(t, crash(f.Path(3)))
			must.NoError(t, f.DropIndex())

			must.NoError(t, f.DecompressNewest())
			s, js := startStream(t, dir, jetstream.S2Compression)
			end := publish(t, js, 40)
			natstest.Stop(s)
			if found := offsetsIn(t, f); !reflect.DeepEqual(found, geo.Ranges{{First: 1, Last: end}}) {
				t.Errorf("the files have the offsets %s of %d", found.List(), end)
			}
		})
	}
}
