package mirror

import (
	"context"
	"fmt"
	"log/slog"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"geomq/geo"
)

// manyLinks simulates a node with many logs. All its links pull the world's log, each into its own replica.
type manyLinks struct {
	*regions
	links []*Link
	dials atomic.Int64
	lines atomic.Int64 // warnings logged

	mu    sync.Mutex
	takes time.Duration // time that the holder's single CPU needs per hello
	busy  time.Time     // when that CPU is free again
}

const linkCount = 300

// withManyLinks runs setup and then starts the links.
func withManyLinks(t *testing.T, relays []geo.Region, setup, test func(*manyLinks)) {
	// In fake time, two processors synchronise at each tick, which takes ten times as long on a busy machine.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	withRelays(t, relays, func(r *regions) { r.origin.change(func() { r.origin.last, r.origin.entries = 0, nil }) }, func(r *regions) {
		c := &manyLinks{regions: r}
		r.stopLink()
		setup(c)
		ctx, stop := context.WithCancel(r.ctx)
		var running sync.WaitGroup
		cfg := r.cfg
		cfg.Dialer, cfg.Admission, cfg.Logger = c, new(Admission), slog.New(slog.NewTextHandler(c, &slog.HandlerOptions{Level: slog.LevelWarn}))
		for range linkCount {
			cfg.Replicas = &memCluster{}
			link := NewLink(cfg)
			c.links = append(c.links, link)
			running.Go(func() { link.Run(ctx) })
		}
		test(c)
		stop()
		running.Wait()
		time.Sleep(minAttemptDuration + time.Millisecond)
		cfg.Admission.mu.Lock()
		defer cfg.Admission.mu.Unlock()
		for to, l := range cfg.Admission.queues {
			t.Errorf("no link is running, but %d attempts are active and %d wait for %+v", l.active, l.waiting.Len(), to)
		}
	})
}

func (m *manyLinks) Write(line []byte) (int, error) {
	m.lines.Add(1)
	return len(line), nil
}

// Dial makes the holder process a hello even if its sink has timed out.
func (m *manyLinks) Dial(ctx context.Context, to geo.Region, hello []byte) (Conn, error) {
	m.dials.Add(1)
	m.mu.Lock()
	m.busy = time.Now().Add(max(time.Until(m.busy), 0) + m.takes)
	served := time.After(time.Until(m.busy))
	m.mu.Unlock()
	select {
	case <-served:
		return m.regions.Dial(ctx, to, hello)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (m *manyLinks) asked(holder geo.Region) int {
	m.regions.mu.Lock()
	defer m.regions.mu.Unlock()
	return m.queries[holder]
}

// stream waits until all links stream from a holder.
func (m *manyLinks) stream(limit time.Duration, from geo.Region) {
	m.t.Helper()
	m.within(limit, func() string {
		time.Sleep(50 * time.Millisecond)
		n := 0
		for _, link := range m.links {
			if s := link.Status(); s.State == StateStreaming && s.From == from {
				n++
			}
		}
		if n < len(m.links) {
			return fmt.Sprintf("%d of %d links stream from %s, with %d dials", n, len(m.links), from, m.dials.Load())
		}
		return ""
	})
}

func TestAdmissionDoesNotOverloadSlowHolder(t *testing.T) {
	const takes = 20 * time.Millisecond
	withManyLinks(t, nil, func(c *manyLinks) { c.takes = takes }, func(c *manyLinks) {
		c.stream(linkCount*takes*11/10, "us-east")
		if dials := c.dials.Load(); dials != linkCount {
			t.Errorf("%d dials for %d links", dials, linkCount)
		}
	})
}

func TestAdmissionBacksOffWhenHolderSlowsDown(t *testing.T) {
	const takes = 40 * time.Millisecond
	withManyLinks(t, nil, func(c *manyLinks) { c.takes = time.Millisecond }, func(c *manyLinks) {
		time.Sleep(30 * time.Millisecond)
		c.mu.Lock()
		c.takes = takes
		c.mu.Unlock()
		c.stream(linkCount*takes*5/4, "us-east")
	})
}

func TestAdmissionFillsHighLatencyPath(t *testing.T) {
	const trip = 600 * time.Millisecond // minAdmitted alone would need 38 round trips
	withManyLinks(t, nil, func(c *manyLinks) { c.net.set(func() { c.net.delay = trip / 2 }) }, func(c *manyLinks) {
		c.stream(7*trip, "us-east")
	})
}

func TestAdmissionLimitsDialsWhileHolderIsDown(t *testing.T) {
	withManyLinks(t, nil, func(c *manyLinks) { c.kill("us-east") }, func(c *manyLinks) {
		time.Sleep(10 * time.Second)
		if dials := c.dials.Load(); dials > 900 {
			t.Errorf("%d dials in 10 s", dials)
		}
		waiting := 0
		for _, link := range c.links {
			if s := link.Status(); s.State == StateWaiting && s.Cause == CauseLost {
				waiting++
			}
		}
		if waiting < linkCount-minAdmitted {
			t.Errorf("only %d links report waiting for a lost holder", waiting)
		}
		c.revive("us-east")
		c.stream(time.Second, "us-east")
	})
}

func TestRetriesKeepTheTimeOfTheFirstFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		link := &Link{status: LinkStatus{State: StateConnecting, Since: time.Now()}}
		for i, step := range []struct {
			state State
			cause Cause
			age   time.Duration
		}{
			{StateWaiting, CauseLost, 0},
			{StateConnecting, "", time.Second},
			{StateWaiting, CauseLost, 2 * time.Second},
			{StateStreaming, "", 0},
			{StateWaiting, CauseLost, 0},
			{StateHalted, CauseDenied, 0},
		} {
			time.Sleep(time.Second)
			link.setState(step.state, step.cause, "")
			if age := time.Since(link.status.Since); link.status.State != step.state || age != step.age {
				t.Errorf("step %d: %s for %s, want %s for %s", i, link.status.State, age, step.state, step.age)
			}
		}
	})
}

func TestLinksWarnOncePerPartition(t *testing.T) {
	withManyLinks(t, nil, func(c *manyLinks) { c.hole(true) }, func(c *manyLinks) {
		time.Sleep(5 * time.Minute)
		if lines := c.lines.Load(); lines != linkCount {
			t.Errorf("%d links have warned %d times", linkCount, lines)
		}
	})
}

func TestManyLinksFailOverToRelayAndBack(t *testing.T) {
	withManyLinks(t, []geo.Region{"ap-south"}, func(*manyLinks) {}, func(c *manyLinks) {
		c.stream(time.Second, "us-east")
		c.hole(true)
		c.stream(5*time.Second, "ap-south")
		before := c.asked("us-east")
		time.Sleep(10 * time.Second)
		if queries := c.asked("us-east") - before; queries > linkCount {
			t.Errorf("%d queries in 10 s to an unresponsive origin", queries)
		}
		c.hole(false)
		c.stream(5*time.Second, "us-east")
	})
}
