//go:build slow

package chaos

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/testkit"
	"geomq/internal/tool/lab"
)

// publishers are concurrent clients of both nodes of a pair, connected directly and through the gateways.
type publishers struct {
	*pair
	sent atomic.Int64
	stop func()

	mu sync.Mutex
	// ackedBy maps each offset to the node that acknowledged it.
	ackedBy map[uint64]string
	// writers lists the nodes in the order in which they acknowledged messages.
	writers []string
}

// startPublishers starts clients that publish until stop is called.
func (p *pair) startPublishers() *publishers {
	p.t.Helper()
	p.order = nil
	c := &publishers{pair: p, ackedBy: map[uint64]string{}}
	ctx, cancel := context.WithCancel(p.t.Context())
	var clients sync.WaitGroup
	for _, name := range pairNodes[:2] {
		for _, url := range []string{p.nodes[name].NATS, p.gateways[name]} {
			js := connect(p.t, Region{NATS: url})
			clients.Go(func() {
				for ctx.Err() == nil {
					c.publish(js)
				}
			})
		}
	}
	c.stop = func() { cancel(); clients.Wait() }
	p.t.Cleanup(c.stop)
	return c
}

// publish sends one message without retrying.
func (c *publishers) publish(js jetstream.JetStream) {
	key := strconv.FormatInt(c.sent.Add(1), 10)
	c.Sent(key)
	node := js.Conn().ConnectedServerName()
	trying, cancel := context.WithTimeout(c.t.Context(), 500*time.Millisecond)
	defer cancel()
	ack, err := js.PublishMsg(trying, c.message(key), jetstream.WithRetryAttempts(0))
	if err != nil {
		after(c.t, 5*time.Millisecond)
		return
	}
	c.Acked(key, ack.Sequence)
	if js.Conn().ConnectedServerName() != node {
		return // either node may have stored it
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if before := c.ackedBy[ack.Sequence]; before != "" {
		c.t.Errorf("I4: offset %d was acknowledged by %s, and by %s for another message", ack.Sequence, before, node)
	}
	c.ackedBy[ack.Sequence] = node
	if n := len(c.writers); n == 0 || c.writers[n-1] != node {
		c.writers = append(c.writers, node)
	}
}

// count returns the number of messages that a node acknowledged.
func (c *publishers) count(node string) (n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, by := range c.ackedBy {
		if by == node {
			n++
		}
	}
	return n
}

// awaitProgress waits until a node acknowledges more messages.
func (c *publishers) awaitProgress(node string) {
	c.t.Helper()
	before := c.count(node)
	testkit.Await(c.t, 30*time.Second, func(context.Context) error {
		if c.count(node) < before+100 {
			return fmt.Errorf("%s has acknowledged nothing more than %d messages\n%s", node, before, c.recentOutput())
		}
		return nil
	})
}

// checkOneWriterPerEpoch checks that each epoch has one writer (I7) and that epochs do not overlap.
func (c *publishers) checkOneWriterPerEpoch() {
	c.t.Helper()
	held, err := c.ReadCopy(c.t.Context(), c.nodes[pairNodes[0]].Region, stream("us-east"))
	if err != nil {
		c.t.Fatal(err)
	}
	writers := map[uint64]string{}
	for offset, node := range c.ackedBy {
		epoch := held.Epochs.At(geo.Offset(offset))
		if epoch == 0 {
			continue // past the end of a replaced master, so it is in the ledger
		}
		if other := writers[epoch]; other != "" && other != node {
			c.t.Fatalf("I7: %s and %s have both written epoch %d", other, node, epoch)
		}
		writers[epoch] = node
	}
	c.t.Logf("%d acknowledged; writers by epoch: %v", len(c.ackedBy), writers)
	if len(c.writers) > len(held.Epochs) {
		c.t.Errorf("I7: %d times another node acknowledged, in %d epochs: there were two masters at once", len(c.writers)-1, len(held.Epochs))
	}
}

// votesOnly makes eu-west a witness without data.
func votesOnly(c *configs.Config) {
	c.Regions, c.Witnesses = []geo.Region{"us-east"}, []geo.Region{"eu-west"}
	if c.Region == "eu-west" {
		c.Role, c.Logs = configs.RoleWitness, nil
	}
}

// partition separates the two nodes, and the master from the witness if isolateMaster is set.
func (p *pair) partition(master string, isolateMaster bool) {
	for _, path := range p.paths {
		path.Lose(lab.Upward, lab.Downward)
	}
	if isolateMaster {
		p.votePaths[master].Lose(lab.Upward, lab.Downward)
	}
}

func (p *pair) heal() {
	for _, name := range pairNodes[:2] {
		p.paths[name].Heal()
		p.votePaths[name].Heal()
	}
}

// checkElection requires one master if there is a witness. Otherwise it requires no master and a request for an
// operator. Two masters abort the test.
func (p *pair) checkElection(ctx context.Context, witness bool) error {
	a, b := p.ready(ctx, pairNodes[0]), p.ready(ctx, pairNodes[1])
	switch {
	case a == nil && b == nil:
		p.t.Fatal("both are master")
	case witness && a != nil && b != nil:
		return fmt.Errorf("no master: %w; %w", a, b)
	case witness:
	case a == nil || b == nil:
		return errors.New("a node is master without the other's vote")
	case !strings.Contains(a.Error()+b.Error(), "needs an operator"):
		return fmt.Errorf("no node asks for an operator: %w; %w", a, b)
	}
	return nil
}

// follows returns an error until the slave has started to replicate the log.
func follows(ctx context.Context, p *pair, slave string) error {
	end, err := p.end(ctx, slave)
	if err == nil && end == 0 {
		err = fmt.Errorf("%s has nothing yet", slave)
	}
	return err
}

// splits are the partitions between the nodes of a pair. Clients reach both nodes.
var splits = []struct {
	name                   string
	witness, isolateMaster bool
}{
	{"with a witness", true, false},
	{"without", false, false},
	{"the master loses the witness, too", true, true},
}

// The nodes of a pair are partitioned while clients publish to both. The master stays if it reaches the vote-only
// witness, and is replaced otherwise. Without a witness there is no master until the heal, and both nodes say why. No
// epoch has two writers (I7), and every acknowledged message is in the log or a ledger.
func TestSlowPairPartitionHasOneWriter(t *testing.T) {
	for _, split := range splits {
		t.Run(split.name, func(t *testing.T) {
			p := startPairWith(t, split.witness, votesOnly)
			master, slave := p.master()
			c := p.startPublishers()
			c.awaitProgress(master)
			testkit.Await(t, time.Minute, func(ctx context.Context) error { return follows(ctx, p, slave) })
			p.partition(master, split.isolateMaster)
			switch {
			case split.isolateMaster:
				c.awaitProgress(slave)
			case split.witness:
				c.awaitProgress(master)
			}
			check := func(ctx context.Context) error { return p.checkElection(ctx, split.witness) }
			testkit.Await(t, 30*time.Second, check)
			after(t, 200*time.Millisecond) // let in-flight messages finish
			before := c.AckCount()
			throughout(t, 6*time.Second, check)
			if more := c.AckCount() - before; !split.witness && more > 0 {
				t.Errorf("I7: %d messages were acknowledged without a master", more)
			}
			if split.witness {
				if now, _ := p.master(); (now == slave) != split.isolateMaster {
					t.Errorf("%s is master, and %s was", now, master)
				}
			}
			p.heal()
			now, _ := p.master()
			c.awaitProgress(now)
			c.stop()
			p.checkConvergedAt(pairNodes[:2], pairNodes[:2])
			c.checkOneWriterPerEpoch()
		})
	}
}
