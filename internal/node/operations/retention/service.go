package retention

import (
	"context"
	"math"
	"sync"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/admin/api"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
)

const (
	// checkInterval is how often a log is examined while it has entries that are due, and how often the room on the disk is compared with its record.
	checkInterval = time.Second
	// startInterval is how often a starting node checks whether it has read the control logs.
	startInterval = 100 * time.Millisecond
)

// Deps are the dependencies of a Service.
type Deps struct {
	*service.Shared
	Regions Regions
}

// Regions provides the control logs of the other regions.
type Regions interface {
	// SyncDecisions blocks until the control logs of the reachable regions have been read.
	SyncDecisions(context.Context)
}

// Source knows of messages that are still needed.
type Source interface {
	// Needs returns the needs for a log. It may omit those that concern no offset in due.
	Needs(ctx context.Context, log *logs.Log, due geo.Range) ([]logs.Need, error)
}

// Service decides how far the logs of a node may be trimmed.
type Service struct {
	Deps
	informed chan struct{} // closed once the node knows the groups, and whether its region was restored
	parts    sync.Map      // the *watcher of each geo.CommitLog that this node leads
	rooms    rooms
	restore  restoreState
}

// New returns a Service that permits nothing until Run and Watch are running.
func New(deps Deps) *Service { return &Service{Deps: deps, informed: make(chan struct{})} }

// Register adds the operation of this package to h.
func (s *Service) Register(h *api.Handlers) { api.HandleOperation(h, s.Release) }

// Read takes the next record of a region's control log.
func (s *Service) Read(r control.Record) {
	switch {
	case r.Kind == control.DiskRoom:
		s.rooms.read(r)
	case r.Region == s.Config.Region:
		s.restore.read(r)
	}
}

// Run records a restore and the room on the node's disk, until ctx is cancelled.
func (s *Service) Run(ctx context.Context) {
	if !sys.Poll(ctx, startInterval, func() bool { return s.hasReadControlLog(ctx) }) {
		return
	}
	s.Regions.SyncDecisions(ctx)
	close(s.informed)
	for ctx.Err() == nil {
		sys.Task{Name: "record that retention waits after a restore"}.Report(ctx, s.recordRestore(ctx))
		s.recordRoom()
		sys.Tick(ctx, checkInterval)
	}
}

func (s *Service) hasReadControlLog(ctx context.Context) bool {
	log := s.Workers.Find(geo.ControlLog(s.Config.Region))
	if log == nil || (log.IsOrigin() && !log.Opened()) {
		return false
	}
	return s.AwaitControlLog(ctx) == nil
}

// Permit returns the first offset of a log that must stay, given that its limits would remove the entries before due. It does not
// block. If it permits less than due, a later call may permit more.
func (s *Service) Permit(id geo.CommitLog, due geo.Offset) geo.Offset {
	if id.Control() || s.isHard(id.Log) {
		return math.MaxInt64
	}
	if w, watched := s.parts.Load(id); watched {
		return w.(*watcher).permit(due)
	}
	return 0
}

func (s *Service) isHard(name geo.LogName) bool {
	if !s.Configured.MayDelete(name) {
		return false
	}
	log, _ := s.Configured.Named(name)
	return log.Retention.Hard
}

// Holds returns the holds on the logs that this node leads.
func (s *Service) Holds() (holds []api.RetentionHold) {
	s.parts.Range(func(_, w any) bool {
		holds = append(holds, w.(*watcher).currentHolds()...)
		return true
	})
	api.SortHolds(holds)
	return holds
}
