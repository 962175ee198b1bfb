package wire

import (
	"bytes"
	"context"
	"fmt"
	"strconv"
	"sync"
)

// statusNoResponders is the server's status for a subject without subscribers.
const statusNoResponders = 503

// Ping waits until the server has processed all earlier messages on this Conn. It fails if ctx is cancelled or the Conn
// ends.
func (c *Conn) Ping(ctx context.Context) error {
	answer := make(chan struct{})
	if err := c.pongs.ping(c.out, answer); err != nil {
		return err
	}
	select {
	case <-answer:
		return nil
	case <-c.done:
		return c.err
	case <-ctx.Done():
		return fmt.Errorf("ping: %w", context.Cause(ctx))
	}
}

// pongs queues the outstanding PINGs, oldest first. PONGs are matched by order.
type pongs struct {
	mu      sync.Mutex
	waiting []chan struct{} // nil if no caller waits
}

// ping sends a PING and arranges for answer to be closed at its PONG. The lock covers the write, so that PINGs are sent
// in queue order.
func (p *pongs) ping(out *outbox, answer chan struct{}) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := out.control("PING\r\n"); err != nil {
		return err
	}
	p.waiting = append(p.waiting, answer)
	return nil
}

func (p *pongs) answered() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.waiting) == 0 {
		return
	}
	if answer := p.waiting[0]; answer != nil {
		close(answer)
	}
	p.waiting = p.waiting[1:]
}

// Request publishes a message and returns a copy of the first reply. It returns ErrNoResponders if there are no
// subscribers, the errors of Publish, or the reason why ctx or the Conn ended.
func (c *Conn) Request(ctx context.Context, subject string, header, body []byte) (*Msg, error) {
	if err := c.replies.listen(c); err != nil {
		return nil, err
	}
	id, reply := c.replies.expect()
	defer c.replies.forget(id)
	subjectOfReply := c.inboxPrefix + "r." + strconv.FormatUint(id, 10)
	if err := c.Publish(subject, subjectOfReply, header, body); err != nil {
		return nil, err
	}
	select {
	case m := <-reply:
		return checkReply(subject, m)
	case <-c.done:
		return nil, c.err
	case <-ctx.Done():
		return nil, fmt.Errorf("request to %q: %w", subject, context.Cause(ctx))
	}
}

func checkReply(subject string, m *Msg) (*Msg, error) {
	if code, _ := m.Status(); code == statusNoResponders && len(m.Body) == 0 {
		return nil, fmt.Errorf("%w: %q", ErrNoResponders, subject)
	}
	return m, nil
}

// replies demultiplexes the replies to all requests from one subscription.
type replies struct {
	mu      sync.Mutex
	sub     *Sub // nil before the first request
	last    uint64
	waiting map[uint64]chan *Msg
}

// listen subscribes once.
func (r *replies) listen(c *Conn) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.sub != nil {
		return nil
	}
	prefix := []byte(c.inboxPrefix + "r.")
	sub, err := c.Subscribe(c.inboxPrefix+"r.*", func(m *Msg) {
		token, _ := bytes.CutPrefix(m.Subject, prefix)
		if id, ok := number(token); ok {
			r.deliver(id, m)
		}
	})
	r.sub = sub
	return err
}

func (r *replies) expect() (uint64, <-chan *Msg) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.waiting == nil {
		r.waiting = map[uint64]chan *Msg{}
	}
	r.last++
	reply := make(chan *Msg, 1)
	r.waiting[r.last] = reply
	return r.last, reply
}

func (r *replies) forget(id uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.waiting, id)
}

// deliver passes on the first reply and drops later ones.
func (r *replies) deliver(id uint64, m *Msg) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if reply := r.waiting[id]; reply != nil {
		delete(r.waiting, id)
		reply <- m.Clone()
	}
}
