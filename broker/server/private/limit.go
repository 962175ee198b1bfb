package private

import (
	"reflect"
	"sync"
	"time"
	"unsafe"

	"geomq/geo"
)

// A consumer delivers its next message as soon as the previous one is acknowledged, so a pause always comes too late for
// an exact offset. Limit holds the consumer back as HoldConsumers does, at the moment of its last permitted delivery.
const limitKey = "held at a limit"

// limitTimeout ends a limit that is not renewed, as after the failure of the broker that has set it.
const limitTimeout = 5 * time.Second

// limits maps the address of a consumer to its *limit.
var limits sync.Map

// limit is guarded by the consumer's lock.
type limit struct {
	*consumer
	through uint64
	timer   *time.Timer
}

// Limit keeps a consumer from delivering messages after the offset through, which must match its filter. An offset of 0
// removes the limit. The caller must repeat the call regularly, because redeliveries wait for that once the limit is
// reached. It returns ErrNotLeader if another server leads the consumer.
//
// A replicated consumer sends a delivery only after a quorum has stored it, and selects further messages meanwhile. It
// can therefore exceed the limit by MaxAckPending-1 messages. If a queued redelivery does not take place, as after the
// last permitted attempt, any consumer delivers the next message instead.
func (c GroupConsumer) Limit(through geo.Offset) error {
	r, err := c.lockLeader()
	if err != nil {
		return err
	}
	defer r.mu.Unlock()
	if previous, ok := limits.LoadAndDelete(r.at); ok {
		previous.(*limit).timer.Stop()
	}
	if through == 0 {
		r.setHold(limitKey, false)
		return nil
	}
	l := &limit{consumer: r.consumer, through: uint64(through)}
	l.enforce()
	l.timer = time.AfterFunc(limitTimeout, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		if limits.CompareAndDelete(r.at, l) {
			l.setHold(limitKey, false)
		}
	})
	limits.Store(r.at, l)
	return nil
}

// enforceLimit is called whenever a consumer has advanced, with its lock held.
func enforceLimit(consumer unsafe.Pointer) {
	if value, ok := limits.Load(consumer); ok {
		value.(*limit).enforce()
	}
}

// enforce holds the consumer back if its next delivery would be a new message beyond the limit. A consumer makes its
// redeliveries before it selects a new message.
func (l *limit) enforce() {
	l.setHold(limitKey, *l.next > l.through && len(*l.toRedeliver) == 0)
}

// isHeld reports whether the consumer is held back under a key.
func (c *consumer) isHeld(key string) bool { return c.resets.MapIndex(reflect.ValueOf(key)).IsValid() }

// setHold adds or removes a reason to hold the consumer back. The caller must hold its lock.
func (c *consumer) setHold(key string, held bool) {
	switch {
	case held:
		if c.resets.IsNil() {
			c.resets.Set(reflect.MakeMap(c.resets.Type()))
		}
		c.resets.SetMapIndex(reflect.ValueOf(key), reflect.Zero(c.resets.Type().Elem()))
	case c.isHeld(key):
		c.resets.SetMapIndex(reflect.ValueOf(key), reflect.Value{})
		c.signal()
	}
}
