package cursors

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/consumers/driver"
	"geomq/broker/consume/cursors/machine"
	"geomq/geo"
	"geomq/geo/group"
)

// The methods in this file convert between cursors and JetStream consumers. They work only at the part's leader.

func (d Driver) local(ctx context.Context, operation func(*part) error) error {
	p := d.service.lead(d.stream)
	if p == nil {
		return ErrNoLeader
	}
	return p.do(ctx, operation)
}

// LocalNames returns the names of all cursors, and of the suspended ones. It returns none at another broker.
func (d Driver) LocalNames(ctx context.Context) (all, suspended []string) {
	if n, _ := d.service.Count(d.stream); n == 0 {
		return nil, nil
	}
	_ = d.local(ctx, func(p *part) error {
		all = make([]string, 0, len(p.consumers))
		for name, c := range p.consumers {
			all = append(all, name)
			if c.suspended {
				suspended = append(suspended, name)
			}
		}
		return nil
	})
	return all, suspended
}

// Suspend queues the requests for a cursor until Activate or Discard, and returns its state. If there is no such cursor yet, the
// info is nil. keepQueued keeps the requests of an earlier suspension.
//
// A suspension is not stored: the next leader suspends the cursors that also have a JetStream consumer.
func (d Driver) Suspend(ctx context.Context, name string, keepQueued bool) (info *server.ConsumerInfo, state group.Snapshot, err error) {
	err = d.local(ctx, func(p *part) error {
		c := p.consumers[name]
		if c == nil {
			c = p.add(name)
		}
		if !keepQueued {
			c.deferred = nil
		}
		c.suspended = true
		if c.cursor != nil {
			info = c.info(time.Now())
			state = c.cursor.Snapshot()
		}
		return nil
	})
	return info, state, err
}

// Commit writes a batch, even if nothing has changed.
func (d Driver) Commit(ctx context.Context) error {
	return d.local(ctx, func(p *part) error {
		p.mustCommit = true
		return nil
	})
}

// Import stores the state of a JetStream consumer in its suspended cursor.
func (d Driver) Import(ctx context.Context, info *server.ConsumerInfo, state group.Snapshot, limit geo.Offset) error {
	marks := driver.MarksOf(info.Config)
	settings := machine.Settings{
		Created: info.Created, MaxWaiting: info.Config.MaxWaiting, Life: marks.Life, Turn: marks.Turn, Paused: info.Paused,
		Limit: limit, Inherited: state.Last,
	}
	settings, err := withConfig(settings, driver.ConfigOf(info.Config))
	if err != nil {
		return err
	}
	state.Pending = slices.DeleteFunc(state.Pending, func(p group.Pending) bool { return p.Offset > state.Last })
	cursor := machine.New(settings)
	cursor.Restore(state)
	return d.local(ctx, func(p *part) error {
		c := p.consumers[info.Name]
		if c == nil || !c.suspended { // the part has been loaded again
			return ErrNoLeader
		}
		c.setCursor(cursor)
		c.record()
		p.mustCommit = true
		return nil
	})
}

// Activate ends a suspension after the JetStream consumer is gone. That consumer may have answered the queued pull requests,
// so their members are asked to pull again.
func (d Driver) Activate(ctx context.Context, name string) error {
	return d.local(ctx, func(p *part) error {
		c := p.consumers[name]
		if c == nil || !c.suspended {
			return nil
		}
		if c.cursor == nil {
			p.remove(c)
			return nil
		}
		c.suspended = false
		c.schedule()
		for _, in := range c.takeRequests() {
			if !in.isPull() {
				c.receive(&in, time.Now())
			} else if in.reply != "" {
				p.out.sendStatus(in.reply, statusLeadershipChange, false)
			}
		}
		return nil
	})
}

// Discard removes a cursor, if it exists, and passes its requests to the JetStream consumer of the same name.
func (d Driver) Discard(ctx context.Context, name string) error {
	return d.local(ctx, func(p *part) error {
		if c := p.consumers[name]; c != nil {
			p.forward(c.takeRequests())
			p.remove(c)
			p.mustCommit = true
		}
		return nil
	})
}

// Export returns the cursors in the form in which a backup has JetStream consumers.
func (d Driver) Export(ctx context.Context) (all []server.SnapshotConsumerState, err error) {
	err = d.local(ctx, func(p *part) error {
		for _, name := range slices.Sorted(maps.Keys(p.consumers)) {
			if c := p.consumers[name]; !c.suspended {
				all = append(all, c.export())
			}
		}
		return nil
	})
	return all, err
}
