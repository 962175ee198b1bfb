package queues

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"geomq/broker"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/node/logs"
)

// Pause is how often queues are looked at that wait for others.
const Pause = 50 * time.Millisecond

// Advance has a queue that has all its entries come to its log's generation, and tells
// whether that was news to it; then it is fenced.
func (q *Queue) Advance(ctx context.Context, held logs.Stored) (news bool, err error) {
	now := q.generation()
	if q.reached.Load() >= now.Number {
		return false, nil
	}
	own, err := held.Extent(ctx)
	if err != nil {
		return false, err
	}
	if news = own.Epochs.Generation() < now.Number; news {
		if own, err = q.begin(ctx, held, now); err != nil {
			return false, err
		}
	}
	// Sessions of links that know nothing of the epoch can't pass the hole in front of it.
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
	return news, nil
}

// begin records the epoch with which a generation begins for the queue.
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
		Number: max(own.Epochs.Latest().Number+1, q.keeper.Decisions.Epoch()), PrevEnd: end, First: end + 2,
		Generation: now.Number, Queues: uint64(slices.Max(now.Former) + 1), Sole: slices.Contains(now.Former, geo.SoleQueue),
	}
	own.Epochs = append(slices.Clone(own.Epochs), next)
	if err := q.keeper.Lead.Cover(ctx, q.ID, own.Epochs, next.First-1); err != nil {
		return own, err
	}
	if err := held.Respread(ctx, own.Epochs, now.Spread, q.Config.Topics); err != nil {
		return own, err
	}
	text := fmt.Sprintf("%s goes on behind offset %d as one of %d queues", q.ID, end, max(now.Spread.Queues, 1))
	if q.Former() {
		text = fmt.Sprintf("%s ends at offset %d: its log has %d other queues now", q.ID, end, max(now.Spread.Queues, 1))
	}
	q.Record(control.Record{
		Kind: control.LogEpoch, Key: fmt.Sprintf("%s/%d", q.Key(control.LogEpoch), next.Number),
		Log: q.ID.Stream(), Epoch: next.Number, Offset: end, Text: text,
	})
	return own, nil
}

// Waits says why a queue stays closed: the log is retired, or takes over a stream, or another queue
// has yet to come to its generation. It is nothing when the queue may take entries.
func (q *Queue) Waits(ctx context.Context) (why string, err error) {
	if why, err = q.Stored().Closed(ctx); err != nil || why != "" {
		return why, err
	}
	return q.keeper.incomplete(ctx, q.generation())
}

// incomplete says which queue of an own log has yet to come to a generation, or nothing.
func (k *Keeper) incomplete(ctx context.Context, now logs.Generation) (why string, err error) {
	if k.Config.Broker.Clustered() { // another node may have decided a moment ago
		_, newer, err := k.Journal.RecordOf(ctx, now.Next(now.Spread).Key())
		if err != nil {
			return "", err
		}
		if newer {
			return fmt.Sprintf("%s is about to get other queues", now.Log), k.read(ctx)
		}
	}
	if k.known.isWhole(now.Log, now.Number) {
		return "", nil
	}
	if _, whole, err := k.Journal.RecordOf(ctx, now.WholeKey()); err != nil || whole {
		if whole {
			k.known.setWhole(now.Log, now.Number)
		}
		return "", err
	}
	if gone := k.away(now); gone != "" {
		return fmt.Sprintf("%s gets other queues, and %s", now.Log, gone), nil
	}
	for _, id := range now.CommitLogs(k.Config.Region) {
		held, err := k.Broker.Lookup(ctx, id)
		if errors.Is(err, broker.ErrNoLog) {
			continue // it is made behind a fence
		}
		var own geo.Extent
		if err == nil {
			own, err = held.Extent(ctx)
		}
		if err != nil {
			return fmt.Sprintf("%s gets other queues, and %s has yet to be closed, which does not answer (%v)", now.Log, id, err), nil
		}
		if own.Epochs.Generation() < now.Number {
			return fmt.Sprintf("%s gets other queues, and %s has yet to be closed", now.Log, id), nil
		}
	}
	if _, err := k.Journal.Put(ctx, now.WholeKey(), now.Encode()); err != nil {
		return "", err
	}
	k.known.setWhole(now.Log, now.Number)
	return "", nil
}

// Advance has the open queues that this node leads come to their logs' generations.
// Those that take entries go on until the new ones are ready.
func (k *Keeper) Advance(ctx context.Context) {
	for _, log := range k.Logs() {
		now, _ := k.Known(log.Name, k.Config.Region)
		if !k.known.isReady(log.Name, now.Number) && k.prepared(ctx, now) {
			k.known.setReady(log.Name, now.Number)
		}
		if k.known.routedBefore(log.Name, now.Number) {
			if err := k.route(log); err != nil {
				k.Log.Error("could not lead messages to the queues that their log has now, trying again", "log", log.Name, "error", err)
			}
		}
	}
	var advancing sync.WaitGroup
	defer advancing.Wait()
	for _, q := range k.Node.Queues() {
		if now, _ := k.Known(q.ID.Log, k.Config.Region); q.worksHere() && q.reached.Load() < now.Number {
			advancing.Go(func() {
				if err := q.advanceOpen(ctx, now); err != nil && ctx.Err() == nil {
					q.Logger.Error("could not close the queue for its log's new number of queues, trying again", "error", err)
				}
			})
		}
	}
}

// prepared tells whether all queues are ready for a generation that take entries in it,
// and take none now.
func (k *Keeper) prepared(ctx context.Context, now logs.Generation) bool {
	for _, id := range now.Spread.CommitLogs(now.Log, k.Config.Region) {
		held, err := k.Broker.Lookup(ctx, id)
		if err != nil {
			return false
		}
		own, err := held.Extent(ctx)
		if err != nil {
			return false
		}
		if fenced, err := held.Fenced(ctx); err != nil || fenced && own.Epochs.Generation() < now.Number {
			return false
		}
	}
	return true
}

// worksHere tells whether the queue is an own one that is open, or closed for good, and
// led here.
func (q *Queue) worksHere() bool {
	return q.IsOrigin() && !q.ID.Control() && q.Opened() && q.Leads.Load()
}

func (q *Queue) advanceOpen(ctx context.Context, now logs.Generation) error {
	if fenced, err := q.Stored().Fenced(ctx); err != nil || !fenced && !q.keeper.known.isReady(now.Log, now.Number) {
		return err
	}
	// Leads move by themselves, which is noticed a second later: two nodes that close a
	// queue at once would record two epochs.
	if !q.keeper.Lead.Writes(ctx, q.Log) {
		return nil
	}
	news, err := q.Advance(ctx, q.Stored())
	if err == nil && !news { // another node has closed it, and may have opened it again
		_, err = q.Waits(ctx)
	}
	if err != nil || !news {
		return err
	}
	fenced := ""
	if !q.Former() {
		fenced = string(q.ID.Log) + " gets other queues"
	}
	q.Change(func(s *logs.State) { s.Fenced = fenced })
	return nil
}

// Waiting tells whether a queue that is led here, or the gate, has yet to come to its
// log's generation.
func (k *Keeper) Waiting() bool {
	return slices.ContainsFunc(k.Node.Queues(), func(q *Queue) bool {
		now, _ := k.Known(q.ID.Log, k.Config.Region)
		waits := q.reached.Load() < now.Number || !q.Former() && !k.known.isWhole(q.ID.Log, now.Number)
		return waits && q.worksHere() || k.known.routedBefore(q.ID.Log, now.Number)
	})
}
