package engine

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"geomq/broker/server/wire"
	"geomq/broker/store/publish"
	"geomq/broker/store/shard"
	"geomq/geo"
	"geomq/internal/sys"
)

const (
	// drainTimeout limits the time for which a handover blocks producers before the transfer, and transferTimeout the transfer.
	drainTimeout    = 5 * time.Second
	transferTimeout = 2 * time.Second
	// maxSuccessorLag is the number of entries by which a chosen successor may be behind.
	maxSuccessorLag = 16
	// gateDelay lets the publishes that have just passed a broker's gate reach its route. That takes microseconds, unless a
	// connection's goroutine is preempted.
	gateDelay = 50 * time.Millisecond
	// echoPrefix begins a random subject in the logs' account, where clients may not use it. Its subscriber only replies.
	echoPrefix   = "geomq.handover."
	echoInterval = 2 * time.Millisecond
	echoTimeout  = 100 * time.Millisecond

	relieveInterval = 200 * time.Millisecond
)

// handover is a request to the goroutine of a term.
type handover struct {
	successor string
	result    chan error
}

// Transfer makes a broker the leader of a replicated shard, once it has a member that has caught up. Rebalance may undo that.
func (e *Engine) Transfer(ctx context.Context, name, broker string) error {
	err := fmt.Errorf("%w: name a replicated shard, and a broker of the region", ErrInvalid)
	if (name == controlShard || copiesOf(name) > 1) && !e.directory.Load().isLost(broker) {
		err = e.retry(ctx, func() error { return e.transfer(ctx, name, broker) }, ErrUnavailable)
	}
	if err != nil {
		return fmt.Errorf("hand shard %s over to broker %s: %w", name, broker, err)
	}
	return nil
}

func (e *Engine) transfer(ctx context.Context, name, broker string) error {
	_, err := e.forward(ctx, &call{Op: opHandOver, Shard: name, Successor: broker})
	return err
}

// relieve asks for the leadership of a shard that this broker should lead, if the leader is being evacuated.
func (r *replica) relieve(ctx context.Context) {
	e := r.engine
	for sys.Tick(ctx, relieveInterval) && !e.closing.Load() {
		d := e.directory.Load()
		leader := r.member.Status().Leader
		if leader != "" && d.leaders[r.name] == e.cfg.Broker && !slices.Contains(d.placements[r.name], leader) {
			_ = e.transfer(ctx, r.name, e.cfg.Broker) // it fails until this member has caught up
		}
	}
}

func (t *term) requestHandover(ctx context.Context, successor string) error {
	h := handover{successor: successor, result: make(chan error, 1)}
	select {
	case t.handovers <- h:
		return <-h.result
	case <-t.writer.Done():
	case <-ctx.Done():
	}
	return errNoLeader(t.replica.name)
}

// handOver drains s, and transfers the leadership. Without a wanted broker it takes the best one, and drains s even if there is none.
func (t *term) handOver(ctx context.Context, s *publish.Server, parts map[geo.CommitLog]servedPart, wanted string) (drained bool, _ error) {
	r := t.replica
	peers, successor := t.findSuccessor(ctx, wanted)
	switch {
	case sys.IsClosed(t.writer.Done()):
		return false, errNoLeader(r.name)
	case wanted == r.engine.cfg.Broker:
		return false, nil
	case wanted != "" && successor == "":
		return false, fmt.Errorf("%w: broker %s has no member of shard %s that has caught up", ErrUnavailable, wanted, r.name)
	}
	var open geo.Topics
	for _, served := range parts {
		open = append(open, served.topics...)
	}
	if err := t.drain(ctx, open, peers, s.Drain); err != nil {
		r.engine.cfg.Log.Warn("could not drain a shard before its handover, so some publishes may time out", "shard", r.name, "error", err)
	}
	if successor == "" {
		return true, nil
	}

	// The end of the term cancels ctx. This member must keep running until its successor is elected, which may need its vote.
	r.member.Transfer(successor)
	waiting, cancel := context.WithTimeout(r.engine.tasks.ctx, transferTimeout)
	defer cancel()
	if !sys.Poll(waiting, echoInterval, func() bool { return r.member.Status().Leader == successor }) {
		return true, fmt.Errorf("%w: broker %s has not taken over within %s", ErrUnknown, successor, transferTimeout)
	}
	return true, nil
}

