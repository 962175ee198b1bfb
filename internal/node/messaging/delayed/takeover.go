package delayed

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/schedule"
	"geomq/geo/states"
	"geomq/internal/node/messaging/delayed/machine"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
)

const (
	// handoverDelay lets the previous worker finish its batch. It only avoids duplicates.
	handoverDelay = time.Second
	// catchUpTimeout is the time without progress after which a takeover reports its cause, and starts again.
	catchUpTimeout = 2 * time.Second
	// searchWindow is how far after a region's last record its unrecorded messages can be.
	searchWindow = 30 * time.Second
)

func (s *sender) awaitHandover(ctx context.Context, previous states.Table, assigned []geo.Region) {
	if slices.ContainsFunc(assigned, func(origin geo.Region) bool { return slices.Contains(s.reachable(), s.worker(previous, origin)) }) {
		sys.Sleep(ctx, handoverDelay)
	}
}

// takeOver activates the assigned origins, once this region has read everything that the reachable regions have. The own
// origin needs no claim, so it is activated even if the claim fails.
func (s *sender) takeOver(ctx context.Context, assigned []geo.Region) error {
	s.scheduler.Regions.SyncDecisions(ctx)
	var claimErr error
	if slices.ContainsFunc(assigned, func(r geo.Region) bool { return !s.mayPublish(r) }) {
		if claimErr = s.acquireClaim(ctx); claimErr != nil && slices.Contains(s.active, s.Region) {
			return claimErr
		}
	}
	ends, err := s.remoteEnds(ctx)
	if err != nil {
		return err
	}
	if err := s.catchUp(ctx, ends); err != nil {
		return err
	}
	found, err := s.unrecorded(ctx)
	if err != nil {
		return err
	}
	if err := s.recordAll(ctx, schedule.Sent, found); err != nil {
		return err
	}
	s.active = slices.DeleteFunc(slices.Clone(assigned), func(r geo.Region) bool { return !s.mayPublish(r) })
	return claimErr
}

// mayPublish reports whether this region is the origin, or holds a valid claim.
func (s *sender) mayPublish(origin geo.Region) bool {
	if origin == s.Region {
		return true
	}
	return s.claim > 0 && s.claim == s.openClaim(s.Region)
}

// acquireClaim registers this region as a failover region at a quorum, and reads the drops that the quorum has
// confirmed so far.
func (s *sender) acquireClaim(ctx context.Context) (err error) {
	claim := s.openClaim(s.Region)
	if claim == 0 {
		if claim, err = s.apply(ctx, machine.NewRecord(schedule.Claim)); err != nil {
			return err
		}
	}
	replies := s.callAll(ctx, peerRequest{Decision: schedule.Claim, Position: machine.Position{Origin: s.Region, Offset: claim}})
	witnesses := append(slices.Sorted(maps.Keys(replies)), s.Region)
	if !s.quorum().Claimed(witnesses) {
		return fmt.Errorf("%s cannot take over, because of the regions %s only %s answered, and the others may have dropped messages: start them, or declare them down with geomq failover --force",
			s.Region, geo.Names(s.Regions()), geo.Names(witnesses))
	}
	for _, reply := range replies {
		if err := s.catchUp(ctx, reply.Read); err != nil {
			return err
		}
	}
	s.claim = claim
	return nil
}

// release closes this region's claim, so that drops no longer need its confirmation.
func (s *sender) release(ctx context.Context) {
	s.claim = 0
	if s.openClaim(s.Region) > 0 {
		_, _ = s.apply(ctx, machine.NewRecord(schedule.Release)) // the next call retries
	}
}

// remoteEnds returns the end of the most complete copy of each log. It needs answers from a majority, or from all
// reachable regions that an operator has not declared down.
func (s *sender) remoteEnds(ctx context.Context) (ends map[geo.Region]geo.Offset, err error) {
	if ends, err = s.localEnds(ctx); err != nil {
		return nil, err
	}
	var asking sync.WaitGroup
	var mu sync.Mutex
	for _, log := range s.scheduler.Workers.Logs() {
		if log.ID.Log != s.ID.Log || log.Denied() {
			continue
		}
		asking.Go(func() {
			answers, failed := log.QueryAll(ctx, s.reachable())
			mu.Lock()
			defer mu.Unlock()
			for _, answer := range answers {
				ends[log.ID.Origin] = max(ends[log.ID.Origin], answer.Extent.Last)
			}
			for _, region := range s.reachable() {
				if failed[region] != nil && !slices.Contains(s.quorum().Abandoned, region) && 2*(len(answers)+1) <= len(s.Regions()) {
					err = fmt.Errorf("%s has not reported the end of %s: %w", region, log.ID, failed[region])
				}
			}
		})
	}
	asking.Wait()
	return ends, err
}

// catchUp blocks until the logs are read up to ends. It fails if one makes no progress.
func (s *sender) catchUp(ctx context.Context, ends map[geo.Region]geo.Offset) error {
	for _, region := range s.Regions() {
		for before := s.known(region); before < ends[region]; before = s.known(region) {
			attempt, cancel := context.WithTimeout(ctx, catchUpTimeout)
			done := s.awaitOffset(attempt, region, ends[region])
			cancel()
			if done {
				break
			}
			if s.known(region) == before {
				return fmt.Errorf("%s has %s only up to offset %d, and waits for the rest, which may contain drops: see geomq link ls", s.Region, s.of(region), before)
			}
		}
	}
	return nil
}

// unrecorded returns the messages that are already in their target logs, although no region has recorded their
// delivery.
func (s *sender) unrecorded(ctx context.Context) (found []machine.Position, err error) {
	for _, log := range s.scheduler.Workers.Logs() {
		s.mu.Lock()
		since := s.machine.Wrote(log.ID.Origin)
		s.mu.Unlock()
		if log.ID.Log != s.name || since.IsZero() {
			continue
		}
		held, err := log.Lookup(ctx)
		if err != nil {
			if log.IsOwn() {
				return nil, err
			}
			continue // no local replica
		}
		some, err := s.arrived(ctx, held, since)
		if err != nil {
			return nil, err
		}
		found = append(found, some...)
	}
	return found, nil
}

// arrived returns the messages that entered a log shortly after since, but are still considered pending.
func (s *sender) arrived(ctx context.Context, held logs.Stored, since time.Time) (found []machine.Position, err error) {
	extent, err := held.Extent(ctx)
	if err != nil {
		return nil, err
	}
	first, err := logs.Before(ctx, held, extent, since.Add(-time.Second))
	if err != nil {
		return nil, err
	}
	for e, err := range logs.Entries(ctx, held, geo.Range{First: first + 1, Last: extent.Last}) {
		if err != nil || e.When().After(since.Add(searchWindow)) {
			return found, err
		}
		position, err := machine.ParsePosition(string(entry.Value(e.Header, schedule.Origin)), s.ID.Log)
		if err != nil { // not a delayed message
			continue
		}
		if !s.waits(position) && !s.report(position).InFlight {
			continue
		}
		if m, err := s.published(ctx, position); err == nil && string(m.Subject) == string(e.Subject) { // otherwise a client forged the header
			if err := s.scheduler.Confirmations.Await(ctx, held.ID(), e.Offset); err != nil { // see send
				return nil, err
			}
			found = append(found, position)
		}
	}
	return found, nil
}
