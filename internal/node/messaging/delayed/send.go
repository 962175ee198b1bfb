package delayed

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/jserr"
	"geomq/geo/schedule"
	"geomq/internal/node/messaging/delayed/machine"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
)

const (
	// sendTimeout limits reading a batch of messages, and then waiting for its acknowledgements.
	sendTimeout = 5 * time.Second
	// resendDelay is the delay before a failed message is retried.
	resendDelay = time.Second
	// readers is the number of messages that are read concurrently.
	readers = 8
	// orderTimeout is how long a message that fails although its log is open holds back the messages after it.
	orderTimeout = 10 * time.Second
)

// errNotPublished wraps failures that occurred before a message was published.
var errNotPublished = errors.New("not published")

// execute runs tasks and records their outcomes.
func (s *sender) execute(ctx context.Context, tasks []machine.Task) {
	tasks, redundant := s.copies.filter(ctx, s.logWorker, tasks)
	s.mustRecord(ctx, machine.NewRecord(schedule.Sent, redundant...))
	done := byDecision(tasks)
	s.receipt = nil
	sent, rejected := s.publishInOrder(ctx, done[schedule.Sent])
	delivery := machine.NewRecord(schedule.Sent, sent...)
	if len(s.Regions()) > 1 {
		delivery.Receipt = s.receipt
	}
	s.mustRecord(ctx, delivery)
	s.mustRecord(ctx, machine.NewRecord(schedule.Dropped, done[schedule.Dropped]...))
	s.mustRecord(ctx, machine.NewRecord(schedule.Check, done[schedule.Check]...))
	lapsed := slices.DeleteFunc(append(rejected, done[schedule.Lapsed]...), func(p machine.Position) bool {
		err := s.deadLetter(ctx, p)
		if err != nil {
			s.reportError(err)
			s.putBack(false, p)
		}
		return err != nil
	})
	s.mustRecord(ctx, machine.NewRecord(schedule.Lapsed, lapsed...))
	if time.Now().Before(s.retryAt) {
		sys.Sleep(ctx, retryDelay) // the blocked messages are still due
	}
}

// publishInOrder returns the messages that were published and those that the log will never accept. It puts the others back.
// After a failure it tries only the oldest message, because a log that reopens during a batch accepts only the newer ones.
func (s *sender) publishInOrder(ctx context.Context, positions []machine.Position) (sent, rejected []machine.Position) {
	failing := !s.failingSince.IsZero()
	ordered := !failing || time.Since(s.failingSince) < orderTimeout || s.targetClosed()
	if len(positions) == 0 || time.Now().Before(s.retryAt) {
		s.putBack(true, positions...)
		return nil, nil
	}
	if failing && ordered {
		s.putBack(true, positions[1:]...)
		positions = positions[:1]
	}
	failed := false
	for i, err := range s.publish(ctx, positions, ordered) {
		switch {
		case err == nil:
			sent = append(sent, positions[i])
		case !s.waits(positions[i]): // dropped meanwhile
		case final(err):
			s.Logger.Warn("a delayed message cannot be published", "message", s.messageName(positions[i]), "error", err)
			rejected = append(rejected, positions[i])
		default:
			if !failed {
				s.reportError(fmt.Errorf("deliver %s: %w", s.messageName(positions[i]), err))
			}
			failed = true
			s.putBack(ordered, positions[i])
		}
	}
	switch now := time.Now(); {
	case !failed && (ordered || now.Sub(s.retryAt) > 3*resendDelay): // postponed messages had their retry
		s.failingSince = time.Time{}
	case failed && !ordered:
		s.retryAt = now
	case failed:
		s.retryAt = now.Add(resendDelay)
		if !failing || s.targetClosed() {
			s.failingSince = now
		}
	}
	return sent, rejected
}

// targetClosed reports whether all of the region's queues of the target log refuse producers.
func (s *sender) targetClosed() bool {
	return !slices.ContainsFunc(s.scheduler.Workers.Logs(), func(log *logs.Log) bool { return log.IsOwn() && log.ID.Log == s.name && whyClosed(log) == "" })
}

// putBack returns failed tasks to the machine: in their order, or after the tasks that are due now.
func (s *sender) putBack(ordered bool, positions ...machine.Position) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range positions {
		if ordered {
			s.machine.Retry(p)
		} else {
			s.machine.Again(p, time.Now().Add(resendDelay))
		}
	}
}

// publish sends messages under an intent, and returns the error of each.
func (s *sender) publish(ctx context.Context, positions []machine.Position, ordered bool) []error {
	intent, err := s.apply(ctx, machine.Intent(positions...))
	results := slices.Repeat([]error{errNotPublished}, len(positions))
	if err != nil {
		results = slices.Repeat([]error{fmt.Errorf("%w: %v", errNotPublished, err)}, len(positions))
	} else {
		// A drop that was confirmed before the intent has been read now. A later one finds the intent.
		allowed := slices.DeleteFunc(slices.Clone(positions), func(p machine.Position) bool { return !s.waits(p) || !s.mayPublish(p.Origin) })
		errs := s.send(ctx, allowed, ordered)
		for i, p := range positions {
			if len(allowed) > 0 && allowed[0] == p {
				results[i] = errs[0]
				allowed, errs = allowed[1:], errs[1:]
			}
		}
	}
	var unsent []machine.Position
	for i, err := range results {
		if final(err) || errors.Is(err, errNotPublished) || errors.Is(err, jetstream.ErrNoStreamResponse) {
			unsent = append(unsent, positions[i])
		}
	}
	if intent > 0 && len(unsent) > 0 {
		_, _ = s.apply(ctx, machine.Withdrawal(intent, unsent...)) // otherwise they stay in flight, and can no longer be dropped
	}
	return results
}

