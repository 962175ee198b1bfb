package cursors

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/cursors/machine"
	"geomq/geo/group"
)

// The methods in this file import and export cursors as JetStream consumers. They work only at the part's leader. Package upgrade
// explains the order in which an import calls them.

func (c Client) local(ctx context.Context, operation func(*part) error) error {
	p := c.service.lead(c.stream)
	if p == nil {
		return ErrNoLeader
	}
	return p.do(ctx, operation)
}

// Suspended returns the names of the suspended cursors. It returns none at another broker.
func (c Client) Suspended(ctx context.Context) (names []string) {
	if n, _ := c.service.Count(c.stream); n == 0 {
		return nil
	}
	_ = c.local(ctx, func(p *part) error {
		for name, consumer := range p.consumers {
			if consumer.suspended {
				names = append(names, name)
			}
		}
		return nil
	})
	return names
}

// Suspend queues the requests for a cursor until Activate, even if the cursor does not exist yet.
//
// A suspension is not stored: the next leader suspends the cursors that also have a JetStream consumer.
func (c Client) Suspend(ctx context.Context, name string) error {
	return c.local(ctx, func(p *part) error {
		consumer := p.consumers[name]
		if consumer == nil {
			consumer = p.add(name)
		}
		consumer.suspended = true
		// The JetStream consumer has received the requests of an earlier attempt too. Only those that complete a message are
		// safe to repeat, and the others would fill the queue while an import keeps failing.
		consumer.deferred = slices.DeleteFunc(consumer.deferred, func(in input) bool { return !in.completes() })
		return nil
	})
}

// Commit writes a batch, even if nothing has changed.
func (c Client) Commit(ctx context.Context) error {
	return c.local(ctx, func(p *part) error {
		p.mustCommit = true
		return nil
	})
}

// Import stores the state of a JetStream consumer in its suspended cursor, which is then paused.
func (c Client) Import(ctx context.Context, info *server.ConsumerInfo, state group.Snapshot) error {
	marks := MarksOf(info.Config)
	settings := machine.Settings{
		Created: info.Created, MaxWaiting: info.Config.MaxWaiting, Life: marks.Life, Turn: marks.Turn, Paused: true, Inherited: state.Last,
	}
	settings, err := withConfig(settings, ConfigOf(info.Config))
	if err != nil {
		return err
	}
	state.Pending = slices.DeleteFunc(state.Pending, func(p group.Pending) bool { return p.Offset > state.Last })
	cursor := machine.New(settings)
	cursor.Restore(state)
	return c.local(ctx, func(p *part) error {
		consumer := p.consumers[info.Name]
		if consumer == nil || !consumer.suspended { // the part has been loaded again
			return ErrNoLeader
		}
		if !p.out.replicated { // see part.load
			cursor.Truncate(p.source.end)
		}
		consumer.setCursor(cursor)
		for i := range consumer.deferred {
			consumer.completeWhileSuspended(&consumer.deferred[i])
		}
		consumer.record()
		p.mustCommit = true
		return nil
	})
}

// Activate ends a suspension after the JetStream consumer is gone. That consumer may have answered the queued pull requests,
// so their members are asked to pull again.
func (c Client) Activate(ctx context.Context, name string) error {
	return c.local(ctx, func(p *part) error {
		consumer := p.consumers[name]
		if consumer == nil || !consumer.suspended {
			return nil
		}
		if consumer.cursor == nil {
			p.remove(consumer)
			return nil
		}
		consumer.suspended = false
		consumer.schedule()
		for _, in := range consumer.takeRequests() {
			if !in.isPull() {
				consumer.receive(&in, time.Now())
			} else if in.reply != "" {
				p.out.sendStatus(in.reply, statusLeadershipChange, false)
			}
		}
		return nil
	})
}

// Discard removes a cursor, if it exists, and passes its requests to the JetStream consumer of the same name.
func (c Client) Discard(ctx context.Context, name string) error {
	return c.local(ctx, func(p *part) error {
		if consumer := p.consumers[name]; consumer != nil {
			p.forward(consumer.takeRequests())
			p.remove(consumer)
			p.mustCommit = true
		}
		return nil
	})
}

// Export returns the cursors in the form in which a backup has JetStream consumers.
func (c Client) Export(ctx context.Context) (all []server.SnapshotConsumerState, err error) {
	err = c.local(ctx, func(p *part) error {
		for _, name := range slices.Sorted(maps.Keys(p.consumers)) {
			if consumer := p.consumers[name]; !consumer.suspended {
				all = append(all, consumer.export())
			}
		}
		return nil
	})
	return all, err
}
