package status

import (
	"context"
	"strings"

	"github.com/nats-io/nats.go"

	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/logs"
)

// ServeFailbackChecks reports to producers whether they may fail back, until ctx is cancelled.
func (c *Collector) ServeFailbackChecks(ctx context.Context) error {
	const maxConcurrent = 1000
	return logs.ServeRequests(ctx, c.Broker.Conn(), states.WellSubject, maxConcurrent, func(m *nats.Msg) {
		region, reply := geo.Region(strings.TrimPrefix(m.Subject, states.WellSubject)), states.Well
		table, _ := c.Decisions.Now()
		if s := table.Of(region); s.State != states.Up {
			reply = "the region is " + string(s.State)
		} else if region == c.Logs.Region && c.Ready() != nil {
			reply = "the node is not ready" // the reason is only for admin API users
		}
		_ = m.Respond([]byte(reply)) // without a reply the producer does not fail back
	}, func(*nats.Msg) {})
}
