package apiserver

import (
	"github.com/prometheus/client_golang/prometheus"

	"geomq/internal/admin/api"
)

var logMetrics = []metric[api.Log]{
	storedGauge("geomq_log_first_offset", "Oldest offset of the log in the region.", func(l *api.Log) float64 { return float64(l.First) }),
	storedGauge("geomq_log_last_offset", "Newest offset of the log in the region.", func(l *api.Log) float64 { return float64(l.Last) }),
	storedGauge("geomq_log_sealed_offset", "Last offset that a seal covers.", func(l *api.Log) float64 { return float64(l.SealedTo) }),
	storedGauge("geomq_log_entries", "Entries of the log stored in the region.", func(l *api.Log) float64 { return float64(l.Entries) }),
	storedGauge("geomq_log_bytes", "Bytes of the log stored in the region.", func(l *api.Log) float64 { return float64(l.Bytes) }),
	storedGauge("geomq_log_subjects", "Estimated distinct subjects of the log stored in the region.", func(l *api.Log) float64 { return float64(l.Subjects) }),
	storedGauge("geomq_log_epoch", "Number of the newest epoch.", func(l *api.Log) float64 { return float64(l.Epoch) }),
	gauge("geomq_log_open", "Whether the log accepts entries (1) or not (0).", func(l *api.Log) float64 { return boolToFloat(l.State == api.LogOpen) }),
	storedGauge("geomq_log_holes", "Offsets between the first and the last that hold no entry for a recorded reason.", func(l *api.Log) float64 { return float64(l.Holes) }),
	gauge("geomq_log_lacking_offsets", "Offsets without an entry and without a reason.", func(l *api.Log) float64 { return float64(l.Lacking.Len()) }),
	gauge("geomq_log_damaged_offsets", "Offsets in blocks that do not match their seal.", func(l *api.Log) float64 { return float64(l.Damaged.Len()) }),
	gauge("geomq_log_gap_offsets", "Offsets whose loss an operator accepted for this holder.", func(l *api.Log) float64 { return float64(l.Gaps.Len()) }),
	counter("geomq_log_deletions_total", "Records of entries deleted on purpose, since the log began.", func(l *api.Log) uint64 { return l.Deletions }),
	optional("geomq_later_messages", "Pending delayed and transactional messages; absent for other logs.", ofWaiting(func(w *api.Waiting) float64 { return float64(w.Messages) })),
	optional("geomq_later_unconfirmed_drops", "Drops answered with 504 because a region did not confirm, since this node became the log's leader.", ofWaiting(func(w *api.Waiting) float64 { return float64(w.UnconfirmedDrops) })),
	optional("geomq_later_late_seconds", "How long the first pending message is overdue.", ofWaiting(func(w *api.Waiting) float64 { return w.LateSeconds })),
	optional("geomq_ledger_entries", "Entries of the log in the region's ledger.", ofLedger(func(c *api.LedgerCount) uint64 { return c.Entries })),
	optional("geomq_ledger_open_entries", "Ledger entries that are still open: neither republished, purged nor discarded.", ofLedger(func(c *api.LedgerCount) uint64 { return c.Open })),
	scrubbed("geomq_scrub_blocks_total", "Sealed blocks verified by the scrubber.", func(s *api.Scrub) uint64 { return s.Blocks }),
	scrubbed("geomq_scrub_failures_total", "Blocks that did not match their seal.", func(s *api.Scrub) uint64 { return s.Failures }),
	scrubbed("geomq_scrub_repaired_total", "Corrupt blocks that were fetched again.", func(s *api.Scrub) uint64 { return s.Repaired }),
}

