package main

import (
	"context"
	"errors"
	"time"

	"geomq/admin"
)

const (
	// askTimeout bounds a question to a whole deployment, probeTimeout one that
	// only finds out whether somebody answers, completeTimeout all that the
	// shell waits for when it completes a word.
	askTimeout      = 15 * time.Second
	probeTimeout    = 2 * time.Second
	completeTimeout = 800 * time.Millisecond
)

// ask puts a question with its timeout.
func ask(ctx context.Context, d *deployment, scope admin.Scope, timeout time.Duration) (admin.Status, error) {
	return read(ctx, d, func(node *admin.Client) (admin.Status, error) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		return node.Status(ctx, scope)
	})
}

// read puts a question to the node, and where that is gone by now to one at the next
// address. Orders are not for it: what was broken off may have been carried out.
func read[T any](ctx context.Context, d *deployment, question func(*admin.Client) (T, error)) (T, error) {
	answer, err := question(d.node)
	for errors.Is(err, admin.ErrNoAnswer) && ctx.Err() == nil && d.moveOn(ctx) {
		answer, err = question(d.node)
	}
	return answer, err
}

// moveOn takes the next address at which a node answers, if there is one.
func (d *deployment) moveOn(ctx context.Context) bool {
	for i, next := range d.next {
		other, err := open(next.url, d.credentials)
		if err != nil {
			continue
		}
		if answers, _ := other.answers(ctx, next.region); answers {
			d.node, d.next = other.node, d.next[i+1:]
			return true
		}
	}
	return false
}
