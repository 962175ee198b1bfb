package delayed

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/log/logdef"
	"geomq/broker/server/rpc"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/jserr"
	"geomq/geo/schedule"
	"geomq/internal/node/messaging/delayed/machine"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
)

const (
	// maxRequests is the maximum number of commits, drops and questions in flight.
	maxRequests = 10_000
	// headerReserve is the space for the headers that are added on delivery.
	headerReserve = 512
)

// server answers clients and other regions.
type server struct {
	*logWorker
	acks string // prefixed to a client's reply subject to receive the log's acknowledgement
}

// serve handles client requests until ctx is cancelled.
func (s *server) serve(ctx context.Context) {
	log, _ := s.scheduler.Configured.Named(s.name)
	s.acks = nats.NewInbox() + "."
	listen := func(subject string, handle nats.MsgHandler) (stop func()) {
		for {
			sub, err := s.scheduler.Broker.Conn().QueueSubscribe(subject, "geomq", handle)
			s.Task("subscribe to delayed messages").Report(ctx, err)
			if err == nil {
				return func() { _ = sub.Unsubscribe() } // fails only on a closed connection
			}
			if !sys.Sleep(ctx, retryDelay) {
				return func() {}
			}
		}
	}
	defer listen(s.acks+">", func(ack *nats.Msg) { s.relayAck(ctx, ack) })()
	defer listen(PeerSubject+string(s.name), func(m *nats.Msg) {
		if !rpc.FromBroker(m.Reply) {
			return
		}
		s.spawn(func() {
			loading, cancel := context.WithTimeout(ctx, peerTimeout)
			defer cancel()
			if s.awaitLoaded(loading) {
				_ = m.Respond(encode(s.handlePeer(ctx, m.Data))) // the caller retries
			}
		})
	})()
	for _, topic := range log.Topics {
		topic = schedule.Before + topic
		s.scheduler.Broker.ClientStreams().Reserve([]geo.Topic{topic})
		defer listen(string(topic), func(m *nats.Msg) { s.handle(ctx, m) })()
	}
	<-ctx.Done()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopping = true // callbacks may outlive their subscriptions
}

// relayAck forwards the log's acknowledgement to the client. The server does not allow using the reply subject of a
// client in another account, such as a team's, directly.
func (s *server) relayAck(ctx context.Context, ack *nats.Msg) {
	m := &nats.Msg{Reply: ack.Subject[len(s.acks):], Sub: ack.Sub}
	if len(ack.Data) == 0 { // no responders
		respond(m, refusal(schedule.CodeClosed, 503, "%s is not accepting messages: try again", s.ID))
		return
	}
	var stored jetstream.PubAck
	if json.Unmarshal(ack.Data, &stored) != nil || !stored.Duplicate {
		_ = m.Respond(ack.Data) // the client may have disconnected
		return
	}
	// Without a reply the outcome is unknown to the client, which retries.
	s.spawn(func() {
		loading, cancel := context.WithTimeout(ctx, decideTimeout)
		defer cancel()
		if !s.awaitLoaded(loading) {
			return
		}
		s.mu.Lock()
		why := s.droppedBefore(machine.Position{Origin: s.Region, Offset: geo.Offset(stored.Sequence)})
		s.mu.Unlock()
		if why != nil {
			respond(m, schedule.Answer{Error: why})
		} else {
			_ = m.Respond(ack.Data)
		}
	})
}

// droppedBefore refuses a duplicate of messages that will never be delivered. The caller holds s.mu.
func (s *server) droppedBefore(originals ...machine.Position) *schedule.Refusal {
	for _, p := range originals {
		if outcome := s.machine.Outcome(p); outcome == schedule.Dropped || outcome == schedule.Lapsed {
			return refusal(schedule.CodeDropped, 409, "this %s belongs to %s, which was %s: publish the message with a new id", entry.MessageID, s.messageName(p), outcome).Error
		}
	}
	return nil
}

