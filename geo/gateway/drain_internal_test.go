package gateway

import (
	"context"
	"net"
	"testing"
	"time"
)

// TestFencingAbortsGracefulClose checks that a client that waits for a slow backend's acks is disconnected as soon as
// the backend is fenced.
func TestFencingAbortsGracefulClose(t *testing.T) {
	g, err := New(Config{Listen: "127.0.0.1:0", Directory: Static{}})
	if err != nil {
		t.Fatal(err)
	}
	defer g.Close()
	go func() { _, _ = net.Dial("tcp", g.Addr()) }()
	client, err := g.listener.AcceptTCP()
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	p := &session{gateway: g, client: client, clientStream: client, cancel: cancel, done: ctx.Done(), backend: "a"}
	g.sessions[p] = struct{}{}

	a, b := Entry{Backend: Backend{Name: "a"}}, Entry{Backend: Backend{Name: "b"}}
	g.step(Listed{Entries: []Entry{a, b}})
	g.step(Answered{Backend: "a", RoundTrip: time.Minute})
	g.step(Answered{Backend: "b"})
	g.step(Opened{Backend: "a"})
	a.Standing = Draining
	g.step(Listed{Entries: []Entry{a, b}})
	for range time.Tick(time.Millisecond) {
		if g.step(Tick{}); p.replies.active.Load() {
			break
		}
	}
	if p.isClosed() {
		t.Fatal("the client did not wait")
	}
	a.Standing = Fenced
	g.step(Listed{Entries: []Entry{a, b}})
	if !p.isClosed() {
		t.Error("the client is still there")
	}
	g.group.Wait()
}

// TestGracefulCloseHoldsBackPublishes checks that publishes with a reply subject, and all data after them, are held
// back. A partly sent message is completed.
func TestGracefulCloseHoldsBackPublishes(t *testing.T) {
	for _, c := range []struct{ passes, waits string }{
		{"PING\r\n", ""},
		{"PUB orders.created 2\r\nhi\r\n", ""},
		{"HPUB orders.created 12 14\r\nNATS/1.0\r\n\r\nhi\r\n", ""},
		{"PUB $JS.ACK.ORDERS.c.1.2.3.4.5 _INBOX.a 4\r\n+ACK\r\n", ""},
		{"PUB $JS.API.CONSUMER.MSG.NEXT.ORDERS.c _INBOX.a 0\r\n\r\n", ""},
		{"", "PUB orders.created _INBOX.a 2\r\nhi\r\n"},
		{"", "HPUB orders.created _INBOX.a 12 14\r\nNATS/1.0\r\n\r\nhi\r\n"},
		{"e end of a message\r\n", "PUB orders.created _INBOX.a 2\r\nhi\r\nPING\r\n"},
		{"PUB $JS.ACK.ORDERS.c.1.2.3.4.5 0\r\n\r\n", "PUB $KV.users.1 _INBOX.a 2\r\nhi\r\n"},
	} {
		if at := holdFrom([]byte(c.passes + c.waits)); at != len(c.passes) {
			t.Errorf("%q: %d bytes pass", c.passes+c.waits, at)
		}
	}
}
