// Package logbatch sends the requests of package batch on a connection of nats.go, for the client and the importer.
//
//	s := logbatch.NewSender(nc, ackTimeout)
//	if s.Enabled() && s.Add(subject, header, body) { // and further messages, while they fit
//		err = s.Send(inbox)
//	}
//	results := s.Results(reply, count) // and Error for each
//
// A single publish can overtake a batch. The caller must therefore send none while one of its batches is unanswered.
package logbatch

import (
	"errors"
	"net/textproto"
	"slices"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo/batch"
	"geomq/geo/entry"
)

const (
	// MinMessages and MaxBody say when a batch is cheaper than single publishes: with at least that many messages, whose bodies
	// are no larger. It takes one more hop in the broker.
	MinMessages, MaxBody = 16, 4 << 10

	// maxBytes limits a batch of several messages. A gateway that throttles a topic delays each 16 KiB by up to a second, and
	// a producer gives up its connection after 3 s without a reply.
	maxBytes = 30 << 10
	// requestOverhead is an upper bound for a request's header and frame.
	requestOverhead = batch.FrameSize + 128
	// probeInterval is the time before a broker is asked again whether it serves batches.
	probeInterval = 2 * time.Second
)

// ErrUnbatched means that a message was not stored, and must be published by itself. The broker does not serve batches, no log has the
// subject, or a single publish would explain the refusal.
var ErrUnbatched = errors.New("the broker does not take this message in a batch")

// Sender builds and sends the batches of one connection. Only Results may be called concurrently with other methods.
type Sender struct {
	nc     *nats.Conn
	header nats.Header

	enabled   atomic.Bool
	nextProbe atomic.Pointer[time.Time]
	// direct is set once a reply has come from the region that the connection's server belongs to. At a leaf node, batches would bypass
	// its own streams and subscribers. A gateway may move the connection to another region later.
	direct atomic.Bool

	messages []batch.Message
	text     []byte // their subjects and headers
	size     int
	request  []byte
}

// NewSender returns a Sender, and asks the broker in the background whether it serves batches. Their replies arrive within ackTimeout
// even if a queue does not answer.
func NewSender(nc *nats.Conn, ackTimeout time.Duration) *Sender {
	s := &Sender{nc: nc, header: nats.Header{batch.TimeoutHeader: {(ackTimeout / 5 * 4).String()}}}
	s.probe()
	return s
}

// Enabled reports whether batches may be sent. While they may not, it asks the broker again at intervals.
func (s *Sender) Enabled() bool {
	if s.enabled.Load() {
		return true
	}
	if time.Now().After(*s.nextProbe.Load()) {
		s.probe()
	}
	return false
}

func (s *Sender) probe() {
	s.nextProbe.Store(new(time.Now().Add(probeInterval)))
	region := s.nc.ConnectedDomain()
	if region == "" { // the server is not a broker of geomq
		return
	}
	go func() {
		reply, err := s.nc.Request(batch.Subject, nil, probeInterval)
		if err == nil && (s.direct.Load() || string(reply.Data) == region) {
			s.direct.Store(true)
			s.enabled.Store(true)
		}
	}()
}

// Disable stops batches until the broker has answered another probe.
func (s *Sender) Disable() {
	s.nextProbe.Store(new(time.Now().Add(probeInterval)))
	s.enabled.Store(false)
}

// Add adds a message to the next batch, and reports whether it fits. Send uses the body. The header's values must have no line breaks.
func (s *Sender) Add(subject string, header map[string][]string, body []byte) bool {
	start := len(s.text)
	s.text = append(s.text, subject...)
	s.text = appendHeader(s.text, header)
	end := start + len(subject)
	m := batch.Message{Subject: s.text[start:end], Header: s.text[end:], Body: body}
	size := s.size + m.Size()
	limit := maxBytes // less than any max_payload
	if len(s.messages) == 0 {
		limit = int(s.nc.MaxPayload()) - requestOverhead
	}
	if size > limit || len(s.messages) == batch.MaxMessages {
		s.text = s.text[:start]
		return false
	}
	s.size = size
	s.messages = append(s.messages, m)
	return true
}

// appendHeader appends the header block that nats.go would send.
func appendHeader(dst []byte, header map[string][]string) []byte {
	if len(header) == 0 {
		return dst
	}
	dst = append(dst, entry.HeaderStart...)
	for name, values := range header {
		for _, value := range values {
			dst = append(dst, name...)
			dst = append(dst, ": "...)
			dst = append(dst, textproto.TrimString(value)...)
			dst = append(dst, "\r\n"...)
		}
	}
	return append(dst, "\r\n"...)
}

// Send sends the messages that have been added, of which there must be some. An error means that the connection is lost.
func (s *Sender) Send(reply string) error {
	s.request = batch.AppendMessages(s.request[:0], s.messages)
	clear(s.messages)
	s.messages = s.messages[:0]
	s.text = s.text[:0]
	s.size = 0
	return s.nc.PublishMsg(&nats.Msg{Subject: batch.Subject, Reply: reply, Header: s.header, Data: s.request})
}

// Results returns the results in the reply to a batch of count messages. If Error returns ErrUnbatched for any, it calls Disable.
func (s *Sender) Results(reply *nats.Msg, count int) []batch.Result {
	results, err := batch.DecodeResults(reply.Data, count)
	if err != nil {
		all := batch.Result{Status: batch.Unknown}
		if reply.Header.Get("Status") == "503" { // a gateway has moved the connection to 0.5.0, for example
			all = batch.Result{Status: batch.Refused, Code: batch.CodeNoLog}
		}
		results = slices.Repeat([]batch.Result{all}, count)
	}
	if err != nil || slices.ContainsFunc(results, isUnbatched) {
		s.Disable()
	}
	return results
}

func isUnbatched(r batch.Result) bool {
	return r.Status == batch.Refused && r.ErrCode == 0 && r.Code != batch.CodeNoResponders
}

// Error returns nil if a message is stored, ErrUnbatched, or the error of nats.go for a single publish with that result.
func Error(r batch.Result) error {
	switch {
	case r.Status == batch.Stored, r.Status == batch.Duplicate:
		return nil
	case r.ErrCode != 0:
		return &jetstream.APIError{Code: int(r.Code), ErrorCode: jetstream.ErrorCode(r.ErrCode), Description: r.Description}
	case r.Status == batch.Unknown:
		return nats.ErrTimeout
	case isUnbatched(r):
		return ErrUnbatched
	}
	return jetstream.ErrNoStreamResponse
}
