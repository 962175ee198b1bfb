package node

import (
	"log/slog"
	"path/filepath"
	"slices"

	"geomq/broker/consume/virtual"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/states"
	"geomq/internal/node/availability/failover"
	"geomq/internal/node/messaging/groups"
	"geomq/internal/node/messaging/groups/deadletters"
	"geomq/internal/node/messaging/kv"
	"geomq/internal/node/messaging/sequences"
	"geomq/internal/node/operations/logadmin"
	"geomq/internal/node/replication/controllog"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
)

// metadata is a node's copy of the state that regions replicate through their control logs. It exists before the broker does,
// because it determines the logs and groups that the broker starts with. Each field is safe for concurrent use.
type metadata struct {
	log  *slog.Logger
	logs logs.Configured // includes the logs that the definitions below imply

	recent         *controllog.Recent
	membership     *failover.Registry
	decisions      failover.Decisions
	positions      *groups.Positions
	deadLetterLogs *deadletters.Logs
	bucketDefs     *kv.Definitions
	sequences      *sequences.Registry
	formerOrigins  *logadmin.FormerOrigins
	pendingPurges  logadmin.PendingPurges
	declarations   logadmin.Declarations
}

func newMetadata(shared *service.Shared, membership *failover.Registry, orders *sequences.Registry) *metadata {
	config := shared.Settings.Current
	m := &metadata{
		log:            shared.Log,
		recent:         controllog.NewRecent(controllog.MaxRecent),
		membership:     membership,
		positions:      groups.NewPositions(shared.Config.Region),
		deadLetterLogs: deadletters.NewLogs(config, shared.Log),
		bucketDefs:     kv.NewDefinitions(config, shared.Log),
		sequences:      orders,
	}
	m.logs = logs.Configured{
		Config: shared.Config,
		Logs:   func() []configs.Log { return config().Logs },
		Implicit: func() []configs.Log {
			return slices.Concat(m.deadLetterLogs.All(), config().DelayedLogs(), m.bucketDefs.Logs(), orders.OrderLogs())
		},
	}
	m.positions.Logs = m.logs.Logs
	m.positions.AddBookmarks = func(all []virtual.Bookmark) { shared.Broker.Virtual().AddBookmarks(all) }
	m.formerOrigins = &logadmin.FormerOrigins{Region: shared.Config.Region, Configured: m.logs}
	return m
}

func (m *metadata) states() states.Table {
	table, _ := m.decisions.Now()
	return table
}

// loadGroups loads the saved group state. It returns the groups that are assigned to one region at a time, whose
// members must wait from the moment the broker starts.
func (m *metadata) loadGroups() (assigned []string) {
	if err := m.positions.Load(filepath.Join(m.logs.Config.Data, groups.File)); err != nil {
		m.log.Warn("could not load consumer group positions; using those of other regions", "error", err)
	}
	known := m.positions.Definitions()
	m.deadLetterLogs.Ensure(known)
	return groups.ScopeOnce(known)
}

// groupNames returns the names of the known consumer groups.
func (m *metadata) groupNames() (names []string) {
	known := m.positions.Definitions()
	for _, g := range known {
		if !g.Deleted {
			names = append(names, g.Name)
		}
	}
	return names
}

// isGroup reports whether a consumer group of that name consumes the stream.
func (m *metadata) isGroup(stream, name string) bool {
	id, err := geo.ParseCommitLog(stream)
	g := m.positions.Definition(name)
	if err != nil || id.Origin == logs.ViewRegion || g == nil || g.Deleted {
		return false
	}
	log, _ := m.logs.Named(id.Log)
	return g.Consumes(log.Topics) || m.deadLetterLogs.Retries(&log, g) != nil
}

// isTransient reports whether a record is one of those that churn produces without limit, and that no component needs:
// it is about a former log of a bucket, a completed purge, or dead letters that were retried, republished or dropped.
func (m *metadata) isTransient(r control.Record) bool {
	if m.pendingPurges.Obsolete(r) {
		return true
	}
	id, err := geo.ParseCommitLog(r.Log)
	if err != nil || r.Payload == control.PossibleLoss {
		return false
	}
	_, holdsDeadLetters := id.Log.CutDeadLetter()
	deletesEntries := logs.RemovalOf(r) == logs.Deleted // groups need the records of purges
	return (holdsDeadLetters && deletesEntries) || m.bucketDefs.Obsolete(id)
}

// retiredRule returns the rule that identifies the region's retired logs.
func (m *metadata) retiredRule() logadmin.RetirementRule {
	return logadmin.RetirementRule{Region: m.logs.Config.Region, Configured: m.logs, Former: m.formerOrigins}
}
