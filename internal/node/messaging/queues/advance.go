package queues

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"geomq/broker"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/node/service/logs"
)

// PollInterval is the interval at which queues that wait for others are checked.
const PollInterval = 50 * time.Millisecond

// Advance moves a complete queue to its log's generation. It reports whether the generation was new, in which case the
// queue is now fenced.
func (q *Queue) Advance(ctx context.Context, held logs.Stored) (changed bool, err error) {
	now := q.generation()
	if q.reached.Load() >= now.Number {
		return false, nil
	}
	own, err := held.Extent(ctx)
	if err != nil {
		return false, err
	}
	if changed = own.Epochs.Generation() < now.Number; changed {
		if own, err = q.begin(ctx, held, now); err != nil {
			return false, err
		}
	}
	// The hole before the epoch stops link sessions that do not know the epoch.
	if through := own.Epochs.Latest().First - 1; own.Last < through {
		end, err := held.Fence(ctx)
		if err == nil {
			err = held.SkipTo(ctx, end, through)
		}
		if err != nil {
			return false, err
		}
	}
	q.reached.Store(now.Number)
	return changed, nil
}

// begin records the epoch that starts a generation in the queue.
func (q *Queue) begin(ctx context.Context, held logs.Stored, now logs.Generation) (geo.Extent, error) {
	end, err := held.Fence(ctx)
	if err == nil {
		err = held.Flush(ctx)
	}
	if err != nil {
		return geo.Extent{}, err
	}
	own, err := held.Extent(ctx)
	if err != nil {
		return own, err
	}
	next := geo.Epoch{
		Number: max(own.Epochs.Latest().Number+1, q.manager.Decisions.Epoch()), PrevEnd: end, First: end + 2,
		Generation: now.Number, Queues: uint64(slices.Max(now.Former) + 1), Sole: slices.Contains(now.Former, geo.SoleQueue),
	}
	own.Epochs = append(slices.Clone(own.Epochs), next)
	if err := q.manager.Role.Reserve(ctx, q.ID, own.Epochs, next.First-1); err != nil {
		return own, err
	}
	if err := held.Respread(ctx, own.Epochs, now.Spread, q.Current().Topics); err != nil {
		return own, err
	}
	text := fmt.Sprintf("%s continues after offset %d as one of %d queues", q.ID, end, max(now.Spread.Queues, 1))
	if q.Former() {
		text = fmt.Sprintf("%s ends at offset %d: its log has %d other queues now", q.ID, end, max(now.Spread.Queues, 1))
	}
	q.Events.Record(control.Record{
		Kind: control.LogEpoch, Key: fmt.Sprintf("%s/%d", q.Key(control.LogEpoch), next.Number),
		Log: q.ID.Stream(), Epoch: next.Number, Offset: end, Text: text,
	})
	return own, nil
}

// WaitReason returns why a queue must stay closed, or "": the log is retired, a stream is being migrated into it, or another
// queue has not reached the generation.
func (q *Queue) WaitReason(ctx context.Context) (why string, err error) {
	if why, err = q.Stored().Closed(ctx); err != nil || why != "" {
		return why, err
	}
	return q.manager.incomplete(ctx, q.generation())
}

// incomplete describes a queue of an own log that has not reached the generation, or returns "".
func (m *Manager) incomplete(ctx context.Context, now logs.Generation) (why string, err error) {
	if m.Role.SharesStreams() { // another node may have decided a moment ago
		_, newer, err := m.Records.Generations.RecordOf(ctx, now.Next(now.Spread).Key())
		if err != nil {
			return "", err
		}
		if newer {
			return fmt.Sprintf("%s is about to change its queues", now.Log), m.read(ctx)
		}
	}
	if m.known.isComplete(now.Log, now.Number) {
		return "", nil
	}
	if _, whole, err := m.Records.Generations.RecordOf(ctx, now.CompleteKey()); err != nil || whole {
		if whole {
			m.known.setComplete(now.Log, now.Number)
		}
		return "", err
	}
	if gone := m.away(now); gone != "" {
		return fmt.Sprintf("%s is changing its queues, and %s", now.Log, gone), nil
	}
	for _, id := range now.CommitLogs(m.Config.Region) {
		held, err := m.Broker.Lookup(ctx, id)
		if errors.Is(err, broker.ErrNoLog) {
			continue // it will be created fenced
		}
		var own geo.Extent
		if err == nil {
			own, err = held.Extent(ctx)
		}
		if err != nil {
			return fmt.Sprintf("%s is changing its queues, and %s, which must be closed first, does not respond (%v)", now.Log, id, err), nil
		}
		if own.Epochs.Generation() < now.Number {
			return fmt.Sprintf("%s is changing its queues, and %s is not closed yet", now.Log, id), nil
		}
	}
	if _, err := m.Records.Generations.Put(ctx, now.CompleteKey(), now.Encode()); err != nil {
		return "", err
	}
	m.known.setComplete(now.Log, now.Number)
	return "", nil
}

