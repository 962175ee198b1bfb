//go:build slow

package chaos

import (
	"context"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/testkit"
)

// A master is paused until another one is elected. By then its lease has expired and the gateways have closed their
// connections to it, so no client receives an acknowledgement for the messages in its sockets.
func TestSlowGatewaysDisconnectPausedMaster(t *testing.T) {
	p := startPair(t, true)
	p.gateways["alone"] = "nats://" + gatewayOf(t, "us-east", p.nodes[pairNodes[0]], p.nodes[pairNodes[1]])
	for _, gate := range []string{"alone", "the slave's"} {
		master, slave := p.master()
		if gate != "alone" {
			gate = slave
		}
		p.connectVia(gate)
		p.resumes()
		testkit.Await(t, time.Minute, func(ctx context.Context) error { return p.caughtUp(ctx, master, slave) })
		client := p.js.Conn()
		before := client.Stats().Reconnects
		p.nodes[master].process.Pause()
		late := p.send(p.js, 1000)
		testkit.Await(t, time.Minute, func(ctx context.Context) error { return p.ready(ctx, slave) })
		if client.IsConnected() && client.Stats().Reconnects == before {
			t.Errorf("gateway %s keeps clients on a paused master while %s is master", gate, slave)
		}
		p.nodes[master].process.Resume()
		answered, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		acked := 0
		for _, f := range late {
			select {
			case ack := <-f.Ok():
				p.Acked(f.Msg().Header.Get(nats.MsgIdHdr), ack.Sequence)
				acked++
			case <-f.Err():
			case <-answered.Done():
			}
		}
		cancel()
		p.publishFor(2 * time.Second)
		if lost := p.checkConverged(); lost > 0 || acked > 0 {
			t.Errorf("I8: by way of gateway %s, %d were acknowledged by a master that had been replaced, and %d are in its ledger", gate, acked, lost)
		}
	}
}

// caughtUp returns an error until the slave has caught up with the master.
func (p *pair) caughtUp(ctx context.Context, master, slave string) error {
	last, err := p.end(ctx, master)
	if err != nil {
		return err
	}
	have, err := p.end(ctx, slave)
	if err == nil && have < last {
		err = fmt.Errorf("%s ends at %d of %d", slave, have, last)
	}
	return err
}

// send publishes n messages asynchronously.
func (p *pair) send(js jetstream.JetStream, n int) (futures []jetstream.PubAckFuture) {
	p.t.Helper()
	for range n {
		p.sent++
		key := strconv.Itoa(p.sent)
		p.Sent(key)
		f, err := js.PublishMsgAsync(p.message(key), jetstream.WithRetryAttempts(0))
		if err != nil {
			p.t.Fatal(err)
		}
		futures = append(futures, f)
	}
	return futures
}
