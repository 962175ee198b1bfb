package apiserver

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"geomq/internal/sys/membudget"
)

// MemoryCollectors returns the metrics of a budget, which may be nil.
func MemoryCollectors(b *membudget.Budget) []prometheus.Collector {
	if b == nil {
		return nil
	}
	gauge := func(name, help string, value func() float64) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, value)
	}
	counter := func(name, help string, value func() float64) prometheus.Collector {
		return prometheus.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: help}, value)
	}
	return []prometheus.Collector{
		gauge("geomq_memory_budget_bytes", "The node's memory budget.", func() float64 { return float64(b.Bytes()) }),
		gauge("geomq_memory_waiting_clients", "Connections and RocketMQ groups whose deliveries wait for memory.",
			func() float64 { return float64(b.Deliveries.Waiting() + b.ReadAhead.Waiting()) }),
		counter("geomq_memory_backpressure_seconds_total", "Time for which producers were slowed to stay within the memory budget.",
			func() float64 { return time.Duration(b.Events.Slowed.Load()).Seconds() }),
		counter("geomq_memory_disconnects_total", "Clients that were disconnected to stay within the memory budget.",
			func() float64 { return float64(b.Events.Disconnects.Load()) }),
	}
}
