package mirror

import "time"

// A source that is behind packs quickly. Strong packing takes twice the work for 14 % fewer
// bytes, so it begins when the source has waited for its sink for half of a stretch: the path is
// what limits then. It ends when the source has hardly waited in one: then its own work is.
const (
	effortStretch = 500 * time.Millisecond
	strongFrom    = 50 // percent of a stretch
	strongDownTo  = 10
)

// effort decides how strongly the frames of a session are packed. It is used by one goroutine; the
// zero effort packs quickly.
type effort struct {
	strong         bool
	worked, waited time.Duration // in this stretch
}

// sent takes in how long a frame took to be filled and packed, and how long it then waited for the sink.
func (e *effort) sent(worked, waited time.Duration) {
	e.worked, e.waited = e.worked+worked, e.waited+waited
	if took := e.worked + e.waited; took >= effortStretch {
		share := 100 * e.waited / took
		*e = effort{strong: share >= strongFrom || e.strong && share >= strongDownTo}
	}
}
