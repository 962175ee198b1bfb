package mirror

import "sync"

// queue passes items between goroutines without ever blocking the sender. The session's credit bounds its size.
type queue[T any] struct {
	mu     sync.Mutex
	ready  sync.Cond // on mu: items or closed
	items  []T
	closed bool
}

func newQueue[T any]() *queue[T] {
	q := &queue[T]{}
	q.ready.L = &q.mu
	return q
}

func (q *queue[T]) put(item T) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.items = append(q.items, item)
	q.ready.Signal()
}

// take blocks until an item is available. ok is false once the queue is closed; remaining items are dropped.
func (q *queue[T]) take() (item T, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.items) == 0 && !q.closed {
		q.ready.Wait()
	}
	if q.closed {
		return item, false
	}
	return q.pop(), true
}

// takeIf returns the next item if there is one, and it is wanted. It does not block.
func (q *queue[T]) takeIf(isWanted func(T) bool) (item T, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed || len(q.items) == 0 || !isWanted(q.items[0]) {
		return item, false
	}
	return q.pop(), true
}

func (q *queue[T]) pop() T {
	item := q.items[0]
	var zero T
	q.items[0] = zero
	q.items = q.items[1:]
	return item
}

func (q *queue[T]) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	q.ready.Broadcast()
}
