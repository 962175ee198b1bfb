package status

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/geo"
	"geomq/geo/serving"
	"geomq/geo/states"
	"geomq/internal/node/service/logs"
)

// fault returns why none of the node's logs can work, or nil. It does not wait for the broker.
func (c *Collector) fault() error {
	if why := cmp.Or(c.Stall.Reason(), c.Gate.For(logs.GateDuplicate)); why != "" {
		return errors.New(why)
	}
	return nil
}

// withdrawn returns an error if the node takes no clients, whatever the state of its logs.
func (c *Collector) withdrawn() error {
	if c.Gossip.Members == nil {
		return errors.New("gossip has not been started yet")
	}
	if !c.Balancer.Drained().IsZero() {
		return errors.New("it is drained: stop its node, or return it to service with geomq broker drain --undo")
	}
	return nil
}

// closed yields an error for each own queue that is not open, if it counts.
func (c *Collector) closed(counts func(serving.Queue) bool) iter.Seq[error] {
	return func(yield func(error) bool) {
		if err := c.fault(); err != nil { // first, because the checks below may wait for the broker
			yield(err)
			return
		}
		if err := c.Broker.Behind(); err != nil && !yield(err) {
			return
		}
		elected := c.Role.HasStandbys() && c.Role.CheckLeader() == nil
		for _, l := range c.Workers.StatusLogs() {
			var err error
			switch {
			case l.IsOrigin():
				if q := c.facts.queue(l); counts(q) {
					err = errors.New(q.Closed)
				}
			case elected && l.IsOwn():
				err = fmt.Errorf("%s is not open: %s is master, but still holds it as a slave's copy", l.ID, c.Config.Node)
			}
			if err != nil && !yield(err) {
				return
			}
		}
		for _, err := range c.Placement.Stalls(c.Workers.Logs()) {
			if !yield(err) {
				return
			}
		}
	}
}

// Unready returns an error if any of the node's own logs is not open, except a new one that waits for another region.
func (c *Collector) Unready() error {
	const maxListed = 20
	var reasons []error
	for err := range c.closed(serving.Queue.BlocksReadiness) {
		if len(reasons) == maxListed {
			reasons = append(reasons, errors.New("further logs are not open: see geomq status"))
			break
		}
		reasons = append(reasons, err)
	}
	return errors.Join(reasons...)
}

// Open reports whether Unready returns nil. It is cheap.
func (c *Collector) Open() bool {
	for range c.closed(serving.Queue.BlocksReadiness) {
		return false
	}
	return true
}

// Ready implements apiserver.Backend.
func (c *Collector) Ready() error {
	if err := c.withdrawn(); err != nil {
		return err
	}
	if err := c.Unready(); err != nil {
		return err
	}
	return c.Role.Unready()
}

// Usable is like Ready, for callers that route each log separately. It ignores all logs that wait for another region.
func (c *Collector) Usable() error {
	if err := c.withdrawn(); err != nil {
		return err
	}
	for err := range c.closed(func(q serving.Queue) bool { return q.BlocksReadiness() && !q.Waiting }) {
		return err
	}
	return c.Role.Unready()
}

// Lease implements apiserver.Backend.
func (c *Collector) Lease() (left time.Duration, elected bool) { return c.Role.Lease() }

// ServeFailbackChecks reports to producers whether they may fail back, until ctx is cancelled.
func (c *Collector) ServeFailbackChecks(ctx context.Context) error {
	const maxConcurrent = 1000
	return logs.ServeRequests(ctx, c.Broker.Conn(), states.WellSubject, maxConcurrent, func(m *nats.Msg) {
		region, reply := geo.Region(strings.TrimPrefix(m.Subject, states.WellSubject)), states.Well
		table, _ := c.Decisions.Now()
		if s := table.Of(region); s.State != states.Up {
			reply = "the region is " + string(s.State)
		} else if region == c.Config.Region && c.Ready() != nil {
			reply = "the node is not ready" // the reason is only for admin API users
		}
		_ = m.Respond([]byte(reply)) // without a reply the producer does not fail back
	}, func(*nats.Msg) {})
}
