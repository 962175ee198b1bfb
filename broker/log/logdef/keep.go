package logdef

import (
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/jsapi"
	"geomq/geo"
)

// Keep protects an existing origin from a LogConfig that may be outdated: the stream keeps its higher limits, its further
// topics and its further copies.
type Keep struct {
	// Copies is the highest number of copies to keep.
	Copies int
	// Taken are the topics of other logs, which the stream must release.
	Taken geo.Topics
}

// Keeping returns c with the settings of have that c.Keep protects.
func (c LogConfig) Keeping(have *server.StreamConfig) LogConfig {
	if c.Keep == nil || Role(have.Metadata[jsapi.MetaRole]) != Origin {
		return c
	}
	limits := Unfence(*have)
	c.MaxAge = geo.HigherLimit(c.MaxAge, limits.MaxAge)
	c.MaxBytes = geo.HigherLimit(c.MaxBytes, limits.MaxBytes)
	c.MaxEntries = geo.HigherLimit(c.MaxEntries, limits.MaxMsgs)
	kept := geo.Topics(nil).With(TopicsOf(have), c.Keep.Taken)
	c.Topics = kept.With(c.Topics, nil) // of two topics that overlap partly, the stream's stays
	c.Replicas = max(c.Replicas, min(have.Replicas, c.Keep.Copies))
	return c
}

// Applied reports whether an origin has exactly the limits and topics of c, and no further copies that c.Keep protects.
func (c LogConfig) Applied(have *server.StreamConfig) bool {
	limits := Unfence(*have)
	sameLimits := limits.MaxAge == c.MaxAge && limit(limits.MaxBytes) == limit(c.MaxBytes) && limit(limits.MaxMsgs) == limit(c.MaxEntries)
	sameTopics := IsFenced(have) || slices.Equal(slices.Sorted(slices.Values(TopicsOf(have))), slices.Sorted(slices.Values(c.Topics)))
	return sameLimits && sameTopics && c.Keeping(have).Replicas == c.Replicas
}
