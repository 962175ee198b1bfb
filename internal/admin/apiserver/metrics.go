package apiserver

import (
	"fmt"
	"net/http"
	"runtime"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/admin/assess"
)

// newMetrics returns the /metrics handler. It fails if a configured collector cannot be registered.
func newMetrics(cfg Config, listGroups api.ListGroups) (http.Handler, error) {
	registry := prometheus.NewRegistry()
	all := append([]prometheus.Collector{
		collector{cfg.Backend, listGroups, cfg.Version},
		collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
	}, cfg.Collectors...)
	for _, c := range all {
		if err := registry.Register(c); err != nil {
			return nil, fmt.Errorf("%w: metrics: %w", ErrConfig, err)
		}
	}
	return promhttp.HandlerFor(registry, promhttp.HandlerOpts{ErrorHandling: promhttp.ContinueOnError}), nil
}

// labels apply to every log and link metric. region is the holder, or a link's destination.
var labels = []string{"log", "queue", "origin", "region"}

var backupDesc = prometheus.NewDesc("geomq_backup_timestamp_seconds", "When the region's last backup completed.", []string{"region"}, nil)

// metric is an optional value derived from a T.
type metric[T any] struct {
	desc  *prometheus.Desc
	kind  prometheus.ValueType
	value func(*T) (float64, bool)
}

func gauge[T any](name, help string, value func(*T) float64) metric[T] {
	return optional(name, help, func(t *T) (float64, bool) { return value(t), true })
}

func optional[T any](name, help string, value func(*T) (float64, bool)) metric[T] {
	return metric[T]{prometheus.NewDesc(name, help, labels, nil), prometheus.GaugeValue, value}
}

func counter[T any](name, help string, value func(*T) uint64) metric[T] {
	return metric[T]{prometheus.NewDesc(name, help, labels, nil), prometheus.CounterValue,
		func(t *T) (float64, bool) { return float64(value(t)), true }}
}

// storedGauge is a gauge that is absent if no broker reported on the log.
func storedGauge(name, help string, value func(*api.Log) float64) metric[api.Log] {
	return optional(name, help, func(l *api.Log) (float64, bool) { return value(l), !l.Unknown })
}

// ofLedger is absent where the ledger is not known.
func ofLedger(value func(*api.LedgerCount) uint64) func(*api.Log) (float64, bool) {
	return func(l *api.Log) (float64, bool) {
		if l.Ledger == nil {
			return 0, false
		}
		return float64(value(l.Ledger)), true
	}
}

// ofWaiting is absent for logs without delayed messages.
func ofWaiting(value func(*api.Waiting) float64) func(*api.Log) (float64, bool) {
	return func(l *api.Log) (float64, bool) {
		if l.Waiting == nil {
			return 0, false
		}
		return value(l.Waiting), true
	}
}

// scrubbed is a counter that is absent if scrubbing is disabled.
func scrubbed(name, help string, value func(*api.Scrub) uint64) metric[api.Log] {
	m := optional(name, help, func(l *api.Log) (float64, bool) {
		if l.Scrub == nil {
			return 0, false
		}
		return float64(value(l.Scrub)), true
	})
	m.kind = prometheus.CounterValue
	return m
}

