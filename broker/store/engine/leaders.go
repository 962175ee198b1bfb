package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"geomq/internal/sys"
)

// stallInterval is the time between two calls of Config.Stalled.
const stallInterval = 200 * time.Millisecond

// HandOver transfers the replicated shards that this broker leads to brokers that fit accepts. progress receives numbers of logs.
// After an error, call it again.
func (e *Engine) HandOver(ctx context.Context, fit func(broker string) bool, progress func(done, total int)) error {
	led := e.ledReplicas()
	counts := make([]int, len(led))
	total := 0
	for i, r := range led {
		counts[i] = len(r.logs())
		total += counts[i]
	}
	done := 0
	var errs []error
	for i, r := range led {
		if done < total {
			progress(done, total)
		}
		if err := r.handOver(ctx, fit); err != nil {
			errs = append(errs, fmt.Errorf("hand shard %s over: %w", r.name, err))
			continue
		}
		done += counts[i]
	}
	if len(errs) == 0 {
		progress(total, total)
	}
	return errors.Join(errs...)
}

// handOver tries the brokers that lead the fewest shards first.
func (r *replica) handOver(ctx context.Context, fit func(broker string) bool) error {
	e := r.engine
	leads := map[string]int{}
	for _, s := range e.Shards() {
		if copiesOf(s.Shard) > 1 {
			leads[s.Leader]++
		}
	}
	candidates := slices.Clone(e.directory.Load().placements[r.name])
	slices.SortStableFunc(candidates, func(a, b string) int { return cmp.Compare(leads[a], leads[b]) })
	err := fmt.Errorf("%w: none of its other brokers is in service", ErrUnavailable)
	for _, broker := range candidates {
		if broker != e.cfg.Broker && r.isLeader() && fit(broker) {
			_, err = e.ask(ctx, e.cfg.Broker, &call{Op: opHandOver, Shard: r.name, Successor: broker})
		}
	}
	if !r.isLeader() {
		return nil
	}
	return err
}

// Rebalance transfers a shard that this broker leads to the broker that should lead it, if fit accepts that one. It reports whether it did.
func (e *Engine) Rebalance(ctx context.Context, fit func(broker string) bool) (moved bool, _ error) {
	for _, r := range e.ledReplicas() {
		preferred := e.directory.Load().leaders[r.name]
		if preferred == "" || preferred == e.cfg.Broker || !fit(preferred) {
			continue
		}
		_, err := e.ask(ctx, e.cfg.Broker, &call{Op: opHandOver, Shard: r.name, Successor: preferred})
		if errors.Is(err, ErrUnavailable) { // it has yet to catch up
			continue
		}
		if err != nil {
			return false, fmt.Errorf("hand shard %s over to broker %s: %w", r.name, preferred, err)
		}
		return true, nil
	}
	return false, nil
}

// ledReplicas returns the replicated shards that this broker takes itself for the leader of.
func (e *Engine) ledReplicas() []*replica {
	return slices.DeleteFunc(e.replicas(), func(r *replica) bool { return r.member == nil || !r.isLeader() })
}

func (r *replica) isLeader() bool { return r.member.Status().Leader == r.engine.cfg.Broker }

// watchDisk gives up the leaderships while the disk is stalled. A member that is blocked in a write cannot do so, and is deposed by an
// election without noticing. Its term must still end its subscriptions, or both leaders would answer the producers.
func (e *Engine) watchDisk(ctx context.Context) {
	for sys.Tick(ctx, stallInterval) {
		stalled := e.cfg.Stalled()
		if e.stalled.Swap(stalled) != stalled {
			e.changed.Notify()
		}
		if !stalled {
			continue
		}
		for _, r := range e.ledReplicas() {
			r.member.Transfer("")
		}
	}
}

// isWithdrawn reports whether this broker must leave the shard's producers and consumers to another one.
func (r *replica) isWithdrawn() bool { return r.member != nil && r.engine.stalled.Load() }

// knownLeader returns the broker that has led a shard most recently as far as this one knows, or "".
func (e *Engine) knownLeader(name string) string {
	if broker, isSolo := brokerOfSolo(name); isSolo {
		return broker
	}
	if r, _ := e.replica(name); r != nil {
		return r.member.Status().Leader
	}
	if located, found := e.located.Load(name); found {
		return located.(string)
	}
	return ""
}

// readAtKnownLeader saves the survey of locate. Unlike a change, a read can be repeated if it was sent to a broker that is down.
func (e *Engine) readAtKnownLeader(ctx context.Context, c *call) (reply, error) {
	leader := e.knownLeader(c.Shard)
	switch leader {
	case "":
		return reply{}, errNoLeader(c.Shard)
	case e.cfg.Broker:
		return e.ask(ctx, leader, c)
	}
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	if r, _ := e.replica(c.Shard); r != nil && r.canAnswer(&c.Query) {
		state, err := r.awaitCurrent(ctx)
		if err == nil && r.canAnswer(&c.Query) { // the part may have changed meanwhile
			return r.reply(&c.Query, state)
		}
		if err != nil && !errors.Is(err, errLagging) {
			return reply{}, err
		}
	}
	return e.ask(ctx, leader, c)
}

// isConnected reports false if a call certainly cannot reach a broker.
func (e *Engine) isConnected(broker string) bool {
	if broker == e.cfg.Broker || e.cfg.HasInterest == nil {
		return true
	}
	return e.cfg.HasInterest(e.transport.prefixTo(broker) + laneCalls)
}
