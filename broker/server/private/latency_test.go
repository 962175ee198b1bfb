package private

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go/jetstream"
)

func TestSampledLatencyIncludesStall(t *testing.T) {
	const stall = 50 * time.Millisecond
	for _, groupCommit := range []bool{false, true} {
		t.Run(fmt.Sprint("group commit ", groupCommit), func(t *testing.T) {
			s, samples := newSyncedStream(t, jetstream.StreamConfig{}, false), make(chan time.Duration, 1000)
			for range 2 { // it is idempotent
				tap := Tap{OwnInbox: "own.", Latency: func(d time.Duration) { samples <- d }}
				if err := tap.Install(s.Stream); err != nil {
					t.Fatalf("%v: update tap.go", err)
				}
			}
			if groupCommit {
				if err := EnableGroupCommit(s.server, server.DEFAULT_GLOBAL_ACCOUNT, stream, nil); err != nil {
					t.Fatal(err)
				}
			}
			var isolation *sync.RWMutex
			if err := fieldPtr(s.at.Elem(), "isolateMu", &isolation); err != nil {
				t.Fatal(err)
			}

			began := time.Now()
			isolation.Lock()
			if err := s.js.Conn().Publish("events.unacknowledged", nil); err != nil {
				t.Error(err)
			}
			for range 200 {
				if _, err := s.js.PublishAsync("events.a", nil); err != nil {
					t.Error(err)
				}
			}
			if err := s.js.Conn().Flush(); err != nil {
				t.Error(err)
			}
			publishing := time.Since(began)
			<-time.After(stall)
			isolation.Unlock()
			<-s.js.PublishAsyncComplete()

			if n := len(samples); n == 0 || n > 1+int(publishing/sampleInterval) {
				t.Fatalf("got %d samples of messages that arrived within %s", n, publishing)
			}
			if got, total := <-samples, time.Since(began); got < stall || got > total {
				t.Errorf("got a latency of %s, want %s to %s", got, stall, total)
			}
		})
	}
}
