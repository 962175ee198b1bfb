package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/geo/confirm"
	"geomq/internal/sys"
)

// Confirm blocks until a message is replicated to at least k regions besides its origin, so that it survives the loss
// of the origin, and returns those regions. Any region that holds the log can answer; the addresses are tried in turn.
//
// If ctx ends first, Confirm returns the last answer and an error that wraps ErrUnconfirmed. The message is stored, so
// call Confirm again instead of resending it. ErrUnconfirmed is returned immediately if too few regions hold the log or
// ack is empty.
func (p *Producer) Confirm(ctx context.Context, ack Ack, k int) (confirm.Answer, error) {
	var last confirm.Answer
	if ack.Stream == "" || ack.Offset == 0 {
		return last, fmt.Errorf("%w: the Ack is empty; check the error returned by Produce", ErrUnconfirmed)
	}
	for at := p.active.Load(); ; at++ {
		answer, err := p.endpoints[int(at)%len(p.endpoints)].confirm(ctx, ack, k)
		if err == nil {
			last = answer
			if answer.Confirmed {
				return answer, nil
			}
			err = fmt.Errorf("%d of %d regions have it", answer.Count(), k)
			at-- // stay with the address that responds
		}
		if errors.Is(err, ErrClosed) || answer.Mistaken || !sys.Sleep(ctx, confirmRetryDelay) {
			return last, fmt.Errorf("%w: offset %d of %s: %w", ErrUnconfirmed, ack.Offset, ack.Stream, err)
		}
	}
}

// ConfirmAll is like Confirm for several messages. It needs only one request per log, because a region that has an
// offset has all earlier ones.
func (p *Producer) ConfirmAll(ctx context.Context, acks []Ack, k int) error {
	last := map[string]Ack{}
	for _, ack := range acks {
		if ack.Offset >= last[ack.Stream].Offset {
			last[ack.Stream] = ack
		}
	}
	for _, ack := range last {
		if _, err := p.Confirm(ctx, ack, k); err != nil {
			return err
		}
	}
	return nil
}

// confirmOne waits on one connection for the confirmation of one message.
func confirmOne(ctx context.Context, nc *nats.Conn, ack *Ack, cfg *PublishConfig) error {
	timeout := cfg.ConfirmTimeout
	if timeout <= 0 {
		timeout = 30 * time.Second
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for started := time.Now(); ; {
		answer, err := requestConfirmation(ctx, nc, *ack, cfg.Confirm)
		if err == nil && answer.Confirmed {
			ack.Held, ack.Confirming = answer.Holders(), time.Since(started)
			return nil
		}
		if err == nil {
			err = fmt.Errorf("%d of %d regions have it", answer.Count(), cfg.Confirm)
		}
		if answer.Mistaken || !sys.Sleep(ctx, confirmRetryDelay) {
			return fmt.Errorf("%w: the message is stored at offset %d of %s: %w", ErrUnconfirmed, ack.Offset, ack.Stream, err)
		}
	}
}

const (
	// confirmRetryDelay is the time between two requests.
	confirmRetryDelay = 10 * time.Millisecond
	// confirmWait is how long a region may wait for replication before it replies. confirmReplyTimeout is the
	// additional time allowed for the reply.
	confirmWait         = 2 * time.Second
	confirmReplyTimeout = 2 * time.Second
)

// confirm sends one request.
func (d *endpoint) confirm(ctx context.Context, ack Ack, k int) (confirm.Answer, error) {
	l, err := d.open(ctx, fallbackDelay)
	if err != nil {
		return confirm.Answer{}, err
	}
	return requestConfirmation(ctx, l.nc, ack, k)
}

// requestConfirmation sends a request whose timeout lets the region reply before ctx ends.
func requestConfirmation(ctx context.Context, nc *nats.Conn, ack Ack, k int) (answer confirm.Answer, err error) {
	wait := confirmWait
	if end, ok := ctx.Deadline(); ok {
		wait = max(min(wait, time.Until(end)*9/10), 0)
	}
	request, err := json.Marshal(confirm.Request{Offset: ack.Offset, Regions: k, Timeout: wait.String()})
	if err != nil {
		return answer, err
	}
	ctx, cancel := context.WithTimeout(ctx, wait+confirmReplyTimeout)
	defer cancel()
	reply, err := nc.RequestWithContext(ctx, confirm.Subject(ack.Stream), request)
	if err != nil {
		return answer, fmt.Errorf("query the replicas of offset %d of %s: %w", ack.Offset, ack.Stream, err)
	}
	if err := json.Unmarshal(reply.Data, &answer); err != nil {
		return answer, fmt.Errorf("query the replicas of offset %d of %s: %w", ack.Offset, ack.Stream, err)
	}
	if answer.Error != "" {
		return answer, errors.New(answer.Error)
	}
	return answer, nil
}
