package configs

import (
	"time"

	"geomq/geo"
)

// OrderLog returns the implicit log in which each region records its order of a log's messages. A record is written after
// its messages, and is smaller, so with the same limits it usually outlasts them.
func (c *Config) OrderLog(log *Log) Log {
	order := Log{
		Name: log.Name.OrderLog(), Topics: []geo.Topic{geo.Topic(log.Name.OrderSubject())}, Regions: log.Regions,
		Mode: log.Mode, Copies: log.Copies, Flush: FlushAsync, DedupeWindow: time.Second, Queues: 1, Retention: log.Retention,
	}
	// The log's limits apply to each origin and queue, but one order covers all of them.
	parts := int64(len(log.Regions) * max(log.Queues, 1))
	order.Retention.MaxEntries = scaledLimit(order.Retention.MaxEntries, parts)
	order.Retention.MaxBytes = scaledLimit(order.Retention.MaxBytes, Bytes(parts))
	switch {
	case c.Broker.Clustered():
		order.Mode = ModeSync // every broker's readers depend on it
	case c.Broker.Elects():
		order.Mode = ModeAsync // no producer waits for it
	}
	c.fillLog(&order)
	return order
}

// scaledLimit returns limit times factor, or 0 for no limit if that overflows.
func scaledLimit[T ~int64](limit, factor T) T {
	if factor == 0 || limit*factor/factor != limit {
		return 0
	}
	return limit * factor
}
