package admin

import (
	"cmp"
	"context"
	"math"

	"github.com/prometheus/client_golang/prometheus"

	"geomq/geo"
)

// groupLabels are those of a group's work on one log in one region.
var groupLabels = []string{"group", "log", "queue", "origin", "region"}

// groupMetric is one figure of a group's work on a log.
type groupMetric struct {
	desc  *prometheus.Desc
	kind  prometheus.ValueType
	value func(*GroupPart) float64 // NaN if unknown
}

func ofGroup(name, help string, kind prometheus.ValueType, value func(*GroupPart) float64) groupMetric {
	return groupMetric{prometheus.NewDesc(name, help, groupLabels, nil), kind, value}
}

var groupMetrics = []groupMetric{
	ofGroup("geomq_group_left_entries", "Entries that are left for the group where it works in this region.", prometheus.GaugeValue,
		func(p *GroupPart) float64 {
			if p.Left == 0 && p.LeftUnknown != "" {
				return math.NaN()
			}
			return float64(p.Left)
		}),
	ofGroup("geomq_group_expired_entries", "Entries that retention removed before the group acknowledged them, until the loss is accepted.", prometheus.GaugeValue,
		func(p *GroupPart) float64 { return float64(p.Expired) }),
	ofGroup("geomq_group_stuck", "Whether the group is blocked or cannot store a dead letter (1) or not (0).", prometheus.GaugeValue,
		func(p *GroupPart) float64 { return truth(p.Stuck != "") }),
	ofGroup("geomq_group_done_offset", "Offset up to which the group is done with everything.", prometheus.GaugeValue,
		func(p *GroupPart) float64 { return float64(p.Floor) }),
	ofGroup("geomq_group_members", "Whether any region has members of the group at work or waiting (1) or none has (0).", prometheus.GaugeValue,
		func(p *GroupPart) float64 { return truth(len(p.Members) > 0) }),
	ofGroup("geomq_group_moves_total", "Times the work went from one region to another.", prometheus.CounterValue,
		func(p *GroupPart) float64 { return float64(p.Turn) }),
	ofGroup("geomq_group_again_total", "Offsets that this node gave out again although they were done elsewhere.", prometheus.CounterValue,
		func(p *GroupPart) float64 { return float64(p.Again) }),
	ofGroup("geomq_group_repeats_total", "Entries left out: the group had worked on the same message in another origin's log.", prometheus.CounterValue,
		func(p *GroupPart) float64 { return float64(p.Repeats) }),
	ofGroup("geomq_group_twice_total", "Entries worked on in two regions, one of which had been given up.", prometheus.CounterValue,
		func(p *GroupPart) float64 { return float64(p.Twice) }),
}

// collectGroups sends what this region works on; other regions tell of theirs.
func collectGroups(backend Backend, local *Status, out chan<- prometheus.Metric) {
	keeper, ok := backend.(GroupKeeper)
	if !ok {
		return
	}
	groups, err := keeper.Groups(context.Background())
	if err != nil {
		return
	}
	queues := map[string]string{}
	for i := range local.Logs {
		queues[local.Logs[i].Stream] = local.Logs[i].Queue
	}
	for _, g := range groups {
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
