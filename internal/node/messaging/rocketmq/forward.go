package rocketmq

import (
	"bytes"
	"context"
	"encoding/gob"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/client"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/node/messaging/rocketmq/remoting"
	"geomq/internal/sys"
)

// Clients refresh their routes every 30 s, and a broker cannot make them do so earlier. After a handover, a listener
// therefore forwards their sends to the region that a current route would name.

// ForwardSubject is the subject of the requests that listeners send to other regions. It has one token, so a node without
// a listener takes it for the put to a bucket that cannot exist, and refuses it.
const ForwardSubject = "rocketmq"

const (
	// drainHold is how long sends wait for a drain to finish. Ordered groups know only from then on that the messages in
	// the failover region follow those in the drained region.
	drainHold = 1500 * time.Millisecond
	// forwardDeadline is how long after its arrival a send may still be forwarded. Clients wait for 3 s.
	forwardDeadline = 2500 * time.Millisecond
	// forwardTimeout exceeds the time that the other region takes, because a timeout closes the connection to it.
	forwardTimeout = sendTimeout + time.Second
	// maxForwardBytes limits a request with several messages. It shares its connection with the regions' heartbeats.
	maxForwardBytes = 512 << 10
)

// logNamed returns a configured log, or the zero value.
func (s *Server) logNamed(name geo.LogName) configs.Log {
	for _, log := range s.cfg.Node.Config().Logs {
		if log.Name == name {
			return log
		}
	}
	return configs.Log{}
}

// sendResult is the result of an attempt to store a message. It is part of a forwardReply.
type sendResult struct {
	// Code is a response code, and Reason explains it unless it is remoting.Success.
	Code   int
	Reason string
	// Retry is set if the region has stopped accepting messages or was not reached, and MaybeStored if it may have the
	// message nevertheless.
	Retry, MaybeStored bool
	// These are the fields of the client.Ack.
	Stream, Subject string
	Offset          geo.Offset

	temporary bool // another attempt in this region may succeed
}

func (r sendResult) ack() client.Ack {
	return client.Ack{Stream: r.Stream, Subject: r.Subject, Offset: r.Offset}
}

// forwardRequest asks another region to store messages or a dead letter, with the rights of a user. Requests and replies
// are encoded with gob, so the names of their fields are part of the protocol between regions.
type forwardRequest struct {
	User       string
	Log        geo.LogName
	Messages   []forwardedMessage
	DeadLetter *deadLetter
}

type forwardedMessage struct {
	Subject  string
	Header   map[string][]string
	Body     []byte
	At       time.Time
	After    time.Duration
	Producer string
}

// deadLetter identifies a message that a group gives up.
type deadLetter struct {
	Stream, Consumer string
	Offset           geo.Offset
	Deliveries       int
}

// forwardReply has a result for each message, or the reason why the region has stored nothing.
type forwardReply struct {
	Results []sendResult
	Refusal string
}

// forwardedSize returns an upper bound for a message's share of a request, and of the reply.
func forwardedSize(m *logMessage) int {
	const result = 640
	return result + len(m.subject) + m.header.size() + len(m.body)
}

func encodeGob(value any) []byte {
	var b bytes.Buffer
	_ = gob.NewEncoder(&b).Encode(value) // plain data
	return b.Bytes()
}

// After these errors, the other region has certainly not stored anything.
var (
	errRefused = errors.New("refused")
	// errUnavailable is unlikely to end within the deadline of a send.
	errUnavailable = errors.New("unavailable")
)

// forward sends a request to a region.
func (s *session) forward(to geo.Region, request forwardRequest) ([]sendResult, error) {
	if slices.Contains(s.server.cfg.Node.Silent(), to) {
		return nil, fmt.Errorf("%w: it does not answer", errUnavailable)
	}
	ctx, cancel := context.WithTimeout(context.Background(), forwardTimeout)
	defer cancel()
	request.User = s.user
	data, err := s.server.cfg.Node.Forward(ctx, to, &nats.Msg{Subject: ForwardSubject, Data: encodeGob(request)})
	if err != nil {
		return nil, err
	}
	var reply forwardReply
	if gob.NewDecoder(bytes.NewReader(data)).Decode(&reply) != nil {
		return nil, fmt.Errorf("%w: its node has no RocketMQ listener", errUnavailable)
	}
	if reply.Refusal != "" || len(reply.Results) != len(request.Messages) {
		return nil, fmt.Errorf("%w: %s", errRefused, reply.Refusal)
	}
	return reply.Results, nil
}

