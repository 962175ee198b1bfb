package consumers

import (
	"context"
	"errors"
	"sync"
	"time"

	"geomq/broker/consume/consumers/driver"
	"geomq/broker/consume/consumers/legacy"
	"geomq/broker/consume/cursors"
	"geomq/broker/server/rpc"
	"geomq/geo"
	"geomq/internal/sys"
)

// drivers finds the driver that has a consumer on one part, and converts consumers from one driver to the other.
type drivers struct {
	id         geo.CommitLog
	manager    *Manager
	cursors    cursors.Driver
	legacy     legacy.Driver
	converting *conversionState
}

// conversionState is locked for writing while consumers of a part change their driver, and for reading while legacy is used.
type conversionState struct {
	sync.RWMutex
	limits sync.Map // has the limit of each consumer that has one, which JetStream does not report
}

func (m *Manager) driversOf(id geo.CommitLog) drivers {
	lock, known := m.locks.Load(id)
	if !known {
		lock, _ = m.locks.LoadOrStore(id, new(conversionState))
	}
	return drivers{id: id, manager: m, cursors: m.service.Driver(id), legacy: legacy.New(id, m.api), converting: lock.(*conversionState)}
}

// isAbsent reports whether an error of the cursors means that the cursor does not exist. A leader that runs an earlier release
// does not respond to them.
func (d *drivers) isAbsent(err error) bool {
	m := d.manager
	switch {
	case !errors.Is(err, cursors.ErrNoLeader):
		return errors.Is(err, ErrNoConsumer)
	case m.usesCursors():
		return false
	case !m.service.HasStateStream():
		return true
	}
	return errors.Is(err, rpc.ErrNoResponder) && m.Count(d.id.Stream()) == 0 // otherwise the part has an election
}

// isUndecided reports whether the cursors could not determine whether they have a consumer.
func isUndecided(err error) bool {
	return errors.Is(err, cursors.ErrNoLeader) || errors.Is(err, cursors.ErrConverting)
}

// do runs an operation with the driver that has its consumer. It waits for an election or a conversion.
func (d *drivers) do(ctx context.Context, operation func(driver.Driver) error) error {
	return whileUndecided(ctx, func() error {
		err := operation(d.cursors)
		if !errors.Is(err, ErrNoConsumer) && !isUndecided(err) {
			return err
		}
		d.converting.RLock()
		defer d.converting.RUnlock()
		legacyErr := operation(d.legacy)
		if !errors.Is(legacyErr, ErrNoConsumer) {
			return legacyErr
		}
		err = operation(d.cursors) // the consumer may just have been converted
		if d.isAbsent(err) {
			return legacyErr
		}
		return err
	})
}

func whileUndecided(ctx context.Context, attempt func() error) error {
	backoff := sys.Backoff{Min: 10 * time.Millisecond, Max: 100 * time.Millisecond}
	for began := time.Now(); ; {
		err := attempt()
		if !isUndecided(err) || time.Since(began) > electionTimeout || !sys.Sleep(ctx, backoff.Next()) {
			return err
		}
	}
}

// electionTimeout limits the wait for a part's leader. Clients wait 5 s for a response.
const electionTimeout = 3 * time.Second

// isConverted reports, without a request, that no group has a JetStream consumer. Each copy of the part would have that.
func (d *drivers) isConverted() bool {
	store, err := d.manager.api.LocalStore(d.id.Stream())
	return err == nil && d.manager.usesCursors() && len(driver.JetStreamGroups(store)) == 0
}

// create creates a consumer that neither driver has.
func (d *drivers) create(ctx context.Context, cfg Config) (c Consumer, err error) {
	d.converting.RLock()
	defer d.converting.RUnlock()
	s := d.manager.service
	if !d.manager.usesCursors() || (!s.HasStateStream() && s.Prepare(ctx) != nil) {
		return d.legacy.Create(ctx, cfg)
	}
	err = whileUndecided(ctx, func() error {
		c, err = d.cursors.Create(ctx, cfg)
		return err
	})
	return c, err
}

// list returns the consumers of both drivers.
func (d *drivers) list(ctx context.Context) (all []Consumer, err error) {
	if d.id.Log.Internal() {
		return nil, nil
	}
	d.converting.RLock()
	defer d.converting.RUnlock()
	err = d.queryCursors(ctx, func() (err error) {
		all, err = d.cursors.Consumers(ctx)
		return err
	})
	if err != nil {
		return nil, err
	}
	if d.isConverted() {
		return all, nil
	}
	others, err := d.legacy.Consumers(ctx)
	return append(all, others...), err
}

// queryCursors runs a query about all cursors of the part. It succeeds if the part's leader does not support cursors.
func (d *drivers) queryCursors(ctx context.Context, query func() error) error {
	return whileUndecided(ctx, func() error {
		if err := query(); !d.isAbsent(err) {
			return err
		}
		return nil
	})
}
