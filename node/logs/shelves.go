package logs

import (
	"sync"

	"geomq/geo"
	"geomq/mirror"
	"geomq/mirror/scrub"
)

// overlays holds the open patch overlays of a cluster's logs.
type shelves struct {
	mu  sync.Mutex
	all map[geo.CommitLog]*scrub.Shelf
}

// serve returns a log with its patches applied. Until its overlay is open, the log is served as stored; mirror.Prove
// withholds corrupt entries.
func (s *shelves) serve(id geo.CommitLog, held mirror.HeldLog) mirror.HeldLog {
	s.mu.Lock()
	defer s.mu.Unlock()
	if shelf := s.all[id]; shelf != nil {
		return shelf.Serve(held)
	}
	return held
}

func (s *shelves) Put(id geo.CommitLog, shelf *scrub.Shelf) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.all == nil {
		s.all = map[geo.CommitLog]*scrub.Shelf{}
	}
	s.all[id] = shelf
}
