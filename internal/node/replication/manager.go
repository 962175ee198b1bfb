package replication

import (
	"context"
	"fmt"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
	"geomq/internal/node/service/scrub"
	"geomq/mirror/verify"
)

// Deps are the dependencies of a Manager.
type Deps struct {
	*service.Shared
	Local        LocalLogs
	Master       Master             // used only on a slave
	ScrubLimiter *scrub.RateLimiter // nil disables scrubbing
	Workers      Workers
	Tuning       *Tuning
	Retention    logs.Retention
}

// Workers provides the node's running logs.
type Workers interface {
	Copies() []*Copy
	// CopyOf returns nil if the log is not running.
	CopyOf(geo.CommitLog) *Copy
	// Reopen closes an open origin and recovers it, as if it had been found unclean for a reason.
	Reopen(id geo.CommitLog, reason string) error
	LagLimiters() []*LagLimiter
	LagLimiterOf(geo.CommitLog) *LagLimiter
}

// LocalLogs looks up and reads the logs that an operator names.
type LocalLogs interface {
	// LeaderLog fails unless this node leads the log, and OriginLog unless producers write it here.
	LeaderLog(stream string) (*logs.Log, error)
	OriginLog(stream string) (*logs.Log, error)
	Digests(ctx context.Context, q api.DigestQuery, yield func(verify.Stretch) error) error
}

// Master advances a slave's copy past the entries that retention has removed from its master's log.
type Master interface {
	SkipTrimmed(context.Context, *logs.Log) error
}

// Manager replicates, scrubs and repairs a node's copies of logs.
type Manager struct {
	Deps
}

// New returns a Manager.
func New(deps Deps) *Manager { return &Manager{Deps: deps} }

// Copy returns the handle for the local copy of a log.
func (mgr *Manager) Copy(log *logs.Log) *Copy { return &Copy{Log: log, manager: mgr} }

// replica returns the copy that an operator names. It fails if that is not a replica, or another node leads it.
func (mgr *Manager) replica(stream string) (*Copy, error) {
	log, err := mgr.Local.LeaderLog(stream)
	if err != nil {
		return nil, err
	}
	if log.IsOrigin() {
		return nil, fmt.Errorf("%w: region %s is the origin of %s and holds no replica of it", api.ErrBadRequest, mgr.Config.Region, stream)
	}
	return mgr.Workers.CopyOf(log.ID), nil
}
