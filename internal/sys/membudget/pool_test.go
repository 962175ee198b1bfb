package membudget

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"geomq/internal/sys"
)

const mib = 1 << 20

type signalWaiter struct{ sys.Signal }

func (w signalWaiter) Resume() { w.Notify() }

// testClient is sent an endless backlog of 1 MiB messages.
type testClient struct{ sent, read atomic.Int64 }

func startClient(t *testing.T, p *Pool, perMessage time.Duration) *testClient {
	c := &testClient{}
	r := p.NewReceiver(func() (pending, total int64) {
		read := c.read.Load()
		sent := c.sent.Load()
		return (sent - read) * mib, sent * mib
	})
	socket := make(chan struct{}, 1000)
	go func() {
		defer close(socket)
		for w := (signalWaiter{sys.NewSignal()}); t.Context().Err() == nil; {
			for r.Reserve(mib, w) {
				r.Sending(mib)
				c.sent.Add(1)
				socket <- struct{}{}
				r.Release(mib)
			}
			select {
			case <-w.Signal:
			case <-t.Context().Done():
			}
		}
	}()
	go func() {
		for range socket {
			sys.Sleep(t.Context(), perMessage)
			c.read.Add(1)
		}
	}()
	return c
}

func TestPoolBoundsSlowClientsAndServesFastOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPool(16 * mib)
		go p.run(t.Context())
		var clients []*testClient
		for range 40 {
			clients = append(clients, startClient(t, p, 2*time.Second))
		}
		watch := func(seconds int) {
			for range 10 * seconds {
				sys.Sleep(t.Context(), 100*time.Millisecond)
				synctest.Wait()
				var buffered int64
				for _, c := range clients {
					buffered += c.sent.Load() - c.read.Load()
				}
				if buffered > 16 {
					t.Fatalf("%d MiB are buffered", buffered)
				}
			}
		}
		watch(15)
		quick := startClient(t, p, 10*time.Millisecond)
		clients = append(clients, quick)
		watch(1)
		if n := quick.read.Load(); n < 80 {
			t.Errorf("the fast client has read %d of 100 messages", n)
		}
		watch(20)
		for i, c := range clients {
			if n := c.read.Load(); n < 2 {
				t.Errorf("client %d has read %d messages", i, n)
			}
		}
	})
}

func TestLostMessagesAndUnusedTurnsAreReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPool(mib)
		go p.run(t.Context())
		empty := func() (pending, total int64) { return 0, 0 }
		p.NewReceiver(empty).Sending(2 * mib)
		w := signalWaiter{sys.NewSignal()}
		if p.NewReceiver(empty).Reserve(2*mib, w) {
			t.Fatal("a full pool has accepted a reservation")
		}
		sys.Sleep(t.Context(), 2*transitTimeout)
		if len(w.Signal) == 0 {
			t.Error("the waiter was not resumed")
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.used != 0 || len(p.active) != 0 {
			t.Errorf("%d receivers keep %d bytes", len(p.active), p.used)
		}
	})
}

func TestOtherTrafficHoldsBackOnlyItsOwnReceiver(t *testing.T) {
	p := newPool(16 * mib)
	subscriber := p.NewReceiver(func() (pending, total int64) { return 32 * mib, 32 * mib })
	subscriber.Sending(1)
	p.sample()
	w := signalWaiter{sys.NewSignal()}
	if subscriber.Reserve(1, w) {
		t.Error("a receiver with a large backlog gets more")
	}
	if !p.NewReceiver(nil).Reserve(1, w) {
		t.Error("another receiver gets nothing")
	}
}

// A read-ahead buffer passes its first message on at once, so its own backlog does not show that its client is slow.
func TestReceiverIsAsSlowAsItsFastestDestination(t *testing.T) {
	sockets := newPool(16 * mib)
	slowSocket := sockets.NewReceiver(nil)
	slowSocket.observe(mib, mib, time.Unix(0, 0))
	slowSocket.observe(mib, mib, time.Unix(1, 0))
	newSocket := sockets.NewReceiver(nil)

	p := newPool(16 * mib)
	p.NewReceiver(nil).Sending(8 * mib) // the share of slow receivers
	for name, test := range map[string]struct {
		destinations []*Receiver
		served       bool
	}{
		"slow":         {[]*Receiver{slowSocket}, false},
		"slow and new": {[]*Receiver{slowSocket, newSocket}, true},
		"new and slow": {[]*Receiver{newSocket, slowSocket}, true},
	} {
		r := p.NewReceiver(nil)
		for _, to := range test.destinations {
			r.AddDestination(to)
		}
		if served := r.Reserve(1, signalWaiter{}); served != test.served {
			t.Errorf("%s: Reserve returned %t", name, served)
		}
	}
}