var linkMetrics = []metric[api.Link]{
	gauge("geomq_link_up", "Whether the link is streaming.", func(l *api.Link) float64 { return boolToFloat(l.State == api.LinkStreaming) }),
	gauge("geomq_link_halted", "Whether the link waits for an operator.", func(l *api.Link) float64 { return boolToFloat(l.State == api.LinkHalted) }),
	gauge("geomq_link_paused", "Whether an operator has paused the link.", func(l *api.Link) float64 { return boolToFloat(l.Cause == api.LinkPaused) }),
	gauge("geomq_link_applied_offset", "Newest offset that the replica has.", func(l *api.Link) float64 { return float64(l.Applied) }),
	gauge("geomq_link_head_offset", "Newest known offset at the source.", func(l *api.Link) float64 { return float64(l.Head) }),
	optional("geomq_link_lag_entries", "Replication lag in entries; absent if the head is stale.", func(l *api.Link) (float64, bool) { return known(l.LagEntries) }),
	optional("geomq_link_lag_bytes", "Replication lag in bytes; absent if the head is stale.", func(l *api.Link) (float64, bool) { return known(l.LagBytes) }),
	optional("geomq_link_lag_seconds", "Upper bound on the age of the oldest unreplicated entry; absent if unknown.", func(l *api.Link) (float64, bool) { return known(l.LagSeconds) }),
	optional("geomq_link_round_trip_seconds", "Round-trip time to the source.", func(l *api.Link) (float64, bool) { return known(l.RTTSeconds) }),
	optional("geomq_link_last_heartbeat_timestamp_seconds", "Time of the last heartbeat, in seconds since 1970.", func(l *api.Link) (float64, bool) { return stamp(l.LastHeartbeat) }),
	gauge("geomq_link_credit_bytes", "Bytes that the replica allows in flight.", func(l *api.Link) float64 { return float64(l.Credit) }),
	gauge("geomq_link_credit_used_bytes", "Bytes in flight.", func(l *api.Link) float64 { return float64(l.CreditUsed) }),
	gauge("geomq_link_window_bytes", "Bytes of the credit that may currently be on the network.", func(l *api.Link) float64 { return float64(l.Window) }),
	optional("geomq_link_max_rate_bytes", "Rate limit in bytes per second for this link and those that share it; absent without a limit.", func(l *api.Link) (float64, bool) { return float64(l.MaxRate), l.MaxRate > 0 }),
	counter("geomq_link_entries_total", "Entries applied.", func(l *api.Link) uint64 { return l.Entries }),
	counter("geomq_link_frames_total", "Frames received.", func(l *api.Link) uint64 { return l.Frames }),
	counter("geomq_link_wire_bytes_total", "Compressed bytes of frames received.", func(l *api.Link) uint64 { return l.WireBytes }),
	counter("geomq_link_raw_bytes_total", "Uncompressed bytes of frames received.", func(l *api.Link) uint64 { return l.RawBytes }),
	counter("geomq_link_resent_entries_total", "Entries received again and skipped.", func(l *api.Link) uint64 { return l.Resent }),
	counter("geomq_link_repeated_entries_total", "Entries whose key also appears at another offset.", func(l *api.Link) uint64 { return l.Repeated }),
	counter("geomq_link_seals_total", "Seals verified successfully.", func(l *api.Link) uint64 { return l.Seals }),
	counter("geomq_link_reconnects_total", "Times the link reconnected.", func(l *api.Link) uint64 { return l.Reconnects }),
	counter("geomq_link_holder_switches_total", "Times the link changed its source.", func(l *api.Link) uint64 { return l.Switches }),
	gauge("geomq_link_relayed", "Whether the link's source is a holder other than the origin.", func(l *api.Link) float64 { return boolToFloat(l.From != l.Origin) }),
	gauge("geomq_link_missing_offsets", "Offsets that a halted link cannot get from any holder.", func(l *api.Link) float64 { return float64(l.Missing.Len()) }),
}

var (
	refusedDesc = prometheus.NewDesc("geomq_link_refused_total", "Frames and entries that were refused, by cause.",
		append([]string{"cause"}, labels...), nil)
	heldBackDesc = prometheus.NewDesc("geomq_link_held_back", "Always 1; the label by names the link's bottleneck, or nothing.",
		append([]string{"by"}, labels...), nil)
	nodesDesc       = prometheus.NewDesc("geomq_region_nodes", "Live nodes of the region according to gossip.", []string{"region"}, nil)
	regionDesc      = prometheus.NewDesc("geomq_region_state", "Whether the region is in this state (1) or not (0), as this node knows.", []string{"region", "state"}, nil)
	diskFreeDesc    = prometheus.NewDesc("geomq_disk_free_ratio", "Free fraction of the node's disk, from 0 to 1.", []string{"region", "node"}, nil)
	diskStalledDesc = prometheus.NewDesc("geomq_disk_stalled", "Whether writes to the node's data directory block without an error (1) or not (0).", []string{"region", "node", "directory"}, nil)
	diskStateDesc   = prometheus.NewDesc("geomq_disk_state", "Whether the node's disk is in this state (1) or not (0).", []string{"region", "node", "state"}, nil)
	certificateDesc = prometheus.NewDesc("geomq_certificate_expiration_timestamp_seconds", "When the node's certificate expires, in seconds since 1970.", []string{"region", "node"}, nil)
	unlistedDesc    = prometheus.NewDesc("geomq_unlisted_clients", "Clients that connected in the last 24 h without being in the node's users file; absent without such a file.", []string{"region", "node"}, nil)
	problemsDesc    = prometheus.NewDesc("geomq_troubles", "Critical problems, as listed by geomq status at this node.", []string{"kind"}, nil)
	heldDesc        = prometheus.NewDesc("geomq_retention_held_entries", "Messages that stay in a part beyond its limits, by the group, region, dead letters or restore that retention waits for.", []string{"region", "stream", "holder", "name"}, nil)
	lossDesc        = prometheus.NewDesc("geomq_loss_accepted_timestamp_seconds", "When an operator last accepted a loss, in seconds since 1970; 0 without such a recent event.", nil, nil)
	buildDesc       = prometheus.NewDesc("geomq_build_info", "Always 1; the labels have the versions.", []string{"version", "go_version"}, nil)
)
