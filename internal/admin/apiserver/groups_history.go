package apiserver

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"geomq/internal/admin/api"
	"geomq/internal/sys"
)

// A node samples the groups' backlogs every backlogStep, and keeps backlogSteps samples in memory.
const backlogStep, backlogSteps = 10 * time.Second, 360

// backlogs is the recent history of the groups' backlogs.
type backlogs struct {
	mu      sync.Mutex
	samples []backlogSample // oldest first
}

type backlogSample struct {
	time time.Time
	left []backlog // those that are not 0
}

type backlog struct {
	group, log string
	left       uint64
}

// maxBacklogs bounds a sample, and so the memory of the history.
const maxBacklogs = 2000

func (b *backlogs) sample(now time.Time, groups []api.Group) {
	sample := backlogSample{time: now}
	for _, g := range groups {
		for _, p := range g.Parts {
			if p.Left > 0 {
				sample.left = append(sample.left, backlog{g.Name, p.Log, p.Left})
			}
		}
	}
	if len(sample.left) > maxBacklogs {
		slices.SortFunc(sample.left, func(a, b backlog) int { return cmp.Compare(b.left, a.left) })
		sample.left = slices.Clone(sample.left[:maxBacklogs])
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.samples = append(slices.Delete(b.samples, 0, max(len(b.samples)+1-backlogSteps, 0)), sample)
}

type backlogPoint struct {
	Time time.Time `json:"time"`
	// Left is the backlog on each stream. A stream without a backlog is omitted.
	Left map[string]uint64 `json:"left"`
}

func (b *backlogs) of(group string, team *visible) []backlogPoint {
	b.mu.Lock()
	defer b.mu.Unlock()
	points := []backlogPoint{}
	for _, sample := range b.samples {
		point := backlogPoint{sample.time.UTC(), map[string]uint64{}}
		for _, one := range sample.left {
			if one.group == group && team.group(group, one.log) {
				point.Left[one.log] += one.left // a group with scope everywhere has a part in each region
			}
		}
		points = append(points, point)
	}
	return points
}

// watchBacklogs samples the backlogs until ctx is cancelled.
func (s *Server) watchBacklogs(ctx context.Context) {
	for sys.Tick(ctx, backlogStep) {
		if groups, err := s.listGroups(ctx); err == nil {
			s.backlogs.sample(time.Now(), groups)
		}
	}
}

func (s *Server) serveGroupHistory(w http.ResponseWriter, r *http.Request) {
	name, team := r.PathValue("name"), visibleTo(r)
	if err := team.checkGroup(name); err != nil {
		fail(w, err)
		return
	}
	api.WriteJSON(w, http.StatusOK, map[string]any{"points": s.backlogs.of(name, team)})
}
