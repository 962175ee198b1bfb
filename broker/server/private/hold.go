package private

import (
	"errors"
	"fmt"
	"reflect"
	"sync"
)

// consumer is a consumer of a running stream.
type consumer struct {
	mu     *sync.RWMutex // guards the fields below
	wake   *chan struct{}
	resets reflect.Value
}

func consumerOf(v reflect.Value) (*consumer, error) {
	parts := v.Elem()
	c := &consumer{resets: field(parts, "rsm")}
	if c.resets.Kind() != reflect.Map || c.resets.Type().Key().Kind() != reflect.String {
		return nil, fmt.Errorf("%w: a consumer has no map rsm", ErrUnsupported)
	}
	return c, errors.Join(fieldPtr(parts, "mu", &c.mu), fieldPtr(parts, "mch", &c.wake))
}

// setHold adds or removes a reason to hold the consumer back. The caller must hold its lock.
//
// A consumer delivers nothing while a request to reset it is unanswered. setHold adds such a request, under a key that is not a valid
// reply subject. Unlike a pause, that is neither stored nor replicated, and clients do not see it.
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
