package status

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/service/logs"
)

// closed yields an error for each own log that is not open.
func (c *Collector) closed() iter.Seq[error] {
	return func(yield func(error) bool) {
		if why := c.Stall.Reason(); why != "" { // first, because the checks below may wait for the broker
			yield(errors.New(why))
			return
		}
		if why := c.Gate.For(logs.GateDuplicate); why != "" {
			yield(errors.New(why))
			return
		}
		elected := c.Role.HasStandbys() && c.Role.CheckLeader() == nil
		for _, l := range c.Workers.StatusLogs() {
			if elected && l.IsOwn() && !l.IsOrigin() && !yield(fmt.Errorf("%s is not open: %s is master, but still holds it as a slave's copy", l.ID, c.Config.Node)) {
				return
			}
			if l.IsOrigin() && !l.Opened() && !l.Queue.BrokerDown() && !l.Worker.AddedAtRuntime() && !yield(fmt.Errorf("%s is not open: %s", l.ID, cmp.Or(l.Worker.Problem(), "its recovery is starting"))) {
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

// Unready returns an error if any of the node's own logs is not open.
func (c *Collector) Unready() error { return errors.Join(slices.Collect(c.closed())...) }

// Open reports whether all own logs are open. It is cheap.
func (c *Collector) Open() bool {
	for range c.closed() {
		return false
	}
	return true
}

// Ready implements admin.Backend.
func (c *Collector) Ready() error {
	if c.Gossip.Members == nil {
		return errors.New("gossip has not been started yet")
	}
	if !c.Balancer.Drained().IsZero() {
		return errors.New("it is drained: stop its node, or return it to service with geomq broker drain --undo")
	}
	if err := c.Unready(); err != nil {
		return err
	}
	return c.Role.Unready()
}

// Lease implements admin.Backend.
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
