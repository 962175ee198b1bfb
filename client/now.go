package client

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
)

// nowTimeout bounds the wait for a broker that asks the origins for their ends.
const nowTimeout = 3 * time.Second

// now returns the moment after everything that has been published to the sources, which must not be empty. Only the
// broker can ask the origins for their ends. If it does not answer, their timestamps decide.
func now(ctx context.Context, nc *nats.Conn, sources []source) geo.Moment {
	m := geo.MomentAt(sources[0].listed.Add(-geo.ClockTolerance))
	logs := map[geo.LogName]bool{}
	for _, one := range sources {
		floor := geo.Floor{Offset: one.last}
		if one.replica {
			floor.Since = m.Since
		}
		m.Floors[one.stream] = floor
		if one.log != "" {
			logs[one.log] = true
		}
	}
	ctx, cancel := context.WithTimeout(ctx, nowTimeout)
	defer cancel()
	for _, log := range slices.Sorted(maps.Keys(logs)) {
		for stream, floor := range askNow(ctx, nc, log).Floors {
			local, listed := m.Floors[stream]
			if floor.Exact() && (!listed || !local.Exact()) {
				m.Floors[stream] = floor
			}
		}
	}
	return m
}

// askNow returns the broker's Moment for a log, or the zero value.
func askNow(ctx context.Context, nc *nats.Conn, log geo.LogName) geo.Moment {
	request, _ := json.Marshal(geo.MomentRequest{Now: true}) // plain data
	reply, err := nc.RequestWithContext(ctx, jetstream.DefaultAPIPrefix+"STREAM.INFO."+string(log), request)
	var response geo.MomentResponse
	if err != nil || json.Unmarshal(reply.Data, &response) != nil || response.Now == nil {
		return geo.Moment{}
	}
	return *response.Now
}