// handle processes a delayed message, a commit or a drop.
func (s *server) handle(ctx context.Context, m *nats.Msg) {
	if m.Header.Get(schedule.CommitHeader) != "" && m.Header.Get(schedule.DropHeader) != "" {
		respond(m, refusal(schedule.CodeOptions, 400, "give it one of the headers %s and %s, not both", schedule.CommitHeader, schedule.DropHeader))
		return
	}
	for header, decision := range map[string]schedule.Kind{schedule.CommitHeader: schedule.Commit, schedule.DropHeader: schedule.Drop} {
		name := m.Header.Get(header)
		if name == "" {
			continue
		}
		if !s.spawn(func() { respond(m, s.handleDecision(ctx, decision, name, m.Subject[len(schedule.Before):])) }) {
			respond(m, refusal(schedule.CodeTooMany, 503, "the node is stopping, or %d commits and drops are in flight: retry", maxRequests))
		}
		return
	}
	if why := s.validate(ctx, m); why != nil {
		respond(m, schedule.Answer{Error: why})
		return
	}
	held := &nats.Msg{Subject: schedule.PendingSubject(s.name, m.Subject[len(schedule.Before):]), Header: m.Header, Data: m.Data}
	if m.Reply != "" {
		held.Reply = s.acks + m.Reply
	}
	_ = s.scheduler.Broker.Conn().PublishMsg(held) // the client retries if it gets no reply
}

func respond(m *nats.Msg, answer schedule.Answer) {
	if m.Reply == "" {
		return
	}
	_ = m.Respond(encode(answer)) // the client may have disconnected
}

func refusal(code uint16, status int, text string, args ...any) schedule.Answer {
	return schedule.Answer{Error: &schedule.Refusal{Code: status, ErrCode: code, Description: fmt.Sprintf(text, args...)}}
}

// validate returns why a message cannot be accepted, or nil.
func (s *server) validate(ctx context.Context, m *nats.Msg) *schedule.Refusal {
	terms, err := schedule.ParseOptions(m.Header.Get)
	if err == nil {
		log, _ := s.scheduler.Configured.Named(s.name)
		err = terms.Check(time.Now(), log.Later)
	}
	if err != nil {
		return refusal(schedule.CodeOptions, 400, "%v", err).Error
	}
	if limit := int(s.scheduler.Broker.MaxPayload()) - logdef.Reserve - headerReserve - len(m.Subject); m.Size()-len(m.Subject)-len(m.Reply) > limit {
		return refusal(jserr.TooLarge, 400, "message size exceeds maximum allowed: a delayed message may have %d bytes, headers included", limit).Error
	}
	if n := s.count(); n >= MaxPending {
		return refusal(schedule.CodeTooMany, 503, "the limit of %d pending messages is reached: publish again when some have been delivered", n).Error
	}
	if why := whyClosed(s.Log); why != "" {
		return refusal(schedule.CodeClosed, 503, "%s is not accepting messages: %s", s.ID, why).Error
	}
	if why := s.whyTargetRefuses(ctx); why != "" {
		return refusal(schedule.CodeClosed, 503, "%s is not accepting messages in %s: %s", s.name, s.Region, why).Error
	}
	fingerprint := machine.NewFingerprint(terms, m.Header.Get(entry.MessageID), m.Subject[len(schedule.Before):], m.Data)
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.droppedBefore(s.machine.Matches(s.Region, fingerprint, time.Now())...)
}

// whyClosed returns the reason for which a log of this region refuses producers, or "".
func whyClosed(log *logs.Log) string {
	now := log.State()
	why := cmp.Or(log.Gate.Why(), now.Fenced)
	if why == "" && !now.Open {
		return "it is recovering"
	}
	return why
}

// count returns the number of pending messages in all regions.
func (s *server) count() (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.Regions() {
		n += s.machine.Count(r)
	}
	return n
}

// handleDecision applies a client's commit or drop to the named message, and returns the outcome.
func (s *server) handleDecision(ctx context.Context, decision schedule.Kind, name, subject string) schedule.Answer {
	position, err := machine.ParsePosition(name, s.ID.Log)
	if err != nil {
		return refusal(schedule.CodeOptions, 400, "%v", err)
	}
	answer := s.submit(ctx, decision, position, subject)
	answer.Message = s.messageName(position)
	return answer
}
