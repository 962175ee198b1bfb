package sys

import "sync"

// Signal wakes one goroutine, which receives from it. A notification stays pending until it is received, and further
// ones are merged into it, so the receiver must read the current state after each wakeup.
type Signal chan struct{}

// NewSignal returns a Signal without a pending notification.
func NewSignal() Signal { return make(Signal, 1) }

// Notify wakes the receiver. It never blocks.
func (s Signal) Notify() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// Notifier wakes any number of goroutines when some state changes. It does not remember notifications. A waiter
// therefore calls Receive before it reads the state, or while it holds the state's lock:
//
//	for {
//		changed := n.Receive()
//		use(state())
//		<-changed
//	}
//
// The zero value is ready to use. A Notifier is safe for concurrent use, and may be called with any lock held.
type Notifier struct {
	mu      sync.Mutex    // guards changed
	changed chan struct{} // nil if Receive has not been called since the last Notify
}

// Receive returns a channel that the next Notify closes.
func (n *Notifier) Receive() <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.changed == nil {
		n.changed = make(chan struct{})
	}
	return n.changed
}

// Notify wakes all waiters.
func (n *Notifier) Notify() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.changed != nil {
		close(n.changed)
		n.changed = nil
	}
}

// IsClosed reports whether a channel that carries no values has been closed.
func IsClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
