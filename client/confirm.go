package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/geo/confirm"
	"geomq/geo/sleep"
)

// Confirm waits until at least k regions besides the one whose log acknowledged a
// message have it, so that it survives the loss of that region, and says which they
// are. Any region that has the log can tell; the addresses are asked in turn. The
// error wraps ErrUnconfirmed where ctx ended before: the answer is the last that came
// then, and asking again is all there is to do, since the message is in the log; or at
// once where the log is in fewer regions, or ack is empty.
func (p *Producer) Confirm(ctx context.Context, ack Ack, k int) (confirm.Answer, error) {
	var known confirm.Answer
	if ack.Stream == "" || ack.Offset == 0 {
		return known, fmt.Errorf("%w: the Ack is that of no message; was the error of Produce looked at?", ErrUnconfirmed)
	}
	for at := p.first.Load(); ; at++ {
		answer, err := p.doors[int(at)%len(p.doors)].confirm(ctx, ack, k)
		if err == nil {
			if known = answer; answer.Confirmed {
				return answer, nil
			}
			err = fmt.Errorf("%d of %d regions have it", answer.Count(), k)
			at-- // this one answers
		}
		if errors.Is(err, ErrClosed) || answer.Mistaken || !sleep.For(ctx, confirmPause) {
			return known, fmt.Errorf("%w: offset %d of %s: %w", ErrUnconfirmed, ack.Offset, ack.Stream, err)
		}
	}
}

// ConfirmAll is Confirm for many messages, with one question for each log: a region that has an entry has all before it.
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

// confirmOne waits for the confirmation of one message, over one connection.
func confirmOne(ctx context.Context, nc *nats.Conn, ack *Ack, cfg *PublishConfig) error {
	timeout := cfg.ConfirmTimeout
	if timeout <= 0 {
		timeout = 30 * time.Second
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for began := time.Now(); ; {
		answer, err := ask(ctx, nc, *ack, cfg.Confirm)
		if err == nil && answer.Confirmed {
			ack.Held, ack.Confirming = answer.Holders(), time.Since(began)
			return nil
		}
		if err == nil {
			err = fmt.Errorf("%d of %d regions have it", answer.Count(), cfg.Confirm)
		}
		if answer.Mistaken || !sleep.For(ctx, confirmPause) {
			return fmt.Errorf("%w: offset %d of %s, which has the message: %w", ErrUnconfirmed, ack.Offset, ack.Stream, err)
		}
	}
}

const (
	// confirmPause parts two questions.
	confirmPause = 10 * time.Millisecond
	// confirmWait is how long a region may wait for others before it answers, and
	// confirmPatience how much longer the answer may take.
	confirmWait     = 2 * time.Second
	confirmPatience = 2 * time.Second
)

// confirm asks once.
func (d *door) confirm(ctx context.Context, ack Ack, k int) (confirm.Answer, error) {
	l, err := d.open(ctx, addressPatience)
	if err != nil {
		return confirm.Answer{}, err
	}
	return ask(ctx, l.nc, ack, k)
}

// ask lets the region answer before ctx ends.
func ask(ctx context.Context, nc *nats.Conn, ack Ack, k int) (answer confirm.Answer, err error) {
	wait := confirmWait
	if end, ok := ctx.Deadline(); ok {
		wait = max(min(wait, time.Until(end)*9/10), 0)
	}
	request, err := json.Marshal(confirm.Request{Offset: ack.Offset, Regions: k, Timeout: wait.String()})
	if err != nil {
		return answer, err
	}
	ctx, cancel := context.WithTimeout(ctx, wait+confirmPatience)
	defer cancel()
	reply, err := nc.RequestWithContext(ctx, confirm.Subject(ack.Stream), request)
	if err != nil {
		return answer, fmt.Errorf("ask who has offset %d of %s: %w", ack.Offset, ack.Stream, err)
	}
	if err := json.Unmarshal(reply.Data, &answer); err != nil {
		return answer, fmt.Errorf("ask who has offset %d of %s: %w", ack.Offset, ack.Stream, err)
	}
	if answer.Error != "" {
		return answer, errors.New(answer.Error)
	}
	return answer, nil
}
