package logs

import (
	"sync"

	"geomq/geo"
	"geomq/mirror"
	"geomq/mirror/scrub"
)

// overlays holds the open patch overlays of a cluster's logs.
type overlays struct {
	mu  sync.Mutex
	all map[geo.CommitLog]*scrub.Overlay
}

// serve returns a log with its patches applied. Until its overlay is open, the log is served as stored; mirror.Prove
// withholds corrupt entries.
func (s *overlays) serve(id geo.CommitLog, held mirror.HeldLog) mirror.HeldLog {
	s.mu.Lock()
	defer s.mu.Unlock()
	if overlay := s.all[id]; overlay != nil {
		return overlay.Serve(held)
	}
	return held
}

func (s *overlays) Put(id geo.CommitLog, overlay *scrub.Overlay) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.all == nil {
		s.all = map[geo.CommitLog]*scrub.Overlay{}
	}
	s.all[id] = overlay
}
