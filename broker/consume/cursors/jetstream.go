package cursors

import (
	"cmp"
	"maps"
	"strconv"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/jsapi"
)

// Clients see every consumer of a group in JetStream's format. These keys of its metadata hold the Marks.
const (
	metaLife = "geomq.life"
	metaTurn = "geomq.turn"
)

// indefinitePause returns the end of a pause that begins at t and is not meant to expire.
func indefinitePause(t time.Time) *time.Time { return new(t.AddDate(100, 0, 0)) }

// OfGroup reports whether a consumer belongs to a consumer group.
func OfGroup(cfg *server.ConsumerConfig) bool { return cfg.Metadata[metaLife] != "" }

// LifeOf returns the Life in the marks of a group's consumer. An unparsable mark reads as zero, and will be set again.
func LifeOf(cfg *server.ConsumerConfig) uint64 {
	life, _ := strconv.ParseUint(cfg.Metadata[metaLife], 10, 64)
	return life
}

// WithConfig returns c with the settings of cfg.
func WithConfig(c server.ConsumerConfig, cfg ConsumerConfig) server.ConsumerConfig {
	c.Name = cfg.Name
	c.Durable = cfg.Name
	c.Description = "geomq group " + cfg.Name
	// Deliver from the first offset, so that the consumer can be reset to any.
	c.DeliverPolicy, c.ReplayPolicy = server.DeliverAll, server.ReplayInstant
	c.AckPolicy = server.AckExplicit
	c.AckWait = cfg.AckWait
	c.BackOff = cfg.Backoff
	c.MaxDeliver = cmp.Or(max(cfg.MaxDeliver, 0), jsapi.Unlimited)
	c.MaxAckPending = cfg.MaxAckPending
	c.FilterSubject, c.FilterSubjects = string(cfg.Topic), nil
	if len(cfg.Topics) == 1 {
		c.FilterSubject = string(cfg.Topics[0])
	} else if len(cfg.Topics) > 1 {
		c.FilterSubject, c.FilterSubjects = "", cfg.Topics.Strings()
	}
	if len(c.BackOff) > 0 {
		c.AckWait = c.BackOff[0] // as JetStream does
	}
	return c
}

// WithMarks returns c with marks in its metadata.
func WithMarks(c server.ConsumerConfig, marks Marks) server.ConsumerConfig {
	metadata := map[string]string{}
	maps.Copy(metadata, c.Metadata)
	metadata[metaLife] = strconv.FormatUint(marks.Life, 10)
	metadata[metaTurn] = strconv.FormatUint(marks.Turn, 10)
	c.Metadata = metadata
	return c
}

// ConfigOf is the inverse of WithConfig.
func ConfigOf(c *server.ConsumerConfig) ConsumerConfig {
	return ConsumerConfig{
		Name: c.Durable, Topics: jsapi.Filters(c), AckWait: c.AckWait, Backoff: c.BackOff, MaxDeliver: c.MaxDeliver, MaxAckPending: c.MaxAckPending,
	}
}

// MarksOf is the inverse of WithMarks.
func MarksOf(c *server.ConsumerConfig) Marks {
	turn, _ := strconv.ParseUint(c.Metadata[metaTurn], 10, 64) // as in LifeOf
	return Marks{Life: LifeOf(c), Turn: turn}
}
