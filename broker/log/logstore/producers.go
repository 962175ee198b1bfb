package logstore

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/logdef"
	"geomq/broker/server/jsapi"
	"geomq/broker/store/publish"
	"geomq/broker/store/shard"
	"geomq/geo"
)

// Producers is the broker's policy for publishes.
type Producers interface {
	// Policy returns an origin's Reservation, Checker, Confirmer and Latency.
	Policy(id geo.CommitLog, replicated bool) publish.Part
	// Block is that of engine.Producers.
	Block(topics geo.Topics) (unblock func(), err error)
}

// producers implements engine.Producers.
type producers struct{ store *Store }

func (p producers) Part(info shard.Info) publish.Part {
	definition, err := p.store.definitions.of(&info)
	if err != nil {
		return publish.Part{}
	}
	if !p.store.admitting.Load() {
		return publish.Part{}
	}
	if elected := p.store.cfg.Elected; elected != nil && p.store.Clustered() { // the engine asks for all parts in each new term
		elected(info.ID)
	}
	topics := logdef.TopicsOf(definition)
	spread, err := logdef.SpreadOf(definition)
	if len(topics) == 0 || err != nil { // the log cannot be opened with that error
		return publish.Part{}
	}
	part := p.store.cfg.Producers.Policy(info.ID, definition.Replicas > 1)
	part.Topics = topics
	part.Spread = spread
	part.MaxMessageSize = math.MaxInt32
	if definition.MaxMsgSize > 0 {
		part.MaxMessageSize = int(definition.MaxMsgSize)
	}
	return part
}

func (p producers) Changed() <-chan struct{} { return p.store.admitted.Receive() }

func (p producers) Block(topics geo.Topics) (func(), error) {
	return p.store.cfg.Producers.Block(topics)
}

// AwaitProducers is engine.Engine.AwaitProducers.
func (s *Store) AwaitProducers(ctx context.Context) {
	if e := s.engine.Load(); e != nil {
		e.AwaitProducers(ctx)
	}
}

// checkOverlap returns a *jsapi.ConflictError if a log would begin to capture subjects of another one, which would store their
// messages twice. It knows the logs of which this broker has a copy.
func (s *Store) checkOverlap(id geo.CommitLog, before, next *server.StreamConfig) error {
	e := s.engine.Load()
	if e == nil || len(logdef.TopicsOf(next)) == 0 || slices.Equal(before.Subjects, next.Subjects) {
		return nil
	}
	var wanted geo.Topics
	for _, subject := range next.Subjects {
		wanted = append(wanted, geo.Topic(subject))
	}
	for info := range e.Copies() {
		if info.ID == id || info.Config.Replica || !isLog(info) {
			continue
		}
		other, err := s.definitions.of(info)
		if err != nil {
			continue
		}
		if slices.ContainsFunc(other.Subjects, func(subject string) bool { return wanted.Overlaps(geo.Topic(subject)) }) {
			return &jsapi.ConflictError{Stream: id.Stream(), Differences: []string{
				fmt.Sprintf("%s already captures some of its topics %q", info.ID, logdef.TopicsOf(next))}}
		}
	}
	return nil
}

// Queued returns the size of the publishes that wait for their commit at this broker.
func (s *Store) Queued() int64 {
	if e := s.engine.Load(); e != nil {
		return e.Queued()
	}
	return 0
}

// DiscardQueued drops the publishes to single copies that wait for the disk, without a reply. Other changes that wait with them
// fail with a temporary error.
func (s *Store) DiscardQueued() {
	if e := s.engine.Load(); e != nil {
		e.DiscardQueued()
	}
}
