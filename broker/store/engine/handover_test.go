package engine

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/geo"
	"geomq/internal/testkit/must"
)

// producer pipelines numbered messages without retries. It expects each to be stored, or to get "no responders".
type producer struct {
	t       *testing.T
	stopped chan struct{}
	running sync.WaitGroup

	mu sync.Mutex
	// replies has the reply to each message so far, or nil.
	replies []*nats.Msg
	stored  int
}

func (c *cluster) startProducer(b *broker, id geo.CommitLog) *producer {
	p := &producer{t: c.t, stopped: make(chan struct{})}
	conn := c.connect(b)
	inbox := conn.NewInbox() + "."
	must.Get(conn.Subscribe(inbox+"*", func(m *nats.Msg) {
		number, _ := strconv.Atoi(strings.TrimPrefix(m.Subject, inbox))
		p.mu.Lock()
		defer p.mu.Unlock()
		p.replies[number] = m
		if len(m.Data) > 0 {
			p.stored++
		}
	}))(c.t)
	p.running.Go(func() {
		ticker := time.NewTicker(time.Millisecond)
		defer ticker.Stop()
		for number := 0; ; number++ {
			select {
			case <-ticker.C:
			case <-p.stopped:
				return
			case <-c.ctx.Done():
				return
			}
			p.mu.Lock()
			p.replies = append(p.replies, nil)
			p.mu.Unlock()
			_ = conn.PublishRequest(subjectOf(id), inbox+strconv.Itoa(number), numbered(number, number)[0]) // stop misses the reply
		}
	})
	p.awaitProgress()
	return p
}

func (p *producer) count() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.stored
}

func (p *producer) awaitProgress() {
	p.t.Helper()
	before := p.count()
	must.WaitFor(p.t, testTimeout, "acknowledgements", func() bool { return p.count() > before+10 })
}

// stop waits for all replies, checks that the offsets ascend without a gap, and returns the acknowledged bodies.
func (p *producer) stop() (bodies [][]byte) {
	t := p.t
	t.Helper()
	close(p.stopped)
	p.running.Wait()
	must.Eventually(t, testTimeout, func() error {
		p.mu.Lock()
		defer p.mu.Unlock()
		for number, m := range p.replies {
			if m == nil {
				return fmt.Errorf("message %d of %d has no reply", number, len(p.replies))
			}
		}
		return nil
	})
	for number, m := range p.replies {
		if m.Header.Get("Status") == "503" {
			continue
		}
		var ack struct {
			Offset int `json:"seq"`
		}
		if json.Unmarshal(m.Data, &ack) != nil || ack.Offset != len(bodies)+1 {
			t.Fatalf("message %d has the reply %s, want offset %d", number, m.Data, len(bodies)+1)
		}
		bodies = append(bodies, numbered(number, number)...)
	}
	return bodies
}

func TestHandoverAnswersEveryPublishInOrder(t *testing.T) {
	c := startCluster(t, "a", "b", "c")
	name := c.create(orders, Placement{Copies: 3}).Shard
	c.awaitMembers(name, "a", "b", "c")
	p := c.startProducer(c.brokers["c"], orders)
	for range 3 {
		for _, successor := range []string{"b", "a", "c", "a"} {
			must.NoError(t, c.brokers["b"].Transfer(c.ctx, name, successor))
			p.awaitProgress()
			if leader := c.state(orders).Leader; leader != successor {
				t.Fatalf("%s leads after a handover to %s", leader, successor)
			}
		}
	}

	a := c.brokers["a"]
	must.NoError(t, a.Close())
	if leader := c.brokers["b"].status(name).Leader + c.brokers["c"].status(name).Leader; !strings.ContainsAny(leader, "bc") {
		t.Errorf("the shard has no new leader when Close returns")
	}
	p.awaitProgress()
	c.awaitCopies(c.others("a"), orders, p.stop())
}
