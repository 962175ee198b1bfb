package apiserver

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"geomq/geo"
)

// PublishLatency is the histogram of the time that a broker takes to reply to publishes. Add it to Config.Collectors.
type PublishLatency struct {
	prometheus.Collector
	histograms *prometheus.HistogramVec
}

// NewPublishLatency returns a PublishLatency without samples.
func NewPublishLatency() PublishLatency {
	histograms := prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name:    "geomq_publish_latency_seconds",
		Help:    "Time from a message's arrival at its log until the broker replies, for up to 100 messages per second and queue.",
		Buckets: []float64{.0001, .00025, .0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 10},
	}, []string{"log", "region"})
	return PublishLatency{histograms, histograms}
}

// Observer returns a function that adds a sample for a log of this region.
func (p PublishLatency) Observer(id geo.CommitLog) func(time.Duration) {
	histogram := p.histograms.WithLabelValues(string(id.Log), string(id.Origin))
	return func(d time.Duration) { histogram.Observe(d.Seconds()) }
}

// Forget removes the histogram of a log that no longer exists.
func (p PublishLatency) Forget(id geo.CommitLog) {
	p.histograms.DeleteLabelValues(string(id.Log), string(id.Origin))
}
