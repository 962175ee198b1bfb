package logstore

import (
	"math"

	"geomq/broker/log/streams"
	"geomq/broker/store/publish"
	"geomq/broker/store/shard"
	"geomq/geo"
)

// Producers is the broker's policy for publishes.
type Producers interface {
	// Policy returns an origin's Reservation, Checker, Confirmer and Latency.
	Policy(id geo.CommitLog) publish.Part
	// Block is that of engine.Producers.
	Block(ids []geo.CommitLog) (unblock func(), err error)
}

// producers implements engine.Producers.
type producers struct{ store *Store }

func (p producers) Part(info shard.Info) publish.Part {
	definition, err := p.store.definitions.of(&info)
	if err != nil {
		return publish.Part{}
	}
	topics := streams.TopicsOf(definition)
	spread, err := streams.SpreadOf(definition)
	if len(topics) == 0 || err != nil { // the log cannot be opened with that error
		return publish.Part{}
	}
	part := p.store.cfg.Producers.Policy(info.ID)
	part.Topics = topics
	part.Spread = spread
	part.MaxMessageSize = math.MaxInt32
	if definition.MaxMsgSize > 0 {
		part.MaxMessageSize = int(definition.MaxMsgSize)
	}
	return part
}

func (producers) Changed() <-chan struct{} { return nil }

func (p producers) Block(ids []geo.CommitLog) (func(), error) {
	return p.store.cfg.Producers.Block(ids)
}
