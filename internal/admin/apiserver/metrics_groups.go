package apiserver

import (
	"cmp"
	"context"
	"math"

	"github.com/prometheus/client_golang/prometheus"

	"geomq/geo"
	"geomq/internal/admin/api"
)

// groupLabels identify a group, a log and a region.
var groupLabels = []string{"group", "log", "queue", "origin", "region"}

// groupMetric is a value derived from a GroupPart.
type groupMetric struct {
	desc  *prometheus.Desc
	kind  prometheus.ValueType
	value func(*api.GroupPart) float64 // NaN if unknown
}

func ofGroup(name, help string, kind prometheus.ValueType, value func(*api.GroupPart) float64) groupMetric {
	return groupMetric{prometheus.NewDesc(name, help, groupLabels, nil), kind, value}
}

var groupMetrics = []groupMetric{
	ofGroup("geomq_group_left_entries", "Backlog of the group on the logs that it processes in this region.", prometheus.GaugeValue,
		func(p *api.GroupPart) float64 {
			if p.Left == 0 && p.LeftUnknown != "" {
				return math.NaN()
			}
			return float64(p.Left)
		}),
	ofGroup("geomq_group_lag_seconds", "Age of the oldest message that the group has not processed.", prometheus.GaugeValue,
		func(p *api.GroupPart) float64 {
			if p.LagSeconds == 0 && (p.Left > 0 || p.LeftUnknown != "") {
				return math.NaN()
			}
			return p.LagSeconds
		}),
	ofGroup("geomq_group_expired_entries", "Entries that retention removed before the group acknowledged them, until the loss is accepted.", prometheus.GaugeValue,
		func(p *api.GroupPart) float64 { return float64(p.Expired) }),
	ofGroup("geomq_group_stuck", "Whether the group is blocked or cannot store a dead letter (1) or not (0).", prometheus.GaugeValue,
		func(p *api.GroupPart) float64 { return boolToFloat(p.Stuck != "") }),
	ofGroup("geomq_group_done_offset", "Committed offset of the group.", prometheus.GaugeValue,
		func(p *api.GroupPart) float64 { return float64(p.Floor) }),
	ofGroup("geomq_group_members", "Whether the group has active or waiting members in any region (1) or not (0).", prometheus.GaugeValue,
		func(p *api.GroupPart) float64 { return boolToFloat(len(p.Members) > 0) }),
	ofGroup("geomq_group_moves_total", "Times the log was reassigned to another region.", prometheus.CounterValue,
		func(p *api.GroupPart) float64 { return float64(p.Turn) }),
	ofGroup("geomq_group_again_total", "Offsets that this node redelivered although another region had processed them.", prometheus.CounterValue,
		func(p *api.GroupPart) float64 { return float64(p.Again) }),
	ofGroup("geomq_group_repeats_total", "Entries skipped because the group had processed the same message in another origin's log.", prometheus.CounterValue,
		func(p *api.GroupPart) float64 { return float64(p.Repeats) }),
	ofGroup("geomq_group_twice_total", "Entries processed in two regions, one of which had been declared down.", prometheus.CounterValue,
		func(p *api.GroupPart) float64 { return float64(p.Twice) }),
}

var deadLettersDesc = prometheus.NewDesc("geomq_group_dead_letters_total", "Dead letters that this node has stored for the group.", []string{"group", "region"}, nil)

// collectGroups exports the groups' progress in this region only.
func collectGroups(listGroups api.ListGroups, local *api.Status, out chan<- prometheus.Metric) {
	groups, err := listGroups(context.Background())
	if err != nil {
		return
	}
	queues := map[string]string{}
	for i := range local.Logs {
		queues[local.Logs[i].Stream] = local.Logs[i].Queue
	}
	for _, g := range groups {
		if g.Ephemeral != "" { // each would leave its own series behind
			continue
		}
		if g.MaxDeliver > 0 {
			out <- prometheus.MustNewConstMetric(deadLettersDesc, prometheus.CounterValue, float64(g.DeadLettered), g.Name, string(local.Region))
		}
		for _, p := range g.Parts {
			log, err := geo.ParseCommitLog(p.Log)
			if err != nil || p.Region != local.Region {
				continue
			}
			for _, m := range groupMetrics {
				if math.IsNaN(m.value(&p)) {
					continue
				}
				out <- prometheus.MustNewConstMetric(m.desc, m.kind, m.value(&p), g.Name, string(log.Log), cmp.Or(queues[p.Log], log.Queue.Label()), string(log.Origin), string(p.Region))
			}
		}
	}
}
