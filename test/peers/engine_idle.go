package main

import (
	"context"
	"fmt"
	"time"

	"geomq/geo"
	"geomq/internal/tool/lab"
)

// measureIdleEngine measures three brokers of this checkout that each hold all parts.
func measureIdleEngine(ctx context.Context, s *session) error {
	engine, err := buildEngineBroker(ctx, s)
	if err != nil {
		return err
	}
	return inOwnDeployments(ctx, s, []binary{engine}, func(ctx context.Context, owner *session, b binary, round int) error {
		began := time.Now()
		topology := lab.Topology{Regions: []geo.Region{originRegion}, Brokers: clusterSize}
		d, err := owner.launch(ctx, b, lab.Options{Topology: topology}, s.withLogs)
		if err != nil {
			return err
		}
		client, err := owner.connect(ctx, d.nodes[0].NATS)
		if err != nil {
			return err
		}
		load := logLoad{newGroupLoad(s, streamServer{d.system, client, d.nodes}, round, s.logs, 0), d.nodes}
		load.record(row{label: fmt.Sprintf("First start with %d parts, s", s.logs*s.queues), decimals: 1}, time.Since(began).Seconds())
		if err := load.fillAt(ctx, client, s.logs, s.queues); err != nil {
			return err
		}
		if err := load.recordIdleCPU(ctx); err != nil {
			return err
		}
		var largest int64
		for _, process := range d.processes {
			largest = max(largest, anonymousMemoryOf(process))
		}
		load.record(row{label: "Idle, memory of the largest broker, MiB"}, float64(largest)/(1<<20))
		return nil
	})
}
