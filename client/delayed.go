package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/geo/schedule"
	"geomq/internal/sys"
)

// DeliveryOptions make a message delayed or transactional. With the zero value it is delivered immediately. Other values require
// the log option "later".
type DeliveryOptions struct {
	// At is the delivery time, and After the delay. At most one of At, After and Producer may be set.
	At    time.Time
	After time.Duration
	// Producer makes the message transactional: it is held until Commit or Drop. If neither arrives, a transaction
	// check is sent to the producer with this name; see Answer.
	Producer string
}

// of returns the subject and headers of a message with these options.
func (t DeliveryOptions) of(subject string, header map[string][]string) (string, map[string][]string) {
	if t == (DeliveryOptions{}) {
		return subject, header
	}
	header = maps.Clone(header)
	if header == nil {
		header = map[string][]string{}
	}
	if !t.At.IsZero() {
		header[schedule.DeliverAt] = []string{t.At.UTC().Format(time.RFC3339Nano)}
	}
	if t.After != 0 {
		header[schedule.DeliverAfter] = []string{t.After.String()}
	}
	if t.Producer != "" {
		header[schedule.DeliverOn], header[schedule.Producer] = []string{schedule.OnCommit}, []string{t.Producer}
	}
	return schedule.Before + subject, header
}

// markRetry flags a delayed message that another region may have stored too, so that a drop waits for all regions.
func (c *PublishConfig) markRetry(maybeStored bool) {
	if maybeStored && strings.HasPrefix(c.Subject, schedule.Before) {
		c.Header[schedule.Retried] = []string{"true"}
	}
}

// Commit releases the transactional message that ack identifies. The error wraps ErrTooLate if the message already has
// another outcome, or no longer exists. It wraps ErrNoAck if ctx ended before the outcome was known; any Producer may retry.
func (p *Producer) Commit(ctx context.Context, ack Ack) error {
	return p.sendOutcome(ctx, ack, schedule.CommitHeader, schedule.Sent)
}

// Drop cancels a delayed message or rolls back a transaction. If it returns nil, the message is never delivered. It retries
// while a region that could deliver the message is unreachable, so ctx should have a deadline. Errors are those of Commit.
//
// A caller that produces a message again after ErrNoAck must add the header "Later-Retry: true". Otherwise Drop does not
// wait for an unreachable region that may have stored the first attempt.
func (p *Producer) Drop(ctx context.Context, ack Ack) error {
	return p.sendOutcome(ctx, ack, schedule.DropHeader, schedule.Dropped)
}

func (p *Producer) sendOutcome(ctx context.Context, ack Ack, outcome string, want schedule.Kind) error {
	position := fmt.Sprintf("%s/%d", ack.Stream, ack.Offset)
	switch {
	case !strings.HasPrefix(ack.Subject, schedule.Before):
		return fmt.Errorf("%w: the Ack does not belong to a delayed or transactional message", ErrTooLate)
	case ack.Stream == "":
		return fmt.Errorf("message %s was not acknowledged and may be pending: produce it again with the same id, and use that Ack", ack.MsgID)
	}
	for at := p.active.Load(); ; at++ {
		answer, err := p.endpoints[int(at)%len(p.endpoints)].sendOutcome(ctx, ack.Subject, outcome, position)
		switch {
		case err == nil && answer.Outcome == want:
			return nil
		case err == nil && answer.Outcome != "":
			return fmt.Errorf("%w: %s was %s", ErrTooLate, position, answer.Outcome)
		case err == nil && answer.Error != nil && answer.Error.ErrCode == schedule.CodeUnknown:
			err = fmt.Errorf("%w: %s: %s", ErrTooLate, position, answer.Error.Description)
			if len(p.endpoints) == 1 {
				return err // there is no other address to ask
			}
		case err == nil && answer.Error != nil && answer.Error.Code < 500:
			return fmt.Errorf("%s of %s: %s", strings.ToLower(outcome), position, answer.Error.Description)
		case err == nil && answer.Error != nil:
			err = errors.New(answer.Error.Description)
		}
		if errors.Is(err, ErrClosed) || errors.Is(err, ErrDenied) {
			return err
		}
		if !sys.Sleep(ctx, reconnectDelay) {
			if errors.Is(err, ErrTooLate) {
				return err
			}
			return fmt.Errorf("%w of %s for %s: %w", ErrNoAck, strings.ToLower(outcome), position, err)
		}
	}
}

// sendOutcome makes one attempt.
func (d *endpoint) sendOutcome(ctx context.Context, subject, outcome, position string) (answer schedule.Answer, err error) {
	l, err := d.open(ctx, fallbackDelay)
	if err != nil {
		return answer, err
	}
	m := nats.NewMsg(subject)
	m.Header.Set(outcome, position)
	ctx, cancel := context.WithTimeout(ctx, ackTimeout)
	defer cancel()
	reply, err := l.nc.RequestMsgWithContext(ctx, m)
	if err == nil {
		err = json.Unmarshal(reply.Data, &answer)
	}
	return answer, denied(l.nc, `"`+subject+`"`, err)
}

// TransactionCheck is a transaction check: a region's request for the outcome of a pending message.
type TransactionCheck = schedule.TransactionCheck

// Outcome is the reply to a TransactionCheck.
type Outcome = schedule.Kind

// The outcomes of a transaction.
const (
	Commit = schedule.Commit
	Drop   = schedule.Drop
)

// Answer replies to transaction checks for the producer with the given name, until ctx ends. decide looks up the
// outcome of the local transaction, for example in a database. It returns Commit, Drop, or "" if the outcome is not
// known yet, in which case the check is repeated. It is called from one goroutine. Any number of programs may answer
// for one name, in any region. cfg is as for NewProducer.
func Answer(ctx context.Context, cfg ProducerConfig, name string, decide func(context.Context, TransactionCheck) Outcome) error {
	if err := schedule.CheckProducer(name); err != nil {
		return fmt.Errorf("%w: %w", ErrHeader, err)
	}
	logger, options := withLogger(cfg.Logger, cfg.Options)
	nc, err := connectContext(ctx, cfg.URL, "geomq answers for "+name, options...)
	if err != nil {
		return err
	}
	defer nc.Close()
	checks := make(chan *nats.Msg, 64)
	if _, err := nc.ChanQueueSubscribe(schedule.CheckSubject(name), "geomq", checks); err != nil {
		return fmt.Errorf("subscribe to transaction checks for %s: %w", name, err)
	}
	for {
		select {
		case <-ctx.Done():
			return nil
		case m := <-checks:
			var q TransactionCheck
			if json.Unmarshal(m.Data, &q) != nil {
				continue // not a transaction check
			}
			if outcome := decide(ctx, q); outcome != "" {
				logger.Info("answered a transaction check", "message", q.Message, "answer", outcome)
				_ = m.Respond([]byte(outcome)) // on error, the check is repeated
			}
		}
	}
}