// final reports whether err is permanent.
func final(err error) bool {
	var answer *jetstream.APIError
	if errors.As(err, &answer) && jserr.Classify(answer.Code, uint16(answer.ErrorCode), answer.Description) == jserr.Final {
		return true
	}
	return errors.Is(err, nats.ErrMaxPayload) || errors.Is(err, errGone)
}

// send publishes messages into the log, and returns the error of each. If ordered is set, it stops at the first message that
// it cannot read.
func (s *sender) send(running context.Context, positions []machine.Position, ordered bool) []error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(running), sendTimeout)
	defer cancel()
	messages, failed := make([]*nats.Msg, len(positions)), make([]error, len(positions))
	var reading sync.WaitGroup
	for first := range min(readers, len(positions)) {
		reading.Go(func() {
			for i := first; i < len(positions); i += readers {
				messages[i], failed[i] = s.message(ctx, positions[i])
			}
		})
	}
	reading.Wait()
	js, err := jetstream.New(s.scheduler.Broker.Conn(), jetstream.WithPublishAsyncTimeout(sendTimeout))
	if err != nil {
		return slices.Repeat([]error{err}, len(positions))
	}
	defer js.CleanupPublisher()
	ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), sendTimeout) // reading may have used it up
	defer cancel()
	acks := make([]jetstream.PubAckFuture, len(positions))
	stopped := false
	for i, m := range messages {
		switch {
		case stopped:
			failed[i] = errNotPublished
		case failed[i] != nil:
			stopped = ordered && !final(failed[i])
			failed[i] = fmt.Errorf("%w: %w", errNotPublished, failed[i])
		default:
			acks[i], failed[i] = js.PublishMsgAsync(m, jetstream.WithRetryAttempts(0)) // its retries would reorder messages
		}
	}
	stored := make([]*jetstream.PubAck, len(positions))
	for i, ack := range acks {
		if ack == nil {
			continue
		}
		select {
		case stored[i] = <-ack.Ok():
		case failed[i] = <-ack.Err():
		case <-ctx.Done():
			failed[i] = context.Cause(ctx)
		}
	}
	// If the record of a delivery reached another region before the message did, and this region were then lost, nobody
	// would publish the message again. A timeout would not help, because the message is already in the log.
	for i, ack := range stored {
		if ack != nil {
			id, _ := geo.ParseCommitLog(ack.Stream) // only logs capture these subjects
			failed[i] = s.scheduler.Confirmations.Await(running, id, geo.Offset(ack.Sequence))
			s.receipt.Add(ack.Stream, geo.Offset(ack.Sequence))
		}
	}
	return failed
}

// message returns a pending message in the form in which it is published. Without a producer's ID it gets one that is
// the same in every region.
func (s *sender) message(ctx context.Context, p machine.Position) (*nats.Msg, error) {
	e, err := s.published(ctx, p)
	if err != nil {
		return nil, err
	}
	m := nats.NewMsg(string(e.Subject))
	m.Data = e.Body
	if len(e.Header) > 0 {
		if m.Header, err = nats.DecodeHeadersMsg(e.Header); err != nil {
			return nil, err
		}
	}
	for name := range m.Header {
		if strings.HasPrefix(strings.ToLower(name), "nats-") && name != entry.MessageID { // these applied to the log of pending messages
			delete(m.Header, name)
		}
	}
	if m.Header.Get(entry.MessageID) == "" {
		m.Header.Set(entry.MessageID, s.messageName(p))
	}
	m.Header.Del(schedule.Retried)
	m.Header.Set(schedule.Origin, p.String())
	return m, nil
}

// mustRecord writes a record, and retries until it succeeds. During shutdown it makes one last attempt.
func (s *sender) mustRecord(ctx context.Context, r machine.Record) {
	if len(r.Messages) == 0 {
		return
	}
	sys.Poll(ctx, retryDelay, func() bool {
		_, err := s.store(context.WithoutCancel(ctx), r)
		if err != nil {
			s.reportError(err)
		}
		return err == nil
	})
}

// deadLetter stores a message as a dead letter.
func (s *sender) deadLetter(ctx context.Context, p machine.Position) error {
	e, err := s.published(ctx, p)
	if errors.Is(err, errGone) {
		return nil
	}
	if err != nil {
		return err
	}
	return s.scheduler.DeadLetters.StoreExpired(ctx, s.name, string(entry.Value(e.Header, schedule.Producer)), s.messageName(p), &e)
}
