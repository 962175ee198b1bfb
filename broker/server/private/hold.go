package private

import (
	"errors"
	"fmt"
	"reflect"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo"
)

// A consumer delivers nothing while a request to reset it is unanswered. HoldConsumers adds such a request, under a key that is not a
// valid reply subject. Unlike a pause, that is neither stored nor replicated, and clients do not see it.
const holdKey = "held for a repair"

// consumer is a consumer of a running stream.
type consumer struct {
	mu         *sync.RWMutex // guards the fields below
	cfg        *server.ConsumerConfig
	next       *uint64
	ackFloor   *uint64
	pending    *map[uint64]*server.Pending
	wake       *chan struct{}
	pauseTimer **time.Timer
	resets     reflect.Value
}

func consumerOf(v reflect.Value) (*consumer, error) {
	parts := v.Elem()
	c := &consumer{resets: field(parts, "rsm")}
	if c.resets.Kind() != reflect.Map || c.resets.Type().Key().Kind() != reflect.String {
		return nil, fmt.Errorf("%w: a consumer has no map rsm", ErrUnsupported)
	}
	return c, errors.Join(fieldPtr(parts, "mu", &c.mu), fieldPtr(parts, "cfg", &c.cfg), fieldPtr(parts, "sseq", &c.next),
		fieldPtr(parts, "asflr", &c.ackFloor), fieldPtr(parts, "pending", &c.pending),
		fieldPtr(parts, "mch", &c.wake), fieldPtr(parts, "uptmr", &c.pauseTimer))
}

// HoldConsumers stops the deliveries of the consumers that may still read an offset up to through, and resumes the others. Consumers
// with the description exempt always run. It does not affect a consumer that is created or elected later.
func (t *Tracker) HoldConsumers(through geo.Offset, exempt string) error {
	consumers, err := t.consumers()
	// A consumer that is loading a block holds its lock. It must not delay the others.
	var holding sync.WaitGroup
	for _, c := range consumers {
		holding.Go(func() { c.hold(uint64(through), exempt) })
	}
	holding.Wait()
	return err
}

func (t *Tracker) consumers() (all []*consumer, err error) {
	var mu *sync.RWMutex
	parts := t.stream.at.Elem()
	list := field(parts, "cList")
	if fieldPtr(parts, "clsMu", &mu) != nil || list.Kind() != reflect.Slice {
		return nil, fmt.Errorf("%w: a stream has no list of consumers", ErrUnsupported)
	}
	mu.RLock()
	defer mu.RUnlock()
	for i := range list.Len() {
		c, err := consumerOf(list.Index(i))
		if err != nil {
			return nil, err
		}
		all = append(all, c)
	}
	return all, nil
}

func (c *consumer) hold(through uint64, exempt string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	mayRedeliver := len(*c.pending) > 0 && *c.ackFloor < through
	mayRead := through > 0 && (*c.next <= through || mayRedeliver)
	c.setHold(holdKey, mayRead && c.cfg.Description != exempt)
}

// setHold adds or removes a reason to hold the consumer back. The caller must hold its lock.
func (c *consumer) setHold(reason string, held bool) {
	key := reflect.ValueOf(reason)
	switch {
	case held:
		if c.resets.IsNil() {
			c.resets.Set(reflect.MakeMap(c.resets.Type()))
		}
		c.resets.SetMapIndex(key, reflect.Zero(c.resets.Type().Elem()))
	case c.resets.MapIndex(key).IsValid():
		c.resets.SetMapIndex(key, reflect.Value{})
		c.signal()
	}
}

// signal makes the consumer look for messages to deliver.
func (c *consumer) signal() {
	select {
	case *c.wake <- struct{}{}:
	default:
	}
}
