package private

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync"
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

// The server counts some refusals, and then expects explicit sequences to include that count.
func TestDirectWritesFollowRefusedPublishes(t *testing.T) {
	for _, groupCommit := range []bool{false, true} {
		t.Run(fmt.Sprint("group commit ", groupCommit), func(t *testing.T) {
			s := newSyncedStream(t, jetstream.StreamConfig{}, groupCommit)
			w := writerOf(t, s.server)
			for _, condition := range []jetstream.PublishOpt{
				jetstream.WithExpectLastMsgID("other"), // while the stream is empty
				jetstream.WithExpectLastSequence(1000),
				jetstream.WithExpectLastSequencePerSubject(1000),
				jetstream.WithExpectStream("OTHER"),
				jetstream.WithExpectLastMsgID("other"),
			} {
				_, err := s.js.Publish(t.Context(), "events.a", nil, condition)
				if _, refused := errors.AsType[*jetstream.APIError](err); !refused {
					t.Fatalf("a publish with a false condition got %v", err)
				}
				end := w.End()
				must.NoError(t, w.Write(unchanged{}, makeEntries(end+1, end+3)))
				if m, err := s.store.LoadMsg(uint64(end+1), nil); err != nil || string(AsMessage(m).Body) != fmt.Sprint(end+1) {
					t.Fatalf("offset %d has %+v, %v", end+1, m, err)
				}
				if ack, err := s.js.Publish(t.Context(), "events.a", nil); err != nil || ack.Sequence != uint64(end+4) {
					t.Fatalf("the publish after offset %d got %+v, %v", end+3, ack, err)
				}
			}
		})
	}
}

// checkWaitsFor fails the test if operation returns while lock is held.
func checkWaitsFor(t *testing.T, lock sync.Locker, operation func()) {
	t.Helper()
	done := make(chan struct{})
	lock.Lock()
	go func() {
		defer close(done)
		operation()
	}()
	select {
	case <-done:
		t.Error("the operation ran without the server's lock")
	case <-time.After(100 * time.Millisecond):
	}
	lock.Unlock()
	<-done
}

func TestWritesWaitForAChangeOfTheWriteMode(t *testing.T) {
	s := newSyncedStream(t, jetstream.StreamConfig{}, false)
	w := writerOf(t, s.server)
	var mode *sync.RWMutex
	must.NoError(t, fieldPtr(s.at.Elem(), "writeMu", &mode))
	checkWaitsFor(t, mode, func() { _ = w.Write(unchanged{}, makeEntries(1, 3)) })
	checkWaitsFor(t, mode, func() { _, _ = s.Skip(geo.Range{First: 4, Last: 9}) })
	checkWaitsFor(t, mode, func() { _ = w.Propose(unchanged{}, &makeEntries(10, 10)[0], "") })
	if end := w.End(); end != 9 {
		t.Errorf("the stream ends at %d, not 9", end)
	}
}

func TestCompressWaitsForBlocks(t *testing.T) {
	s := startFileServer(t, t.TempDir(), -1)
	defer natstest.Stop(s.server)
	s.publish(t, 100)
	checkWaitsFor(t, s.block(1).mu, s.Compress)
}

// startReplicatedStream starts two servers with a copy each, and returns the stream's leader.
func startReplicatedStream(t *testing.T) (leader *server.Server) {
	addresses := []string{testkit.FreePort(t), testkit.FreePort(t)}
	var servers []*server.Server
	for i, address := range addresses {
		listen := netip.MustParseAddrPort(address)
		s := natstest.Start(t, &server.Options{
			ServerName: fmt.Sprint("broker-", i), JetStream: true, SyncAlways: true,
			Cluster: server.ClusterOpts{Name: "us-east", Host: listen.Addr().String(), Port: int(listen.Port())},
			Routes:  server.RoutesFromStr("nats://" + addresses[0]),
		})
		servers = append(servers, s)
	}
	conn, err := nats.Connect("", nats.InProcessServer(servers[0]))
	must.NoError(t, err)
	defer conn.Close()
	js, err := jetstream.New(conn)
	must.NoError(t, err)
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		for _, leader = range servers {
			if _, err := WriterOf(leader, server.DEFAULT_GLOBAL_ACCOUNT, stream); err == nil {
				return nil
			}
		}
		ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
		defer cancel()
		_, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: stream, Subjects: []string{"events.>"}, Replicas: 2})
		return errors.Join(ErrNotLeader, err)
	})
	return leader
}

func TestReplicatedStreamKeepsTheServersModes(t *testing.T) {
	s := startReplicatedStream(t)
	w := writerOf(t, s)

	// The Raft log makes each write durable, so the store syncs only before a snapshot.
	t.Run("sync policy", func(t *testing.T) {
		f := FlusherOf(w.Store())
		f.End()
		if f.OnWrite.Load() || !f.OnFlush.Load() {
			t.Error("the store syncs like a single copy after a Flusher has ended")
		}
	})

	// While the server changes between one copy and several, it bypasses the stream's Raft group for a moment.
	t.Run("local writes", func(t *testing.T) {
		found, err := StreamOf(s, server.DEFAULT_GLOBAL_ACCOUNT, stream)
		must.NoError(t, err)
		var local *bool
		must.NoError(t, fieldPtr(found.at.Elem(), "local", &local))
		entries := makeEntries(1, 3)
		if w.Write(unchanged{}, entries) == nil {
			t.Fatal("a write bypassed Raft")
		}
		w.mu.Lock()
		*local = true
		w.mu.Unlock()
		if err := w.Propose(unchanged{}, &entries[0], ""); !errors.Is(err, ErrNotLeader) {
			t.Fatalf("a proposal got %v", err)
		}
		must.NoError(t, w.Write(unchanged{}, entries))
	})
}
