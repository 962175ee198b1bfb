package rocketmq

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/client"
	"geomq/configs"
	"geomq/geo/batch"
	"geomq/geo/jserr"
	"geomq/internal/node/messaging/rocketmq/remoting"
	"geomq/internal/sys"
)

const (
	// While a user has that many messages or bytes in flight, its connections are not read. One-way senders get no other backpressure.
	maxMessagesInFlight, maxBytesInFlight = 4000, 32 << 20
	// watchDelay is how long an attempt may take before the listener checks whether it should still wait for it.
	watchDelay = 250 * time.Millisecond
	// slowedInterval is how often a send checks whether the broker has memory again.
	slowedInterval = 5 * time.Millisecond
)

// sendWindow limits the messages in flight. The zero value is ready to use.
type sendWindow struct {
	mu              sync.Mutex
	messages, bytes int
	freed           sys.Notifier
}

// acquire blocks while the window is full. It reports false if it still is at the deadline.
func (w *sendWindow) acquire(messages, bytes int, deadline time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.messages >= maxMessagesInFlight || w.bytes >= maxBytesInFlight {
		if time.Now().After(deadline) {
			return false
		}
		freed := w.freed.Receive()
		w.mu.Unlock()
		select {
		case <-freed:
		case <-time.After(time.Until(deadline) + time.Millisecond):
		}
		w.mu.Lock()
	}
	w.messages += messages
	w.bytes += bytes
	return true
}

func (w *sendWindow) release(messages, bytes int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.messages -= messages
	w.bytes -= bytes
	w.freed.Notify()
}

// repeatable reports whether the attempt should be repeated in this region, where attempts end at the deadline.
func (r sendResult) repeatable(deadline time.Time) bool {
	return r.temporary && time.Until(deadline) > outboxRetryDelay
}

// store makes one attempt to store messages in this region, and calls done with their results by the deadline. It is not cancelled with
// a connection, because a one-way send must not be abandoned when its client leaves.
func (s *session) store(log *configs.Log, messages []*logMessage, deadline time.Time, done func([]sendResult)) {
	server := s.server
	if why := refusal(server.cfg.Node, server.region, log); why != "" { // retries would use up the client's time for other brokers
		refused := sendResult{Code: remoting.Unavailable, Reason: why, Retry: server.destination(server.region, *log) != server.region}
		done(slices.Repeat([]sendResult{refused}, len(messages)))
		return
	}
	var finished atomic.Bool
	var abandon atomic.Pointer[func()]
	// By the time that another region is the destination, the log has acknowledged the messages that it has stored.
	watchdog := time.AfterFunc(watchDelay, func() {
		for ; !finished.Load(); time.Sleep(outboxRetryDelay) {
			to := server.destination(server.region, *log)
			moved := to != "" && to != server.region
			if f := abandon.Load(); f != nil && (moved || time.Now().After(deadline)) {
				(*f)()
			}
		}
	})
	finish := func(results []sendResult) {
		finished.Store(true)
		watchdog.Stop()
		if !slices.ContainsFunc(results, func(r sendResult) bool { return r.Code != remoting.Success }) {
			done(results)
			return
		}
		go func() { done(server.explain(log, results)) }() // it asks the node, which may block
	}
	if slices.ContainsFunc(messages, (*logMessage).isDeferred) {
		abandon.Store(new(s.produce(messages, deadline, finish)))
	} else {
		abandon.Store(new(s.publish(messages, deadline, finish)))
	}
}

// explain completes the results of failed messages.
func (s *Server) explain(log *configs.Log, results []sendResult) []sendResult {
	moved := s.destination(s.region, *log) != s.region
	for i := range results {
		if r := &results[i]; r.Code != remoting.Success {
			r.Reason = fmt.Sprintf("log %s of %s: %.400s", log.Name, s.region, r.Reason)
			r.Retry = r.Code == remoting.Unavailable && moved
		}
	}
	return results
}

// publish passes messages to the broker as one batch.
func (s *session) publish(messages []*logMessage, deadline time.Time, done func([]sendResult)) (abandon func()) {
	encoded, size := encodeBatch(messages)
	team, refused := s.publishingTeam()
	if refused.Code == remoting.Success && !s.server.awaitMemory(deadline) {
		refused = sendResult{Code: remoting.Unavailable, Reason: "the broker has slowed its producers to stay within its memory budget"}
	}
	if refused.Code == remoting.Success && !s.window.acquire(len(messages), size, deadline) {
		refused = sendResult{Code: remoting.Unavailable, Reason: "the user's earlier messages have not been stored in time"}
	}
	if refused.Code != remoting.Success {
		done(slices.Repeat([]sendResult{refused}, len(messages)))
		return func() {}
	}
	return s.server.cfg.Node.Publish(team, encoded, func(results []batch.Result) {
		s.window.release(len(messages), size)
		converted := make([]sendResult, len(results))
		for i, r := range results {
			converted[i] = resultOf(r, messages[i].subject)
		}
		done(converted)
	})
}

// awaitMemory blocks while the broker reads its own producers slowly. It reports false if it still does at the deadline.
func (s *Server) awaitMemory(deadline time.Time) bool {
	for budget := s.cfg.Memory; budget != nil && budget.Events.SlowedSince.Load() != nil; time.Sleep(slowedInterval) {
		if time.Now().After(deadline) {
			return false
		}
	}
	return true
}