func boolToFloat(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

func known[N uint64 | float64](n *N) (float64, bool) {
	if n == nil {
		return 0, false
	}
	return float64(*n), true
}

// stamp returns t in Unix seconds, and is absent if t is zero.
func stamp(t time.Time) (float64, bool) { return float64(t.UnixMilli()) / 1000, !t.IsZero() }

// collector reads metrics from a Backend on each scrape.
type collector struct {
	backend    Backend
	listGroups api.ListGroups
	version    string
}

// Describe sends all descriptions, so that duplicate names are detected at registration.
func (collector) Describe(out chan<- *prometheus.Desc) {
	for _, m := range slices.Concat(logMetrics, confirmMetrics) {
		out <- m.desc
	}
	for _, m := range linkMetrics {
		out <- m.desc
	}
	for _, m := range groupMetrics {
		out <- m.desc
	}
	out <- deadLettersDesc
	out <- backupDesc
	out <- refusedDesc
	for _, m := range pathMetrics {
		out <- m.desc
	}
	out <- pathInfoDesc
	out <- heldBackDesc
	out <- nodesDesc
	out <- regionDesc
	out <- diskFreeDesc
	out <- diskStateDesc
	out <- diskStalledDesc
	out <- certificateDesc
	out <- unlistedDesc
	out <- problemsDesc
	out <- lossDesc
	out <- heldDesc
	out <- buildDesc
}

// Collect exports the result of Local. It deduplicates rows, because duplicate labels would fail the whole scrape.
func (c collector) Collect(out chan<- prometheus.Metric) {
	local := c.backend.Local()
	for _, l := range assess.DedupeLogs(local.Logs) {
		if l.State == api.LogRetired || l.State == api.LogMigrating {
			continue // it is closed on purpose and must not trigger alerts
		}
		send(out, logMetrics, &l, string(l.Log), l.Queue, string(l.Origin), string(l.Region))
		collectConfirm(out, &l)
	}
	for _, l := range assess.DedupeLinks(slices.Clone(local.Links)) {
		values := []string{string(l.Log), l.Queue, string(l.Origin), string(l.To)}
		send(out, linkMetrics, &l, values...)
		if l.HeldBack != "" {
			out <- prometheus.MustNewConstMetric(heldBackDesc, prometheus.GaugeValue, 1, append([]string{string(l.HeldBack)}, values...)...)
		}
		for cause, n := range l.Refused {
			out <- prometheus.MustNewConstMetric(refusedDesc, prometheus.CounterValue, float64(n), append([]string{cause}, values...)...)
		}
	}
	collectPaths(out, &local)
	for _, d := range assess.DedupeDisks(local.Disks) {
		collectDisk(d, out)
	}
	for _, cert := range local.Certificates {
		out <- prometheus.MustNewConstMetric(certificateDesc, prometheus.GaugeValue, float64(cert.Until.Unix()), string(cert.Region), cert.Node)
	}
	for _, u := range local.Unlisted {
		out <- prometheus.MustNewConstMetric(unlistedDesc, prometheus.GaugeValue, float64(len(u.Came)), string(u.Region), u.Node)
	}
	for kind, n := range countCritical(local) {
		out <- prometheus.MustNewConstMetric(problemsDesc, prometheus.GaugeValue, float64(n), string(kind))
	}
	for labels, entries := range heldEntries(local.Holds) {
		out <- prometheus.MustNewConstMetric(heldDesc, prometheus.GaugeValue, float64(entries), labels[:]...)
	}
	out <- prometheus.MustNewConstMetric(lossDesc, prometheus.GaugeValue, float64(max(local.LossAccepted.Unix(), 0)))
	if !slices.ContainsFunc(local.Disks, diskStalled) { // listing the groups would wait for the broker
		collectGroups(c.listGroups, &local, out)
	}
	if at, known := stamp(c.backend.LastBackup()); known {
		out <- prometheus.MustNewConstMetric(backupDesc, prometheus.GaugeValue, at, string(local.Region))
	}
	for _, r := range local.Regions {
		for _, state := range states.States() {
			if r.Configured {
				out <- prometheus.MustNewConstMetric(regionDesc, prometheus.GaugeValue, boolToFloat(r.Standing.State == state), string(r.Name), string(state))
			}
		}
	}
	for region, n := range aliveNodes(local, c.backend.Peers()) {
		out <- prometheus.MustNewConstMetric(nodesDesc, prometheus.GaugeValue, float64(n), string(region))
	}
	out <- prometheus.MustNewConstMetric(buildDesc, prometheus.GaugeValue, 1, c.version, runtime.Version())
}

func collectDisk(d api.Disk, out chan<- prometheus.Metric) {
	if ratio, ok := d.Ratio(); ok {
		out <- prometheus.MustNewConstMetric(diskFreeDesc, prometheus.GaugeValue, ratio, string(d.Region), d.Node)
	}
	out <- prometheus.MustNewConstMetric(diskStalledDesc, prometheus.GaugeValue, boolToFloat(diskStalled(d)), string(d.Region), d.Node, d.Directory)
	for _, s := range diskStates {
		out <- prometheus.MustNewConstMetric(diskStateDesc, prometheus.GaugeValue, boolToFloat(d.State == s), string(d.Region), d.Node, string(s))
	}
}

func send[T any](out chan<- prometheus.Metric, metrics []metric[T], row *T, values ...string) {
	for _, m := range metrics {
		if v, ok := m.value(row); ok {
			out <- prometheus.MustNewConstMetric(m.desc, m.kind, v, values...)
		}
	}
}

// countCritical counts the problems that should alert, by kind, including zero counts.
func countCritical(local api.Status) map[api.ProblemKind]int {
	count := map[api.ProblemKind]int{}
	for _, kind := range problemKinds {
		count[kind] = 0
	}
	for _, t := range assess.Critical(&local) {
		count[t.Kind]++
	}
	return count
}

// aliveNodes counts each region's live nodes according to gossip, including zero counts.
func aliveNodes(local api.Status, peers []api.Node) map[geo.Region]int {
	alive := map[geo.Region]int{}
	for _, r := range local.Regions {
		alive[r.Name] = 0
	}
	for _, n := range peers {
		if n.Answering || n.Self {
			alive[n.Region]++
		} else {
			alive[n.Region] += 0
		}
	}
	return alive
}

// diskStates lists all states, for the metric.
var diskStates = []api.DiskState{api.DiskOK, api.DiskLow, api.DiskFull, api.DiskFailing, api.DiskStalled}

func diskStalled(d api.Disk) bool { return d.State == api.DiskStalled }

// problemKinds lists the kinds that can be critical at one node, for the metric.
var problemKinds = []api.ProblemKind{
	api.ProblemLog, api.ProblemLink, api.ProblemDamage, api.ProblemDisk, api.ProblemRegion, api.ProblemCertificate, api.ProblemLedger,
	api.ProblemGroup, api.ProblemConfiguration, api.ProblemRefusing, api.ProblemUnconfirmed, api.ProblemTask, api.ProblemLoss,
}

// heldEntries returns the values of heldDesc by their labels. A RocketMQ group has a hold for each of its topics.
func heldEntries(holds []api.RetentionHold) map[[4]string]uint64 {
	entries := map[[4]string]uint64{}
	for _, h := range holds {
		labels := [...]string{string(h.Region), h.Log, string(h.By), h.Name}
		entries[labels] = max(entries[labels], h.Entries)
	}
	return entries
}
