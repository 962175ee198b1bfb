package groups

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"geomq/broker/consume/consumers"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/sys"
)

// A member may reply to a message in another region than the one that has it pending, because a gateway has moved the
// member, or because the group has been handed over. Each region therefore observes the replies to its paused consumers,
// and forwards them to the assigned region.

const (
	// maxQueuedAcks limits the replies that wait for one consumer. The messages of further ones are redelivered.
	maxQueuedAcks = 2 * group.MaxCarried
	// ackBatch is the number of replies in one request.
	ackBatch = 500
)

// ForwardedAcks are replies of a group's members, for the region that has a certain assignment of the part.
type ForwardedAcks struct {
	PositionKey
	Life uint64      `json:"life"`
	Turn group.Turn  `json:"turn"`
	Acks []group.Ack `json:"acks"`
	// MarksUnprocessed is always set. Without it, a node of 0.5.0 does not count the acknowledged messages as processed.
	MarksUnprocessed bool `json:"marks_unprocessed,omitempty"`
}

type queuedAck struct {
	group.Ack
	confirm func() // nil unless a member in this region waits for a confirmation
}

// ackQueue holds the replies for one consumer. They wait until this node knows of the assignment for which they were
// sent. Each hop therefore leads to a later assignment, and replies cannot circulate.
type ackQueue struct {
	life uint64
	turn group.Turn
	acks []queuedAck
}

// ackRouter brings the replies for one log's groups to their assigned consumers. It runs on the log's leader.
type ackRouter struct {
	log      *groupLog
	observer *consumers.AckObserver // used by the log's worker only
	wake     sys.Signal             // signals that there may be replies to forward

	mu     sync.Mutex           // guards queues
	queues map[string]*ackQueue // keyed by group
}

func newAckRouter(log *groupLog) *ackRouter {
	return &ackRouter{
		log: log, observer: consumers.NewAckObserver(log.Store.Broker.Conn(), log.ID.Stream()),
		wake: sys.NewSignal(), queues: map[string]*ackQueue{},
	}
}

// run receives and forwards replies until ctx is cancelled.
func (r *ackRouter) run(ctx context.Context) {
	part := group.Part(r.log.ID.Stream())
	routers := &r.log.coord.Positions.routers
	routers.Store(part, r)
	defer routers.CompareAndDelete(part, r)

	var observing sync.WaitGroup
	defer observing.Wait()
	observing.Go(func() { r.observer.Run(ctx, r.addLocal) })
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.wake:
		}
		r.mu.Lock()
		names := slices.Collect(maps.Keys(r.queues))
		r.mu.Unlock()
		var failed error
		for _, name := range names {
			failed = cmp.Or(failed, r.forward(ctx, name))
		}
		r.log.Task("forward acknowledgements").Report(ctx, failed)
	}
}

// share returns the state of a group on the log, or false if the group is not assigned to one region at a time.
func (r *ackRouter) share(name string) (Share, bool) {
	positions := r.log.coord.Positions
	g := positions.Definition(name)
	if g == nil || g.Deleted || g.Scope != group.Once {
		return Share{}, false
	}
	return positions.shareOf(g, r.log.ID), true
}

// addLocal queues the reply of a member in this region.
func (r *ackRouter) addLocal(name string, ack group.Ack, confirm func()) {
	if share, ok := r.share(name); ok {
		r.add(name, ackQueue{life: share.Life, turn: share.Turn, acks: []queuedAck{{Ack: ack, confirm: confirm}}})
		r.wake.Notify()
	}
}

// addForwarded queues the replies that another region has received.
func (r *ackRouter) addForwarded(f *ForwardedAcks) {
	more := ackQueue{life: f.Life, turn: f.Turn}
	for _, ack := range f.Acks {
		more.acks = append(more.acks, queuedAck{Ack: ack})
	}
	r.add(f.Group, more)
	r.wake.Notify()
}

func (r *ackRouter) add(name string, more ackQueue) {
	r.mu.Lock()
	defer r.mu.Unlock()
	q := r.queues[name]
	if q == nil || q.life < more.life {
		q = &ackQueue{life: more.life}
		r.queues[name] = q
	}
	if q.life > more.life { // the group has been reset since
		return
	}
	if q.turn.Compare(more.turn) < 0 {
		q.turn = more.turn
	}
	room := maxQueuedAcks - len(q.acks)
	q.acks = append(q.acks, more.acks[:min(len(more.acks), room)]...)
}

// take removes and returns a group's replies, unless they were sent for a later assignment than that of p.
func (r *ackRouter) take(name string, p *group.Progress) []queuedAck {
	r.mu.Lock()
	defer r.mu.Unlock()
	q := r.queues[name]
	if q == nil || cmp.Or(cmp.Compare(q.life, p.Life), q.turn.Compare(p.Turn)) > 0 {
		return nil
	}
	delete(r.queues, name)
	if q.life < p.Life {
		return nil
	}
	return q.acks
}

// drain passes a group's replies to send in batches. After an error, the remaining ones are queued again.
func (r *ackRouter) drain(name string, p *group.Progress, send func([]queuedAck) error) error {
	for queued := r.take(name, p); len(queued) > 0; {
		batch := queued[:min(len(queued), ackBatch)]
		if err := send(batch); err != nil {
			r.add(name, ackQueue{life: p.Life, turn: p.Turn, acks: queued})
			return err
		}
		queued = queued[len(batch):]
	}
	return nil
}

// forward sends a group's replies to the assigned region. If that is this region, the log's worker applies them.
func (r *ackRouter) forward(ctx context.Context, name string) error {
	share, ok := r.share(name)
	if !ok {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.queues, name)
		return nil
	}
	coord, to := r.log.coord, share.Turn.Region
	if to == r.log.Region || slices.Contains(coord.Regions.Silent(), to) {
		return nil
	}
	err := r.drain(name, &share.Progress, func(batch []queuedAck) error {
		forwarded := &ForwardedAcks{PositionKey: share.PositionKey, Life: share.Life, Turn: share.Turn, Acks: acksOf(batch), MarksUnprocessed: true}
		update := encode(Update{From: r.log.Region, Acks: forwarded})
		if err := coord.sync.sendAll(ctx, to, [][]byte{update}); err != nil {
			return err
		}
		for _, ack := range batch {
			if ack.confirm != nil {
				ack.confirm()
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("group %s, to %s: %w", name, to, err)
	}
	return nil
}

func acksOf(queued []queuedAck) []group.Ack {
	acks := make([]group.Ack, len(queued))
	for i, q := range queued {
		acks[i] = q.Ack
	}
	return acks
}

// unprocessedAck returns the equivalent of dedupe.UnprocessedAck.
func unprocessedAck(offset geo.Offset) group.Ack { return group.Ack{Offset: offset, Deliveries: 0} }
