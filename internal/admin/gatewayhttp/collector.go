package gatewayhttp

import (
	"github.com/prometheus/client_golang/prometheus"

	"geomq/geo/gateway"
)

// Source returns a gateway's current status. Gateway.Status is a Source.
type Source func() gateway.Status

var byBackend = []string{"backend", "region"}

func desc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("geomq_gateway_"+name, help, labels, nil)
}

var (
	servesDesc      = desc("serves", "1 if any backend accepts clients.")
	limitDesc       = desc("max_connections", "Maximum number of open connections.")
	openDesc        = desc("connections", "Open client connections.", byBackend...)
	openedDesc      = desc("opened_total", "Client connections that reached a backend.", byBackend...)
	closedDesc      = desc("closed_total", "Closed connections, by cause; backend is empty if they reached none.", append(byBackend, "cause")...)
	failuresDesc    = desc("dial_failures_total", "Failed attempts to connect a client to a backend.", byBackend...)
	bytesDesc       = desc("bytes_total", "Bytes proxied, by direction from the client's point of view.", append(byBackend, "direction")...)
	tripDesc        = desc("probe_round_trip_seconds", "Smoothed round-trip time of probes.", byBackend...)
	stateDesc       = desc("backend_state", "1 for the backend's current state.", append(byBackend, "state")...)
	transitionsDesc = desc("backend_transitions_total", "Transitions of the backend into the state.", append(byBackend, "state")...)
)

// Collector exports a gateway's metrics.
type Collector struct{ Source Source }

// Describe implements prometheus.Collector.
func (Collector) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{
		servesDesc, limitDesc, openDesc, openedDesc, closedDesc, failuresDesc, bytesDesc, tripDesc, stateDesc, transitionsDesc,
	} {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (c Collector) Collect(out chan<- prometheus.Metric) {
	st := c.Source()
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	count := func(d *prometheus.Desc, v float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, v, labels...)
	}
	gauge(servesDesc, boolToFloat(st.Serves))
	gauge(limitDesc, float64(st.MaxConnections))
	for cause, n := range st.Closed {
		count(closedDesc, float64(n), "", "", string(cause))
	}
	for _, b := range st.Backends {
		labels := []string{b.Name, string(b.Region)}
		with := func(last string) []string { return append(labels[:2:2], last) }
		gauge(openDesc, float64(b.Connections), labels...)
		count(openedDesc, float64(b.Opened), labels...)
		count(failuresDesc, float64(b.DialFailures), labels...)
		count(bytesDesc, float64(b.Received), with("sent")...)
		count(bytesDesc, float64(b.Sent), with("received")...)
		gauge(tripDesc, b.RoundTrip/1000, labels...)
		for cause, n := range b.Closed {
			count(closedDesc, float64(n), with(string(cause))...)
		}
		for _, s := range gateway.States() {
			gauge(stateDesc, boolToFloat(s == b.State), with(string(s))...)
			count(transitionsDesc, float64(b.Became[s]), with(string(s))...)
		}
	}
}

func boolToFloat(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// Collectors returns the collectors for a node's embedded gateway, or nil if g is nil.
func Collectors(g *gateway.Gateway) []prometheus.Collector {
	if g == nil {
		return nil
	}
	return []prometheus.Collector{Collector{g.Status}}
}
