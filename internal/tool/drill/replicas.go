package drill

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"geomq/client"
	"geomq/geo"
	"geomq/internal/sys"
)

// replicas reads the stored probes in every region, and compares them with the acknowledgements.
type replicas struct {
	prefix  string // begins the ID of each probe
	readers sync.WaitGroup

	mu       sync.Mutex                 // guards the fields below
	acked    map[string]acknowledgement // by message ID
	received map[receipt]time.Time
	failure  error // of a reader
}

type acknowledgement struct {
	at         time.Time
	regions    []geo.Region // the regions that must receive the probe
	failedOver bool
}

type receipt struct {
	region geo.Region
	id     string
}

func newReplicas(prefix string) *replicas {
	return &replicas{prefix: prefix, acked: map[string]acknowledgement{}, received: map[receipt]time.Time{}}
}

// acknowledged records that stream has stored a probe whose client prefers the region home.
func (r *replicas) acknowledged(id string, l log, stream string, home geo.Region) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.acked[id] = acknowledgement{at: time.Now(), regions: l.regions, failedOver: !strings.HasSuffix(stream, "@"+string(home))}
}

// read records the probes that arrive in a region, until ctx is cancelled.
func (r *replicas) read(ctx context.Context, region geo.Region, cfg client.FollowConfig) {
	err := client.Follow(ctx, cfg, func(m client.Received) error {
		if !strings.HasPrefix(m.MsgID, r.prefix) {
			return nil
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		key := receipt{region, m.MsgID}
		if _, known := r.received[key]; !known {
			r.received[key] = m.Arrived
		}
		return nil
	})
	if err != nil && ctx.Err() == nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.failure = fmt.Errorf("read %s in %s: %w", cfg.Log, region, err)
	}
}

// await waits up to ReplicationTimeout until the probes that have been acknowledged so far have reached every region. It
// returns how many have not, and the error of a reader that has failed.
func (r *replicas) await(ctx context.Context) (lost int, err error) {
	before := time.Now()
	ctx, cancel := context.WithTimeout(ctx, ReplicationTimeout)
	defer cancel()
	for {
		lost, err = r.missing(before)
		if lost == 0 || err != nil || !sys.Sleep(ctx, minInterval) {
			return lost, err
		}
	}
}

func (r *replicas) missing(before time.Time) (lost int, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, ack := range r.acked {
		if _, complete := r.lag(id, ack); !complete && !ack.at.After(before) {
			lost++
		}
	}
	return lost, r.failure
}

// lag returns the time from a probe's acknowledgement until all regions had it. It reports false if a region lacks the
// probe. The caller must hold r.mu.
func (r *replicas) lag(id string, ack acknowledgement) (lag time.Duration, complete bool) {
	for _, region := range ack.regions {
		at, ok := r.received[receipt{region, id}]
		if !ok {
			return 0, false
		}
		lag = max(lag, at.Sub(ack.at))
	}
	return lag, true
}

// reset forgets the acknowledgements so far.
func (r *replicas) reset() {
	r.mu.Lock()
	defer r.mu.Unlock()
	clear(r.acked)
}

// measure returns a Result with the figures of the stored probes.
func (r *replicas) measure() Result {
	r.mu.Lock()
	defer r.mu.Unlock()
	result := Result{Acknowledged: len(r.acked)}
	for id, ack := range r.acked {
		lag, complete := r.lag(id, ack)
		result.LagSeconds = max(result.LagSeconds, lag.Seconds())
		if !complete {
			result.Lost++
		}
		if ack.failedOver {
			result.FailedOver++
		}
	}
	return result
}