// forwardMessages stores messages in another region, and returns their results. optional reports whether another
// destination remains if that region is unavailable. Otherwise the client needs the time to try another broker.
func (s *session) forwardMessages(to geo.Region, optional bool, log geo.LogName, messages []*logMessage) []sendResult {
	request := forwardRequest{Log: log}
	for _, m := range messages {
		request.Messages = append(request.Messages, forwardedMessage{
			Subject: m.subject, Header: m.header.asMap(), Body: m.body, At: m.terms.At, After: m.terms.After, Producer: m.terms.Producer,
		})
	}
	results, err := s.forward(to, request)
	if err == nil {
		return results
	}
	if errors.Is(err, nats.ErrMaxPayload) { // only a single message can exceed it
		return slices.Repeat([]sendResult{{Code: remoting.IllegalMessage, Reason: err.Error()}}, len(messages))
	}
	own := s.server.cfg.Node.States().Of(s.server.region)
	unavailable := errors.Is(err, errUnavailable)
	failed := sendResult{
		Code: remoting.Unavailable, Reason: fmt.Sprintf("region %s is %s, and cannot forward to %s: %v", own.Region, own.State, to, err),
		Retry: optional || !unavailable, MaybeStored: !unavailable && !errors.Is(err, errRefused),
	}
	return slices.Repeat([]sendResult{failed}, len(messages))
}

// storeDeadLetter stores a dead letter in the region that accepts the messages of its log.
func (s *session) storeDeadLetter(ctx context.Context, letter deadLetter) error {
	id, _ := geo.ParseCommitLog(letter.Stream) // a group has parts only on logs
	log := s.server.logNamed(id.Log.Base())
	for {
		to := s.server.servingRegion(s.server.region, log)
		if to == s.server.region {
			return s.requestDeadLetter(ctx, letter)
		}
		if to != "" {
			_, err := s.forward(to, forwardRequest{Log: log.Name, DeadLetter: &letter})
			return err
		}
		if !sys.Sleep(ctx, outboxRetryDelay) {
			return ctx.Err()
		}
	}
}

func (s *session) requestDeadLetter(ctx context.Context, letter deadLetter) error {
	request, _ := json.Marshal(group.DeadLetterRequest{Offset: letter.Offset, Deliveries: letter.Deliveries, Reason: "the RocketMQ consumer exhausted its retries"})
	response, err := s.nc.RequestWithContext(ctx, group.DeadLetterSubject(letter.Stream, letter.Consumer), request)
	if err == nil && len(response.Data) > 0 {
		err = errors.New(string(response.Data))
	}
	return err
}

// ServeForwarded handles a request that another region has sent to ForwardSubject, and returns the reply. It never
// forwards the request again, so regions that disagree on their states cannot form a loop.
func (s *Server) ServeForwarded(ctx context.Context, data []byte) []byte {
	results, err := s.serveForwarded(ctx, data)
	if err != nil {
		return encodeGob(forwardReply{Refusal: err.Error()})
	}
	return encodeGob(forwardReply{Results: results})
}

func (s *Server) serveForwarded(ctx context.Context, data []byte) ([]sendResult, error) {
	var request forwardRequest
	if err := gob.NewDecoder(bytes.NewReader(data)).Decode(&request); err != nil {
		return nil, fmt.Errorf("invalid request: %w", err)
	}
	log := s.logNamed(request.Log)
	if !slices.Contains(log.Regions, s.region) {
		return nil, fmt.Errorf("%s has no log %s", s.region, request.Log)
	}
	if s.servingRegion(s.region, log) != s.region {
		return nil, fmt.Errorf("%s is %s", s.region, s.cfg.Node.States().Of(s.region).State)
	}
	if !s.beginTask() {
		return nil, fmt.Errorf("the node in %s is stopping", s.region)
	}
	defer s.tasks.Done()
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	session, err := s.session(ctx, request.User)
	if err != nil {
		return nil, fmt.Errorf("cannot connect to the broker in %s as user %q: %w", s.region, request.User, err)
	}
	if request.DeadLetter != nil {
		return nil, session.requestDeadLetter(ctx, *request.DeadLetter)
	}
	if len(request.Messages) == 0 {
		return nil, errors.New("the request has no messages")
	}
	var messages []*logMessage
	for _, m := range request.Messages {
		terms := client.DeliveryOptions{At: m.At, After: m.After, Producer: m.Producer}
		messages = append(messages, &logMessage{subject: m.Subject, header: headerOf(m.Header), body: m.Body, terms: terms})
	}
	return session.storeAndWait(&log, messages), nil
}
