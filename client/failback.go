package client

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/sys"
)

const (
	// A member fails back after failbackChecks consecutive successful health checks, plus up to failbackJitter. That is
	// later than any producer, so that the member still consumes the producers' last messages in the failover region, and
	// well within the 10 s for which a region keeps a group's work without members.
	failbackChecks = 2*minHealthChecks + 1
	failbackJitter = 2
	// failbackMemory is how long a member remembers a message that it acknowledged on a draining connection. The home
	// region may have taken over the work, and may deliver that message, before the acknowledgement reaches it.
	failbackMemory = 5 * time.Second
)

// failbackTarget is an open connection to a preferred address whose region has recovered.
type failbackTarget struct {
	address string
	nc      *nats.Conn
}

// watchPreferred checks the addresses that precede current in the URL, and sends those that are ready for a failback. The
// receiver owns the target's connection. stop ends the checks and waits for them.
func (s *workSession) watchPreferred(ctx context.Context, current string) (targets <-chan *failbackTarget, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	ready := make(chan *failbackTarget)
	var watchers sync.WaitGroup
	if all := addresses(s.cfg.URL); !s.cfg.Stay {
		for _, address := range all[:slices.Index(all, current)] {
			watchers.Go(func() {
				for sys.Sleep(ctx, failbackInterval) {
					s.watchAddress(ctx, address, ready)
				}
			})
		}
	}
	return ready, func() { cancel(); watchers.Wait() }
}

// watchAddress connects to address and returns when it has sent that connection to ready, the connection is lost or ctx ends.
func (s *workSession) watchAddress(ctx context.Context, address string, ready chan<- *failbackTarget) {
	nc, _, err := connectAny(ctx, address, s.connectionName(), s.cfg.Options)
	if err != nil {
		return
	}
	if s.awaitRecovery(ctx, nc) {
		select {
		case ready <- &failbackTarget{address, nc}:
			return
		case <-ctx.Done():
		}
	}
	nc.Close()
}

// awaitRecovery blocks until the member can fail back to nc. It returns false if nc is lost or ctx ends first.
func (s *workSession) awaitRecovery(ctx context.Context, nc *nats.Conn) bool {
	current, region := s.js.Conn(), brokerOf(nc).Region
	required := failbackChecks + rand.IntN(failbackJitter+1)
	for passed := 0; !nc.IsClosed(); {
		// A move within a region gains nothing, and two connections to one consumer would break the order of AtOnce 1.
		// Both regions are asked, because a region that has restarted does not know at first that it was declared down.
		if region != brokerOf(current).Region && reportsHealthy(ctx, nc, region) && reportsHealthy(ctx, current, region) {
			passed++
		} else {
			passed = 0
		}
		if passed == required {
			if hasGroup(ctx, nc, s.cfg.Group) {
				return true
			}
			passed = 0
		}
		if !sys.Sleep(ctx, failbackInterval) {
			break
		}
	}
	return false
}

// reportsHealthy reports whether the broker of nc considers region ready for clients.
func reportsHealthy(ctx context.Context, nc *nats.Conn, region geo.Region) bool {
	if region == "" {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, 2*fallbackDelay)
	defer cancel()
	answer, err := nc.RequestWithContext(ctx, states.WellSubject+string(region), nil)
	return err == nil && string(answer.Data) == states.Well
}

// hasGroup reports whether the region of nc has a consumer of the group. A healthy region may not hold the group's log.
func hasGroup(ctx context.Context, nc *nats.Conn, name string) bool {
	js, err := jetstream.New(nc)
	if err != nil {
		return false
	}
	logs, _ := listLogNames(ctx, js) // the caller retries
	return slices.ContainsFunc(logs, func(log geo.CommitLog) bool {
		_, err := js.Consumer(ctx, log.Stream(), name)
		return err == nil
	})
}
