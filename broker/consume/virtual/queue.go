package virtual

import (
	"sync"
	"time"

	"geomq/broker/consume/cursors"
	"geomq/geo/group"
)

// message is a message from a source, in the form in which it was published.
type message struct {
	cursors.Message
	received time.Time
	// borrowed is set while the message points into memory that is about to be reused.
	borrowed bool
}

// queue holds the messages of a source that no client has received yet.
type queue struct {
	messages []message
	fresh    uint64 // the number of first deliveries among them
	// memory has the array of messages from its start, with the length 0. An empty queue has none.
	memory *[]message
}

var queueMemory = sync.Pool{New: func() any { return new([]message) }}

func (q *queue) len() int { return len(q.messages) }

func (q *queue) first() *message { return &q.messages[0] }

func (q *queue) push(m message) {
	if q.memory == nil {
		q.memory = queueMemory.Get().(*[]message)
		q.messages = *q.memory
	}
	grows := len(q.messages) == cap(q.messages)
	q.messages = append(q.messages, m)
	if grows {
		*q.memory = q.messages[:0]
	}
	if m.Count == 1 {
		q.fresh++
	}
}

func (q *queue) pop() message {
	m := q.messages[0]
	q.messages[0] = message{}
	q.messages = q.messages[1:]
	if len(q.messages) == 0 {
		queueMemory.Put(q.memory)
		q.memory = nil
		q.messages = nil
	}
	if m.Count == 1 {
		q.fresh--
	}
	return m
}

// detach copies the borrowed messages.
func (q *queue) detach() {
	for i := range q.messages {
		if m := &q.messages[i]; m.borrowed {
			m.Packed, _, _ = group.CutPacked(m.Append(nil))
			m.borrowed = false
		}
	}
}
