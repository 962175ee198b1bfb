package delayed

import (
	"context"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/schedule"
	"geomq/geo/states"
	"geomq/internal/node/messaging/delayed/machine"
	"geomq/internal/sys"
)

const (
	// batchSize is the maximum number of messages of one origin in a record.
	batchSize = 500
	// clockInterval bounds a wait for a due time, because the clock may be set.
	clockInterval = time.Second
	// stallAfter is the duration of a loop iteration after which another region may have taken over.
	stallAfter = 3 * time.Second
)

// sender executes due tasks. Its fields belong to the goroutine of run.
type sender struct {
	*logWorker
	active []geo.Region // the origins whose takeover is complete
	claim  geo.Offset   // offset of this region's claim, once a quorum has witnessed it

	copies  copyFilter
	receipt machine.Receipt // of the messages that the current batch has published

	// failingSince is zero unless the last attempt to publish failed. The next attempt is at retryAt.
	failingSince, retryAt time.Time
}

// run executes the tasks of this region, and of the regions that it has taken over, until ctx is cancelled.
func (s *sender) run(ctx context.Context) {
	previous, _ := s.scheduler.Regions.States()
	var awake, adopted time.Time
	for ctx.Err() == nil {
		table, decided := s.scheduler.Regions.States()
		assigned := s.assigned(table)
		stalled := time.Now().Round(0).Sub(awake) > stallAfter // the monotonic clock may stop while a machine is suspended
		s.active = slices.DeleteFunc(s.active, func(r geo.Region) bool { return stalled || !slices.Contains(assigned, r) || !s.mayPublish(r) })
		if len(s.active) < len(assigned) {
			s.awaitHandover(ctx, previous, assigned)
			if err := s.takeOver(ctx, assigned); err != nil && ctx.Err() == nil {
				s.reportError(err)
				sys.Sleep(ctx, retryDelay)
			}
		}
		previous, awake = table, time.Now()
		select {
		case <-decided:
			continue
		default:
		}
		if slices.Contains(s.active, s.Region) && time.Since(adopted) >= clockInterval {
			adopted = time.Now()
			s.adoptOutcomes(ctx)
			if len(assigned) == 1 {
				s.release(ctx)
			}
		}
		progress := s.progress.Receive()
		if tasks := s.due(); len(tasks) > 0 {
			s.execute(ctx, tasks)
			continue
		}
		select {
		case <-time.After(s.untilDue()):
		case <-progress:
		case <-decided:
		case <-ctx.Done():
		}
	}
}

// assigned returns the origins whose messages this region must publish.
func (s *sender) assigned(table states.Table) []geo.Region {
	return slices.DeleteFunc(slices.Clone(s.Regions()), func(origin geo.Region) bool { return s.worker(table, origin) != s.Region })
}

// due returns the due tasks, the oldest of each origin first.
func (s *sender) due() (tasks []machine.Task) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.copies.resume(&s.machine)
	for _, r := range s.active {
		tasks = append(tasks, s.machine.Due(time.Now(), r, batchSize)...)
	}
	return tasks
}

func (s *sender) untilDue() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	wait := clockInterval
	if len(s.copies.yielded) > 0 {
		wait = yieldInterval
	}
	for _, r := range s.active {
		if at, any := s.machine.Next(r); any {
			wait = min(wait, time.Until(at))
		}
	}
	return wait
}

// adoptOutcomes copies the outcomes that other regions recorded for this region's messages into its own log.
func (s *sender) adoptOutcomes(ctx context.Context) {
	s.mu.Lock()
	tasks := s.machine.Foreign(s.Region, 20*batchSize)
	s.mu.Unlock()
	for decision, positions := range byDecision(tasks) {
		if s.recordAll(ctx, decision, positions) != nil {
			return // the next call finds them again
		}
	}
}

func (s *sender) recordAll(ctx context.Context, decision schedule.Kind, positions []machine.Position) error {
	for batch := range slices.Chunk(positions, batchSize) {
		if _, err := s.apply(ctx, machine.NewRecord(decision, batch...)); err != nil {
			return err
		}
	}
	return nil
}

func byDecision(tasks []machine.Task) map[schedule.Kind][]machine.Position {
	positions := map[schedule.Kind][]machine.Position{}
	for _, t := range tasks {
		positions[t.Kind] = append(positions[t.Kind], t.Position)
	}
	return positions
}
