package engine

import (
	"bytes"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/access"
	"geomq/internal/testkit/must"
)

// startTransport starts a broker that has only a transport.
func (c *cluster) startTransport(name string, receive func(from, lane string, data []byte)) *transport {
	tasks := newTaskGroup(c.ctx)
	t := newTransport(tasks, name, wireOf(c.startServer(name).server, access.System), receive)
	tasks.start(t.listen)
	c.t.Cleanup(tasks.stop)
	return t
}

// receiver counts what it receives. It stalls while its lock is held.
type receiver struct {
	sync.Mutex
	pings, bytes atomic.Int64
	// bytesAtHeartbeat is the value of bytes when the control shard's message has arrived.
	bytesAtHeartbeat atomic.Int64
}

func (r *receiver) receive(_, lane string, data []byte) {
	r.Lock()
	defer r.Unlock()
	switch lane {
	case "ping":
		r.pings.Add(1)
	case controlShard:
		r.bytesAtHeartbeat.Store(r.bytes.Load())
	default:
		r.bytes.Add(int64(len(data)))
	}
}

func (r *receiver) awaitPing(t *testing.T, from *transport, name string) {
	t.Helper()
	before := r.pings.Load()
	must.WaitFor(t, testTimeout, "a message at "+name, func() bool {
		from.send(name, "ping", []byte{1})
		return r.pings.Load() > before
	})
}

func TestBacklogDelaysNeitherOtherPeersNorOtherShards(t *testing.T) {
	c := newCluster(t, "a", "b", "c.d")
	var stalled, healthy receiver
	a := c.startTransport("a", new(receiver).receive)
	c.startTransport("b", stalled.receive)
	c.startTransport("c.d", healthy.receive)
	stalled.awaitPing(t, a, "b")

	stalled.Lock()
	resume := sync.OnceFunc(stalled.Unlock)
	defer resume()
	message := make([]byte, 1<<20)
	accepted := int64(0)
	for a.send("b", "r3-1", message) {
		accepted += int64(len(message))
		if accepted > 2*maxLaneBytes {
			t.Fatalf("the queue of a stalled peer has taken %d bytes", accepted)
		}
	}
	if !a.send("b", controlShard, []byte("heartbeat")) {
		t.Fatal("one shard's backlog has displaced another's message")
	}
	healthy.awaitPing(t, a, "c.d")
	resume()

	must.WaitFor(t, testTimeout, "the backlog", func() bool { return stalled.bytes.Load() == accepted })
	if before := stalled.bytesAtHeartbeat.Load(); before == 0 || before > accepted/2 {
		t.Errorf("the heartbeat has arrived after %d of %d bytes", before, accepted)
	}
}

func TestTransportRedials(t *testing.T) {
	c := newCluster(t, "a", "b")
	var r receiver
	a := c.startTransport("a", r.receive)
	c.startTransport("b", r.receive)
	r.awaitPing(t, a, "b")
	for _, b := range c.brokers {
		for _, conn := range must.Get(b.server.Connz(&server.ConnzOptions{}))(t).Conns {
			must.NoError(t, b.server.DisconnectClientByID(conn.Cid))
		}
	}
	must.WaitFor(t, testTimeout, "a large message", func() bool {
		a.send("b", "r3-1", make([]byte, maxFragmentBytes+1))
		return r.bytes.Load() > 0
	})
}

// FuzzReassembly drops some fragments, and checks that only whole messages arrive. It then adds a fragment with any header.
func FuzzReassembly(f *testing.F) {
	f.Add(uint16(0), []byte{})
	f.Add(uint16(0b000_001_110), fmt.Appendf(nil, fragmentHeader, 1, 0, uint64(1<<63)))
	f.Add(uint16(0b010_000_100), fmt.Appendf(nil, fragmentHeader, 1, uint64(1<<64-1), 5))
	f.Fuzz(func(t *testing.T, dropped uint16, header []byte) {
		var r reassembly
		for _, message := range [][]byte{[]byte("aabbcc"), []byte("ddeeff"), []byte("gghhi")} {
			q := sendQueue{messages: [][]byte{message}}
			isWhole := dropped&0b111 == 0
			var got []byte
			for ; len(q.messages) > 0; dropped >>= 1 {
				if header, body := q.nextFragment(2); dropped&1 == 0 {
					got, _ = r.add(header, body)
				}
			}
			if (isWhole && !bytes.Equal(got, message)) || (!isWhole && got != nil) {
				t.Fatalf("sent %q, with all fragments: %v, and received %q", message, isWhole, got)
			}
		}
		r.add(header, []byte("xx"))
	})
}
