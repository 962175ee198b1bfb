package apiserver

import (
	"github.com/prometheus/client_golang/prometheus"

	"geomq/geo"
	"geomq/internal/admin/api"
)

var pathLabels = []string{"from", "to"}

var pathMetrics = []metric[api.Path]{
	pathGauge("geomq_path_round_trip_seconds", "Round trip from another region, including queues; absent if its kernel does not report it.",
		func(p *api.Path) (float64, bool) { return p.RTTSeconds, p.Congestion != "" }),
	pathGauge("geomq_path_min_round_trip_seconds", "Round trip from another region, without queues.",
		func(p *api.Path) (float64, bool) { return p.MinRTTSeconds, p.Congestion != "" }),
	pathGauge("geomq_path_retransmitted_ratio", "Fraction of another region's recent packets that were retransmissions.",
		func(p *api.Path) (float64, bool) { return p.Retransmitted, p.Congestion != "" }),
	pathGauge("geomq_path_black_hole_mtu_bytes", "Largest packet that arrives; absent unless larger ones are dropped silently.",
		func(p *api.Path) (float64, bool) { return float64(p.MTU), p.MTU > 0 }),
}

func pathGauge(name, help string, value func(*api.Path) (float64, bool)) metric[api.Path] {
	return metric[api.Path]{prometheus.NewDesc(name, help, pathLabels, nil), prometheus.GaugeValue, value}
}

var pathInfoDesc = prometheus.NewDesc("geomq_path_info", "Always 1; the labels name the path's condition and its congestion control.",
	append([]string{"condition", "congestion"}, pathLabels...), nil)

// collectPaths sends each path once, although many links share it.
func collectPaths(out chan<- prometheus.Metric, local *api.Status) {
	paths := map[geo.Region]*api.Path{}
	for i := range local.Links {
		l := &local.Links[i]
		if direct := api.DirectPath(l); direct != nil {
			paths[direct.From] = direct
		}
		if l.Path != nil && paths[l.From] == nil {
			paths[l.From] = l.Path
		}
	}
	for from, p := range paths {
		send(out, pathMetrics, p, string(from), string(local.Region))
		out <- prometheus.MustNewConstMetric(pathInfoDesc, prometheus.GaugeValue, 1,
			p.Condition, p.Congestion, string(from), string(local.Region))
	}
}
