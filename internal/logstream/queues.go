package logstream

import (
	"strings"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
)

const (
	metaEpochs = "geomq.epochs"
	metaSpread = "geomq.spread"
	metaTopics = "geomq.topics"
)

// Spread returns the partitioning of the log that a stream is a queue of. It is zero for unpartitioned logs and for
// replicas.
func Spread(c *jetstream.StreamConfig) geo.Spread {
	s, err := geo.ParseSpread(c.Metadata[metaSpread])
	if err != nil {
		return geo.Spread{}
	}
	return s
}

// Topics returns the topics that producers publish to. For a queue of a partitioned log, these differ from the stream's
// subjects.
func Topics(c *jetstream.StreamConfig) []string {
	if Spread(c).Several() {
		return strings.Fields(c.Metadata[metaTopics])
	}
	return c.Subjects
}

// LogOf returns the name of a stream without its queue, e.g. ORDERS@us-east.
func LogOf(stream string) string {
	c, err := geo.ParseCommitLog(stream)
	if err != nil {
		return stream
	}
	c.Queue = geo.SoleQueue
	return c.Stream()
}

// Epochs returns the epoch table in a stream's metadata, or nil.
func Epochs(c *jetstream.StreamConfig) geo.Epochs {
	epochs, err := geo.ParseEpochs(c.Metadata[metaEpochs])
	if err != nil {
		return nil
	}
	return epochs
}
