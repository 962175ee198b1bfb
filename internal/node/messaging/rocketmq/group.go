package rocketmq

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo/group"
)

// Settings of the groups that the listener creates.
const (
	// ackWait is how long the messages of a failed listener wait. A working one renews them.
	ackWait = 10 * time.Second
	// maxAckPending limits the messages of each queue that are in flight or await a retry.
	maxAckPending = 10_000
	// maxDeliveries gives a group a dead-letter log. Clients decide on dead letters long before.
	maxDeliveries = 10_000
	// orderedWindow is the number of messages in flight in each queue of an ordered group.
	orderedWindow = 32
)

// groupSettings are the settings of a group that affect clients' requests.
type groupSettings struct{ ordered, deadLetters bool }

// configure returns the group's settings. It makes the group ordered if that is requested. If the group does not exist,
// it creates it with the filter and the start of create, or returns jetstream.ErrConsumerNotFound if that is nil.
func (m *member) configure(ctx context.Context, ordered bool, create *jetstream.ConsumerConfig) (groupSettings, error) {
	m.loading.Lock()
	defer m.loading.Unlock()
	m.mu.Lock()
	known := m.settings
	m.mu.Unlock()
	if known != nil && (known.ordered || !ordered) {
		return *known, nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	js := m.session.js
	consumer, err := js.Consumer(ctx, m.key.stream, m.key.group)
	if errors.Is(err, jetstream.ErrConsumerNotFound) && create != nil {
		cfg := *create
		cfg.Durable = m.key.group
		cfg.AckWait = ackWait
		cfg.MaxAckPending = maxAckPending
		consumer, err = js.CreateConsumer(ctx, m.key.stream, withOrder(cfg, ordered))
		if errors.Is(err, jetstream.ErrConsumerExists) {
			consumer, err = js.Consumer(ctx, m.key.stream, m.key.group)
		}
	}
	if err == nil && ordered && !isOrdered(consumer) {
		consumer, err = js.UpdateConsumer(ctx, m.key.stream, withOrder(consumer.CachedInfo().Config, true))
		if err == nil && !isOrdered(consumer) {
			err = errors.New("an operator has configured it without --ordered, but the consumer is orderly; repeat geomq group create with --ordered")
		}
	}
	if errors.Is(err, jetstream.ErrStreamNotFound) && m.session.user != "" {
		err = fmt.Errorf("the log does not exist, or user %s may not read it", m.session.user)
	}
	if err != nil {
		return groupSettings{}, fmt.Errorf("group %s on %s in %s: %w", m.key.group, m.key.stream, m.session.server.region, err)
	}
	cfg := consumer.CachedInfo().Config
	m.mu.Lock()
	defer m.mu.Unlock()
	m.settings = &groupSettings{ordered: isOrdered(consumer), deadLetters: cfg.MaxDeliver > 0}
	m.ordered, m.ackWait = m.settings.ordered, slices.Min(append(cfg.BackOff, cfg.AckWait))
	m.verifyNow.Notify()
	return *m.settings, nil
}

func isOrdered(c jetstream.Consumer) bool {
	return c.CachedInfo().Config.Metadata[group.OrderedMetadata] != ""
}

func withOrder(cfg jetstream.ConsumerConfig, ordered bool) jetstream.ConsumerConfig {
	if ordered {
		cfg.MaxAckPending, cfg.Metadata = orderedWindow, map[string]string{group.OrderedMetadata: "true"}
	}
	return cfg
}

// consumerConfig completes the configuration of a new group, unless start is nil.
func (t topic) consumerConfig(queue int, start *jetstream.ConsumerConfig) *jetstream.ConsumerConfig {
	if start != nil {
		_, start.FilterSubject = t.source(queue)
		if !t.isDeadLetters() {
			start.MaxDeliver = maxDeliveries
		}
	}
	return start
}