// findSuccessor returns the other brokers that are up, and the most advanced one that could take over, or "".
func (t *term) findSuccessor(ctx context.Context, wanted string) (peers []string, successor string) {
	r := t.replica
	d := r.engine.directory.Load()
	var longest uint64
	if own := r.Applied().Index; wanted != "" && own > maxSuccessorLag {
		longest = own - maxSuccessorLag
	}
	others := slices.DeleteFunc(slices.Clone(d.region), func(broker string) bool { return broker == r.engine.cfg.Broker })
	for broker, answer := range r.engine.survey(ctx, others, r.name) {
		peers = append(peers, broker)
		if r.member == nil || answer.Closing || len(answer.Reports) == 0 || (wanted != "" && wanted != broker) {
			continue
		}
		report := answer.Reports[0]
		isVoter := slices.Contains(r.member.Status().Members, shard.Member{ID: report.ID, Broker: broker})
		if isVoter && report.Leader == r.engine.cfg.Broker && report.Applied > longest {
			successor = broker
			longest = report.Applied
		}
	}
	return peers, successor
}

// drain has stop end the subscriptions of some parts, without dropping a publish. A server drops a routed message that has no subscriber any more, so
// the other brokers must stop routing first. They block their producers for as long as a subject has a subscriber:
//
//  1. Subscribe to that subject.
//  2. Each peer blocks its producers, and then sends a request there. That follows their last publishes over the same route.
//  3. Call stop.
//  4. Unsubscribe. The peers learn of that after the end of those subscriptions, so their producers keep getting "no responders".
func (t *term) drain(ctx context.Context, topics geo.Topics, peers []string, stop func(context.Context) error) error {
	e := t.replica.engine
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	if len(topics) == 0 || len(peers) == 0 {
		return stop(ctx)
	}
	conn, err := wire.Dial(ctx, e.cfg.App.Wire())
	if err != nil {
		return err
	}
	defer conn.Close()
	subject := echoPrefix + rand.Text()
	if _, err := conn.Subscribe(subject, func(m *wire.Msg) { _ = conn.PublishParts(wire.Pub{Subject: m.Reply}) }); err != nil {
		return err
	}

	blocking, cancel := context.WithTimeout(ctx, drainTimeout/2)
	defer cancel()
	errs := make([]error, len(peers))
	var calls sync.WaitGroup
	for i, peer := range peers {
		calls.Go(func() { _, errs[i] = e.ask(blocking, peer, &call{Op: opBlock, Topics: topics, Subject: subject}) })
	}
	calls.Wait()
	return errors.Join(append(errs, stop(ctx))...)
}

// blockProducers is a peer's side of drain. It returns after step 2, and unblocks the producers in the background.
func (e *Engine) blockProducers(ctx context.Context, topics geo.Topics, subject string) error {
	conn, err := wire.Dial(ctx, e.cfg.App.Wire())
	if err != nil {
		return err
	}
	unblock, err := e.cfg.Producers.Block(topics)
	if err != nil {
		return errors.Join(err, conn.Close())
	}
	deadline := time.Now().Add(drainTimeout)
	// awaitEcho repeats a request until its result is wanted, and reports false at the deadline.
	awaitEcho := func(ctx context.Context, timeout time.Duration, wanted error) bool {
		ctx, cancel := context.WithDeadline(ctx, deadline)
		defer cancel()
		return sys.Poll(ctx, echoInterval, func() bool {
			attempt, cancel := context.WithTimeout(ctx, timeout)
			defer cancel()
			_, err := conn.Request(attempt, subject, nil, nil)
			return errors.Is(err, wanted)
		})
	}
	finish := func(ctx context.Context) {
		awaitEcho(ctx, echoTimeout, wire.ErrNoResponders)
		unblock()
		_ = conn.Close() // it has nothing to write
	}

	sys.Sleep(ctx, gateDelay)
	if !awaitEcho(ctx, drainTimeout, nil) {
		err = fmt.Errorf("%w: broker %s has no route to the shard's leader", ErrUnavailable, e.cfg.Broker)
	}
	if !e.tasks.start(finish) {
		finish(e.tasks.ctx)
	}
	return err
}
