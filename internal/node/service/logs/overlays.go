package logs

import (
	"sync"

	"geomq/geo"
	"geomq/internal/node/service/scrub"
	"geomq/mirror"
)

// overlays holds the open patch overlays of a cluster's logs.
type overlays struct {
	mu  sync.Mutex
	all map[geo.CommitLog]*scrub.Overlay
}

// serve returns a log with its patches applied. Until its overlay is open, the log is served as stored; mirror.Prove
// withholds corrupt entries.
func (o *overlays) serve(id geo.CommitLog, held mirror.HeldLog) mirror.HeldLog {
	o.mu.Lock()
	defer o.mu.Unlock()
	if overlay := o.all[id]; overlay != nil {
		return overlay.Serve(held)
	}
	return held
}

func (o *overlays) Put(id geo.CommitLog, overlay *scrub.Overlay) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.all == nil {
		o.all = map[geo.CommitLog]*scrub.Overlay{}
	}
	o.all[id] = overlay
}
