package private

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/testkit/must"
)

// startWithData returns a standalone server, a client, and the function that stops both.
func startWithData(t *testing.T, data string) (*server.Server, jetstream.JetStream, func()) {
	s := must.Get(server.NewServer(&server.Options{JetStream: true, StoreDir: data, DontListen: true, NoSigs: true}))(t)
	s.Start()
	if !s.ReadyForConnections(time.Minute) {
		t.Fatal("the server has not started")
	}
	nc := must.Get(nats.Connect("", nats.InProcessServer(s)))(t)
	stop := func() {
		nc.Close()
		s.Shutdown()
		s.WaitForShutdown()
	}
	t.Cleanup(stop)
	return s, must.Get(jetstream.New(nc))(t), stop
}

func filesWith(t *testing.T, dir, text string) (found []string) {
	must.NoError(t, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if content, _ := os.ReadFile(path); bytes.Contains(content, []byte(text)) { // a directory has none
			found = append(found, path)
		}
		return err
	}))
	return found
}

func TestCompactorErasesOnlyRemovedMessages(t *testing.T) {
	const keys, rounds = 500, 3 // several blocks
	data := t.TempDir()
	s, js, stop := startWithData(t, data)
	cfg := jetstream.StreamConfig{Name: "KV", Subjects: []string{"key.*"}, MaxMsgsPerSubject: 1, PersistMode: jetstream.AsyncPersistMode}
	must.Get(js.CreateStream(t.Context(), cfg))(t)
	values := map[string]string{}
	put := func(key int, text string) {
		subject := fmt.Sprint("key.", key)
		values[subject] = fmt.Sprintf("%-20000s", text)
		must.Get(js.Publish(t.Context(), subject, []byte(values[subject])))(t)
	}
	check := func() {
		t.Helper()
		stream := must.Get(js.Stream(t.Context(), "KV"))(t)
		if n := stream.CachedInfo().State.Msgs; n != keys {
			t.Errorf("the stream has %d messages, want %d", n, keys)
		}
		for subject, want := range values {
			if m, err := stream.GetLastMsgForSubject(t.Context(), subject); err != nil || string(m.Data) != want {
				t.Fatalf("%s has lost its value: %v", subject, err)
			}
		}
	}
	var c Compactor
	compact := func() {
		if err := c.Compact(t.Context(), s, server.DEFAULT_GLOBAL_ACCOUNT, "KV"); err != nil {
			t.Error(err)
		}
	}
	for key := range keys {
		put(key, "public")
	}
	for round := range rounds {
		var concurrent sync.WaitGroup
		for key := round; key < keys; key += 10 {
			concurrent.Go(compact)
			put(key, "secret")
			put(key, fmt.Sprint("public ", round))
		}
		concurrent.Wait()
		put(0, "secret")
		put(0, "public")
		compact()
		if files := filesWith(t, data, "secret"); len(files) > 0 {
			t.Fatalf("%v have a removed message", files)
		}
		check()
		stop()
		s, js, stop = startWithData(t, data)
		check()
	}

	compact()
	blocks := filesWith(t, data, "public")
	before := must.Get(os.Stat(blocks[len(blocks)-1]))(t)
	compact()
	if after := must.Get(os.Stat(blocks[len(blocks)-1]))(t); !os.SameFile(before, after) {
		t.Error("a block without removed messages was rewritten")
	}
}