// produce is like publish for delayed and transactional messages. A NATS service receives them, and not a log.
func (s *session) produce(messages []*logMessage, deadline time.Time, done func([]sendResult)) (abandon func()) {
	ctx, cancel := context.WithDeadline(context.Background(), deadline)
	results := make([]sendResult, len(messages))
	var pending atomic.Int64
	pending.Store(int64(len(messages)))
	for i, m := range messages {
		finish := func(ack client.Ack, err error) {
			results[i] = sendResult{Stream: ack.Stream, Subject: ack.Subject, Offset: ack.Offset}
			if err != nil {
				results[i] = sendResult{Code: sendErrorCode(err), Reason: err.Error(), MaybeStored: errors.Is(err, client.ErrNoAck)}
			}
			if pending.Add(-1) == 0 {
				cancel()
				done(results)
			}
		}
		if err := s.producer.ProduceAsync(ctx, client.Message{Subject: m.subject, Header: m.header.asMap(), Body: m.body, Terms: m.terms}, finish); err != nil {
			finish(client.Ack{}, err)
		}
	}
	return cancel
}

func sendErrorCode(err error) int {
	switch {
	case errors.Is(err, client.ErrNoAck):
		return remoting.Unavailable
	case errors.Is(err, client.ErrDenied):
		return remoting.NoPermission
	case errors.Is(err, client.ErrSubject), errors.Is(err, client.ErrHeader), errors.Is(err, nats.ErrMaxPayload):
		return remoting.IllegalMessage
	}
	return remoting.Unavailable
}

// publishingTeam returns the team whose rights apply to the user's sends, which is empty if the user has all, or a refusal.
func (s *session) publishingTeam() (name string, refusal sendResult) {
	// The broker closes the connection of a user who may no longer log in.
	if !s.nc.IsConnected() {
		reason := fmt.Sprintf("the listener is not connected to the broker as user %q", s.user)
		return "", sendResult{Code: remoting.Unavailable, Reason: reason, temporary: true}
	}
	team := s.team()
	switch {
	case team == nil:
		return "", sendResult{}
	case team.Name == "":
		return "", sendResult{Code: remoting.NoPermission, Reason: fmt.Sprintf("the users file gives user %q no right to publish", s.user)}
	}
	return team.Name, sendResult{}
}

// encodeBatch returns the messages for Node.Publish, and their size.
func encodeBatch(messages []*logMessage) (encoded []batch.Message, size int) {
	const separators, block = len(": \r\n"), 16
	textSize := 0
	for _, m := range messages {
		textSize += len(m.subject) + block + m.header.size() + separators*len(m.header)
	}
	text := make([]byte, 0, textSize)
	encoded = make([]batch.Message, len(messages))
	for i, m := range messages {
		start := len(text)
		text = append(text, m.subject...)
		end := len(text)
		text = m.header.appendBlock(text)
		encoded[i] = batch.Message{Subject: text[start:end], Header: text[end:], Body: m.body}
		size += encoded[i].Size()
	}
	return encoded, size
}

func resultOf(r batch.Result, subject string) sendResult {
	switch {
	case r.Status == batch.Stored, r.Status == batch.Duplicate:
		return sendResult{Stream: r.Stream, Subject: subject, Offset: r.Offset}
	case r.Status == batch.Unknown:
		return sendResult{Code: remoting.Unavailable, Reason: "the message may have been stored: " + r.Description, MaybeStored: true, temporary: true}
	case r.ErrCode == jserr.TooLarge:
		return sendResult{Code: remoting.IllegalMessage, Reason: r.Description + "; send smaller messages, or raise broker.max_payload"}
	case r.ErrCode == jserr.LargeHeader:
		return sendResult{Code: remoting.IllegalMessage, Reason: r.Description + "; move large properties into the body"}
	case r.ErrCode != 0:
		final := jserr.Classify(int(r.Code), r.ErrCode, r.Description) == jserr.Final
		return sendResult{Code: remoting.Unavailable, Reason: r.Description, temporary: !final}
	case r.Code == batch.CodeNoResponders, r.Code == batch.CodeNoLog:
		return sendResult{Code: remoting.Unavailable, Reason: client.NoLogFor(subject).Error(), temporary: true}
	case r.Code == batch.CodeDenied:
		return sendResult{Code: remoting.NoPermission, Reason: r.Description}
	}
	return sendResult{Code: remoting.IllegalMessage, Reason: r.Description}
}

// storeAndWait stores messages in this region, and repeats temporary failures for up to sendTimeout.
func (s *session) storeAndWait(log *configs.Log, messages []*logMessage) []sendResult {
	deadline := time.Now().Add(sendTimeout)
	results := make([]sendResult, len(messages))
	positions := make([]int, len(messages)) // in results
	for i := range positions {
		positions[i] = i
	}
	for {
		stored := make(chan []sendResult, 1)
		s.store(log, messages, deadline, func(all []sendResult) { stored <- all })
		var again []*logMessage
		var againAt []int
		for i, result := range <-stored {
			at := positions[i]
			result.MaybeStored = result.MaybeStored || (results[at].MaybeStored && result.Code != remoting.Success)
			results[at] = result
			if !result.Retry && result.repeatable(deadline) {
				again = append(again, messages[i])
				againAt = append(againAt, at)
			}
		}
		if len(again) == 0 {
			return results
		}
		messages = again
		positions = againAt
		time.Sleep(outboxRetryDelay)
	}
}
