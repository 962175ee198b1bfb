package gateway_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo/gateway"
	"geomq/internal/lab"
)

// TestGracefulCloseCausesNoDuplicates moves a client that always has messages in flight to a region 80 ms away, and
// that resends unacknowledged ones.
func TestGracefulCloseCausesNoDuplicates(t *testing.T) {
	t.Parallel()
	away, home := twoProcesses(t)
	path, err := lab.NewProxy(away.address)
	if err != nil {
		t.Fatal(err)
	}
	defer path.Close()
	path.Open(80 * time.Millisecond)
	remote, near := away.backend("away"), home.backend("home")
	remote.NATS = path.Addr()
	g, d, nc, js := clientOf(t, remote)

	var group sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	for w := range 20 {
		group.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				publishUntilAcked(t.Context(), js, fmt.Sprintf("%d-%d", w, n))
			}
		})
	}
	d <- []gateway.Entry{{Backend: remote, Standing: gateway.Draining}, {Backend: near}}
	first := serverOf(nc)
	await(t, 5*time.Second, func() error {
		if !nc.IsConnected() || serverOf(nc) == first {
			return fmt.Errorf("the client is still away, which is %s", g.row("away").State)
		}
		return nil
	})
	stop()
	group.Wait()

	stored, twice := bodies(t, away), 0
	for id := range bodies(t, home) {
		if stored[id] {
			twice++
		}
	}
	if twice > 0 || len(stored) == 0 {
		t.Errorf("of %d messages %d are stored twice", len(stored), twice)
	}
}

// TestSynchronousPublishersAreMovedBetweenMessages allows few timeouts: only a client whose next message is just being
// sent loses its reply.
func TestSynchronousPublishersAreMovedBetweenMessages(t *testing.T) {
	t.Parallel()
	away, home := twoProcesses(t)
	remote, near := away.backend("away"), home.backend("home")
	g, d, _, _ := clientOf(t, remote)
	var waited atomic.Int64
	var group sync.WaitGroup
	for c := range 6 {
		nc := connect(t, g.Addr())
		js, err := jetstream.New(nc)
		if err != nil {
			t.Fatal(err)
		}
		group.Go(func() {
			first := serverOf(nc)
			for n := 0; serverOf(nc) == first && t.Context().Err() == nil; n++ {
				ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
				if _, err := js.Publish(ctx, "orders.created", fmt.Appendf(nil, "%d-%d", c, n)); err != nil {
					waited.Add(1)
				}
				cancel()
				<-time.After(5 * time.Millisecond) // think time
			}
		})
	}
	d <- []gateway.Entry{{Backend: remote, Standing: gateway.Draining}, {Backend: near}}
	group.Wait()
	if n := waited.Load(); n > 2 {
		t.Errorf("%d of 6 clients timed out", n)
	}
}

// clientOf connects a client to a gateway that has one backend, and gets updates from d.
func clientOf(t *testing.T, remote gateway.Backend) (g running, d directory, nc *nats.Conn, js jetstream.JetStream) {
	t.Helper()
	d = make(directory)
	g = startGateway(t, gateway.Config{Directory: d})
	d <- []gateway.Entry{{Backend: remote}}
	await(t, 5*time.Second, func() error { return g.are(gateway.StateUp, remote.Name) })
	nc = connect(t, g.Addr())
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	return g, d, nc, js
}

func publishUntilAcked(ctx context.Context, js jetstream.JetStream, id string) {
	for ctx.Err() == nil {
		trying, cancel := context.WithTimeout(ctx, 2*time.Second)
		_, err := js.Publish(trying, "orders.created", []byte(id), jetstream.WithMsgID(id))
		cancel()
		if err == nil {
			return
		}
	}
}

// bodies returns the message bodies in a server's stream.
func bodies(t *testing.T, at *backendProcess) map[string]bool {
	t.Helper()
	js, err := jetstream.New(connect(t, at.address))
	if err != nil {
		t.Fatal(err)
	}
	stream, err := js.Stream(t.Context(), "ORDERS")
	if err != nil {
		t.Fatal(err)
	}
	found := map[string]bool{}
	for n := range stream.CachedInfo().State.LastSeq {
		m, err := stream.GetMsg(t.Context(), n+1)
		if err != nil {
			t.Fatal(err)
		}
		found[string(m.Data)] = true
	}
	return found
}
