package mirror

import "time"

// A source that is catching up uses fast compression by default. Strong compression costs twice the CPU for 14 % fewer
// bytes, so it starts when the source has waited for its sink for half of a window, which means that the network is the
// bottleneck. It stops when the source has hardly waited during a window, which means that the CPU is.
const (
	effortStretch = 500 * time.Millisecond
	strongFrom    = 50 // percent of a window
	strongDownTo  = 10
)

// compressionTuner chooses the compression level of a session. It is not safe for concurrent use. The zero value
// selects fast compression.
type effort struct {
	strong         bool
	worked, waited time.Duration // in the current window
}

// sent records how long a frame took to fill and compress, and how long it then waited for the sink.
func (e *effort) sent(worked, waited time.Duration) {
	e.worked, e.waited = e.worked+worked, e.waited+waited
	if took := e.worked + e.waited; took >= effortStretch {
		share := 100 * e.waited / took
		*e = effort{strong: share >= strongFrom || e.strong && share >= strongDownTo}
	}
}