// Advance moves the open queues that this node leads to their logs' generations. Active queues keep accepting messages
// until the new ones are ready.
func (m *Manager) Advance(ctx context.Context) (failed error) {
	for _, log := range m.Configured.All() {
		now, _ := m.Known(log.Name, m.Config.Region)
		if !m.known.isReady(log.Name, now.Number) && m.prepared(ctx, now) {
			m.known.setReady(log.Name, now.Number)
		}
		if m.known.routedBefore(log.Name, now.Number) {
			if err := m.route(log); err != nil {
				failed = fmt.Errorf("route messages to the current queues of %s: %w", log.Name, err)
			}
		}
	}
	var advancing sync.WaitGroup
	queues := m.Node.Queues()
	errs := make([]error, len(queues))
	for i, q := range queues {
		if now, _ := m.Known(q.ID.Log, m.Config.Region); q.ledLocally() && q.reached.Load() < now.Number {
			advancing.Go(func() {
				if err := q.advanceOpen(ctx, now); err != nil && ctx.Err() == nil {
					errs[i] = fmt.Errorf("close the queue %s: %w", q.ID, err)
				}
			})
		}
	}
	advancing.Wait()
	return errors.Join(failed, cmp.Or(errs...))
}

// prepared reports whether all queues that the generation activates are ready for it.
func (m *Manager) prepared(ctx context.Context, now logs.Generation) bool {
	for _, id := range now.Spread.CommitLogs(now.Log, m.Config.Region) {
		held, err := m.Broker.Lookup(ctx, id)
		if err != nil {
			return false
		}
		own, err := held.Extent(ctx)
		if err != nil {
			return false
		}
		fenced, err := held.Fenced(ctx)
		if err != nil {
			return false
		}
		if fenced && own.Epochs.Generation() < now.Number {
			return false
		}
	}
	return true
}

// ledLocally reports whether this node leads the queue, and it is an origin that is open or permanently closed.
func (q *Queue) ledLocally() bool {
	return q.IsOrigin() && !q.ID.Control() && q.Opened() && q.Leads.Load()
}

func (q *Queue) advanceOpen(ctx context.Context, now logs.Generation) error {
	fenced, err := q.Stored().Fenced(ctx)
	if err != nil {
		return err
	}
	if !fenced && !q.manager.known.isReady(now.Log, now.Number) {
		return nil // the queue stays open until the generation is ready
	}
	// A leader change is noticed up to a second late, and two nodes that closed a queue at once would record two
	// epochs.
	if !q.manager.Role.Writes(ctx, q.Log) {
		return nil
	}
	changed, err := q.Advance(ctx, q.Stored())
	if err == nil && !changed { // another node has closed it, and may have reopened it
		_, err = q.WaitReason(ctx)
	}
	if err != nil || !changed {
		return err
	}
	reason := ""
	if !q.Former() {
		reason = string(q.ID.Log) + " is changing its queues"
	}
	q.Update(func(s *logs.State) { s.Fenced = reason })
	return nil
}

// Waiting reports whether a queue led by this node, or the routing, has not reached its log's generation.
func (m *Manager) Waiting() bool {
	return slices.ContainsFunc(m.Node.Queues(), func(q *Queue) bool {
		now, _ := m.Known(q.ID.Log, m.Config.Region)
		waits := q.reached.Load() < now.Number
		if !waits && !q.Former() { // a current queue also waits until the generation is complete
			waits = !m.known.isComplete(q.ID.Log, now.Number)
		}
		if waits && q.ledLocally() {
			return true
		}
		return m.known.routedBefore(q.ID.Log, now.Number)
	})
}
