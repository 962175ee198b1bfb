package apiserver

import (
	"github.com/prometheus/client_golang/prometheus"

	"geomq/internal/admin/api"
)

// confirmMetrics are served only by a log's leader. The state that other nodes know may be outdated, and would keep an
// alert firing, or suppress one.
var confirmMetrics = []metric[api.Log]{
	gauge("geomq_confirm_rpo_zero", "Whether every acknowledged message is in enough other regions (1) or not (0).",
		func(l *api.Log) float64 { return boolToFloat(l.Confirm.RPOZero) }),
	gauge("geomq_confirm_refusing", "Whether the log refuses publishes because too few regions confirm them (1) or not (0).",
		inConfirmState(api.ConfirmRefusing)),
	gauge("geomq_confirm_asynchronous", "Whether the log acknowledges messages without a confirmation (1) or not (0).",
		inConfirmState(api.ConfirmAsynchronous)),
	gauge("geomq_confirm_unconfirmed_offsets", "Offsets that may have been acknowledged although too few regions have them.",
		unconfirmedOffsets),
	gauge("geomq_confirm_waiting_acknowledgements", "Acknowledgements that wait for other regions.",
		func(l *api.Log) float64 { return float64(l.Confirm.Waiting) }),
	counter("geomq_confirm_timeouts_total", "Publishes that were stored, but not confirmed in time.",
		func(l *api.Log) uint64 { return l.Confirm.TimedOut }),
	counter("geomq_confirm_refused_total", "Publishes that were not stored, because too few regions confirmed or too many were waiting.",
		func(l *api.Log) uint64 { return l.Confirm.Refused }),
}

// inConfirmState is 0 for a log that is not open, such as one in a drained region, because it gets no publishes.
func inConfirmState(state api.ConfirmState) func(*api.Log) float64 {
	return func(l *api.Log) float64 { return boolToFloat(l.State == api.LogOpen && l.Confirm.State == state) }
}

func unconfirmedOffsets(l *api.Log) float64 {
	offsets := l.Confirm.Unconfirmed
	if offsets.First == 0 {
		return 0
	}
	return float64(l.Epochs.Between(offsets.First-1, offsets.Last))
}

func collectConfirm(out chan<- prometheus.Metric, l *api.Log) {
	if l.Confirm != nil && !l.Confirm.Reported {
		send(out, confirmMetrics, l, string(l.Log), l.Queue, string(l.Origin), string(l.Region))
	}
}
