package status

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"geomq/internal/logs"
)

// closed yields an error for each own log that is not open.
func (k *Collector) closed() iter.Seq[error] {
	return func(yield func(error) bool) {
		if why := k.Gate.For(logs.GateDuplicate); why != "" {
			yield(errors.New(why))
			return
		}
		elected := k.Logs.Broker.Elects() && k.Lead.Elsewhere() == nil
		for _, l := range k.Workers.StatusLogs() {
			if elected && l.IsOwn() && !l.IsOrigin() && !yield(fmt.Errorf("%s is not open: %s is master, but still holds it as a slave's copy", l.ID, k.Logs.Node)) {
				return
			}
			if l.IsOrigin() && !l.Opened() && !l.Queue.BrokerAway() && !l.Worker.AddedAtRuntime() && !yield(fmt.Errorf("%s is not open: %s", l.ID, l.Worker.Problem())) {
				return
			}
		}
		for _, err := range k.Placement.Stalls(k.Workers.Logs()) {
			if !yield(err) {
				return
			}
		}
	}
}

// Unready returns an error if any of the node's own logs is not open.
func (k *Collector) Unready() error { return errors.Join(slices.Collect(k.closed())...) }

// Open reports whether all own logs are open. It is cheap.
func (k *Collector) Open() bool {
	for range k.closed() {
		return false
	}
	return true
}

// Ready implements admin.Backend.
func (k *Collector) Ready() error {
	if k.Gossip.Members == nil {
		return errors.New("gossip has not been started yet")
	}
	if !k.Balancer.Drained().IsZero() {
		return errors.New("it is drained: stop its node, or return it to service with geomq broker drain --undo")
	}
	if err := k.Unready(); err != nil {
		return err
	}
	return k.Lead.Unready()
}

// Lease implements admin.Backend.
func (k *Collector) Lease() (left time.Duration, elected bool) { return k.Lead.Lease() }
