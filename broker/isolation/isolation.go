package isolation

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"geomq/broker/embedded"
	"geomq/broker/gate"
	"geomq/broker/inventory"
	"geomq/broker/jsapi"
	"geomq/broker/placement"
	"geomq/geo"
)

// Config says which broker may be isolated at its start. Fields that aren't explained are as in
// broker.Config.
type Config struct {
	Name, Data string
	Alone      bool // in its cluster: there is nobody to keep anything from
	Strange    bool
	Shut       []geo.Topic
	Noted      func(geo.CommitLog) (seen, ceiling geo.Offset)
	Secret     []byte
}

// Isolation is what a broker's servers keep to themselves.
type Isolation struct {
	cfg      Config
	subjects []string // that the first server has no part in
	next     []string // what the server that is about to start hides
	hidden   atomic.Pointer[[]string]
	api      *jsapi.Client
	held     *inventory.Inventory
}

// New finds out what the first server is to have no part in.
func New(cfg Config) (i *Isolation, err error) {
	i = &Isolation{cfg: cfg}
	if cfg.Alone {
		return i, nil
	}
	if i.cfg.Noted != nil {
		if i.subjects, err = GroupSubjects(cfg.Data); len(i.subjects) == 0 {
			i.cfg.Noted = nil // it had no part in anything
		}
	}
	if i.cfg.Strange {
		i.subjects = append(i.subjects, gate.QueueSubject+">", gate.RoutedSubject+">")
		for _, topic := range i.cfg.Shut {
			i.subjects = append(i.subjects, string(topic))
		}
	}
	return i, err
}

// Meet returns when the queues that the cluster has the first server keep are there, and logs
// in doubt are closed. again says that the server is to be started again, to take part. If that
// is cut off, New has to be told again what it was told.
func (i *Isolation) Meet(ctx context.Context, api *jsapi.Client, held *inventory.Inventory) (again bool, err error) {
	if len(i.subjects) == 0 {
		return false, nil
	}
	i.api, i.held = api, held
	began := time.Now()
	err = api.Await(ctx, "what the cluster has this broker keep", func() error { return i.hasItsStreams(ctx, time.Since(began) > strangePatience) })
	if err == nil {
		err = i.doubtOwn(ctx)
	}
	if err != nil {
		return false, fmt.Errorf("%w: learn what the cluster has it keep: %w", embedded.ErrStart, err)
	}
	i.subjects = nil
	return true, nil
}

// strangePatience is how long a stream is waited for that nobody answers for. This server
// makes its own within moments once it knows what the cluster does; others may have to
// wait for brokers that are away.
const strangePatience = 10 * time.Second

// hasItsStreams returns errNotYet where the cluster knows of a stream to be kept here
// that this server doesn't have yet, or may have as it was. Where it is late, streams that
// may be anybody's are not waited for.
func (i *Isolation) hasItsStreams(ctx context.Context, late bool) error {
	if !i.api.Server().JetStreamIsCurrent() {
		return jsapi.ErrNotYet
	}
	if !i.cfg.Strange {
		return nil
	}
	missing, err := i.api.Missing(ctx)
	if err != nil {
		return err
	}
	own, err := i.held.Streams()
	for _, c := range own {
		delete(missing, c.Name)
	}
	for _, info := range missing {
		if info == nil && !late || info != nil && placement.HomeOf(info.Config.Placement) == i.cfg.Name {
			return jsapi.ErrNotYet
		}
	}
	return err
}
