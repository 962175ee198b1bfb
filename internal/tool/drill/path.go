package drill

import (
	"context"
	"fmt"
	"sync"
	"time"

	"geomq/internal/sys"
)

// Clients, as in Path.Client.
const (
	ClientGo            = "geomq client"
	ClientProducer      = "nats.go producer"
	ClientConsumer      = "nats.go consumer"
	ClientRocketMQ      = "RocketMQ producer"
	ClientRocketMQKeyed = "RocketMQ keyed producer"
)

// Path is the result of one way in which applications reach a log.
type Path struct {
	Client string `json:"client"`
	// Gateway is the address of the gateway, or empty if the client connects to the nodes.
	Gateway string `json:"gateway,omitempty"`
	// Target is the log, or the RocketMQ topic.
	Target string `json:"target"`
	// RTOSeconds is the longest time from sending a probe until it succeeded, including retries.
	RTOSeconds float64 `json:"rto_seconds"`
	// Errors counts the attempts that returned an error to the application.
	Errors int `json:"errors"`
	// Problem is why the path has failed the drill, or empty.
	Problem string `json:"problem,omitempty"`
}

// String describes the path.
func (p Path) String() string {
	if p.Gateway == "" {
		return fmt.Sprintf("the %s of %s", p.Client, p.Target)
	}
	return fmt.Sprintf("the %s of %s at the gateway %s", p.Client, p.Target, p.Gateway)
}

// prober sends the probes of one path, one at a time.
type prober struct {
	// attempt sends the probe with this message ID once. It is retried with the same ID until it succeeds.
	attempt func(ctx context.Context, id string) error
	// skip is the value of Options.Skip that leaves this path out.
	skip string

	mu        sync.Mutex // guards the fields below
	path      Path
	pending   time.Time // start of the first attempt of the current probe, or zero between probes
	succeeded time.Time // start of the latest attempt that succeeded
	lastErr   error     // of the current probe
}

// run sends probes until stop is cancelled. An attempt that is in progress then continues until ctx is cancelled.
func (p *prober) run(ctx, stop context.Context, prefix string, interval time.Duration) {
	for n := 1; ; {
		began := p.begin()
		err := p.attempt(ctx, fmt.Sprintf("%s-%d", prefix, n))
		p.end(began, err)
		if err == nil {
			n++
		}
		if !sys.Sleep(stop, interval) {
			return
		}
	}
}

func (p *prober) begin() time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if p.pending.IsZero() {
		p.pending = now
	}
	return now
}

func (p *prober) end(began time.Time, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lastErr = err
	p.path.RTOSeconds = max(p.path.RTOSeconds, time.Since(p.pending).Seconds())
	if err != nil {
		p.path.Errors++
		return
	}
	p.succeeded = began
	p.pending = time.Time{}
}

// check returns nil if the latest completed attempt has succeeded, and began at or after since. An earlier success is
// not enough: a gateway may have moved the client to a region that lacks the log since then.
func (p *prober) check(since time.Time) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.lastErr != nil:
		return p.lastErr
	case p.succeeded.Before(since):
		return errNoReply
	}
	return nil
}

// reset discards the measurements so far.
func (p *prober) reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.path.RTOSeconds = 0
	p.path.Errors = 0
}

// fail records why the path has failed, unless it has failed before.
func (p *prober) fail(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.path.Problem == "" {
		p.path.Problem = fmt.Sprintf(format, args...)
	}
}

// result returns the measurements, and reports whether a probe is still waiting for its success.
func (p *prober) result() (path Path, pending bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.path, !p.pending.IsZero()
}
