package partapi

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/server/backpressure"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/rpc"
	"geomq/geo"
	"geomq/geo/entry"
)

const (
	// maxDirectGets limits the direct gets of one message that a broker serves at once. Further ones wait in their subscriptions.
	maxDirectGets = 64
	// maxBatches limits the direct gets of several messages. They wait for their clients, so further ones are refused.
	maxBatches = 1024
)

// status is the status line of a failed direct get.
type status string

func (s status) Error() string { return string(s) }

const (
	statusNotFound     status = "404 Message Not Found"
	statusNoResults    status = "404 No Results"
	statusBadRequest   status = "408 Bad Request"
	statusEmpty        status = "408 Empty Request"
	statusMalformed    status = "408 Malformed Request"
	statusAPILevel     status = "412 Required Api Level"
	statusTooMany      status = "413 Too Many Results"
	statusBusy         status = "429 Too Many Requests"
	statusNoResponders status = "503"
)

// Source is a stream that has direct gets.
type Source interface {
	// Get returns the message that a valid request for one message selects, or nil.
	Get(context.Context, server.JSApiMsgGetRequest) (*server.StoredMsg, error)
	// View returns the part that has all of the stream's messages under their sequences, or an error if there is none.
	View(context.Context) (View, error)
}

// Clients reaches the clients of a broker.
type Clients interface {
	// Send delivers a message to the subscribers of inbox, in the order of the calls. It does nothing if it cannot.
	Send(inbox string, header, body []byte)
	// CheckInbox returns an error if messages may not be delivered to a subject.
	CheckInbox(subject string) error
}

// DirectGets serves the direct gets of parts and of other Sources. It is safe for concurrent use.
type DirectGets struct {
	reader  *Reader
	clients Clients
	memory  *backpressure.Controller
	// These have one element for each request in progress.
	gets, batches chan struct{}

	mu    sync.Mutex // guards parts
	parts map[geo.CommitLog]bool
}

// NewDirectGets returns DirectGets that serve no stream yet.
func NewDirectGets(reader *Reader, clients Clients, memory *backpressure.Controller) *DirectGets {
	return &DirectGets{
		reader: reader, clients: clients, memory: memory,
		gets: make(chan struct{}, maxDirectGets), batches: make(chan struct{}, maxBatches), parts: map[geo.CommitLog]bool{},
	}
}

// HasDirectGets reports whether clients can send direct gets to a part. They read a bucket through its own stream.
func HasDirectGets(id geo.CommitLog) bool {
	_, _, isBucket := id.Log.Bucket()
	return !isBucket
}

// Subjects returns the subjects of a stream's direct gets.
func Subjects(stream string) []string {
	subject := jsapi.Prefix + jsapi.DirectGetEndpoint + stream
	return []string{subject, subject + ".>"}
}

// Add serves the direct gets of a part, until the agent's connection is closed. It is idempotent.
func (d *DirectGets) Add(id geo.CommitLog) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.parts[id] || !HasDirectGets(id) {
		return nil
	}
	source := partSource{d.reader, ownView(id)}
	if _, err := d.Subscribe(id.Stream(), func() (Source, bool) { return source, true }); err != nil {
		return err
	}
	d.parts[id] = true
	return d.reader.api.Conn.Flush()
}

// partSource implements Source.
type partSource struct {
	reader *Reader
	view   View
}

func (p partSource) View(context.Context) (View, error) { return p.view, nil }

func (p partSource) Get(ctx context.Context, request server.JSApiMsgGetRequest) (*server.StoredMsg, error) {
	return p.reader.Get(ctx, p.view, request)
}

// Subscribe serves the direct gets of a stream until unsubscribe is called. The brokers of a cluster share them. It ignores those
// for which open returns false.
func (d *DirectGets) Subscribe(stream string, open func() (Source, bool)) (unsubscribe func(), err error) {
	subjects := Subjects(stream)
	handle := func(m *nats.Msg) {
		if source, ok := open(); ok {
			lastFor := strings.TrimPrefix(m.Subject[len(subjects[0]):], ".")
			d.start(source, stream, lastFor, m)
		}
	}
	var subs []*nats.Subscription
	unsubscribe = func() {
		for _, sub := range subs {
			_ = sub.Unsubscribe() // fails only with the connection
		}
	}
	for _, subject := range subjects {
		sub, err := d.reader.api.Conn.QueueSubscribe(subject, "geomq", handle)
		if err != nil {
			unsubscribe()
			return nil, err
		}
		subs = append(subs, sub)
	}
	return unsubscribe, nil
}

// start begins to serve a direct get. lastFor is the end of the request's subject, and may be empty.
func (d *DirectGets) start(source Source, stream, lastFor string, m *nats.Msg) {
	if !rpc.FromBroker(m.Reply) && d.clients.CheckInbox(m.Reply) != nil {
		return
	}
	get := &directGet{DirectGets: d, source: source, stream: stream, inbox: m.Reply}
	if err := get.parse(lastFor, m); err != nil {
		get.fail(err)
		return
	}
	if get.request.Batch == 0 && len(get.request.MultiLastFor) == 0 {
		d.gets <- struct{}{}
		go get.run(get.sendOne, d.gets)
		return
	}
	select {
	case d.batches <- struct{}{}:
		go get.run(get.sendBatch, d.batches)
	default:
		get.fail(statusBusy)
	}
}

// directGet is one request.
type directGet struct {
	*DirectGets
	source        Source
	stream, inbox string
	request       server.JSApiMsgGetRequest
}

// parse sets the request, or returns the status that refuses it.
func (g *directGet) parse(lastFor string, m *nats.Msg) error {
	r := &g.request
	if requiresNewerServer(m.Header) {
		return statusAPILevel
	}
	if len(m.Data) > 0 && json.Unmarshal(m.Data, r) != nil {
		return statusMalformed
	}
	isMulti := len(r.MultiLastFor) > 0
	if lastFor != "" {
		if !selectsNothing(r) || isMulti || r.Batch != 0 || r.UpToSeq > 0 || r.UpToTime != nil {
			return statusBadRequest
		}
		r.LastFor = lastFor
	}
	switch {
	case selectsNothing(r) && !isMulti:
		return statusEmpty
	case isContradictory(r), r.UpToSeq > 0 && r.UpToTime != nil:
		return statusBadRequest
	case r.LastFor != "" && (r.Batch > 0 || isMulti), r.NextFor != "" && isMulti:
		return statusBadRequest
	}
	return nil
}

// run serves the request, and then releases its slot.
func (g *directGet) run(serve func() error, slots chan struct{}) {
	defer func() { <-slots }()
	if err := serve(); err != nil {
		g.fail(err)
	}
}

func (g *directGet) sendOne() error {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	m, err := g.source.Get(ctx, g.request)
	switch {
	case err != nil:
		return err
	case m == nil:
		return statusNotFound
	case g.request.NoHeaders:
		g.clients.Send(g.inbox, nil, m.Data)
	default:
		g.clients.Send(g.inbox, append(g.describe(m), "\r\n"...), m.Data)
	}
	return nil
}

// describe returns a message's headers, followed by those that describe it. The block omits its final blank line.
func (g *directGet) describe(m *server.StoredMsg) []byte {
	header := []byte(entry.HeaderStart)
	if len(m.Header) > 0 {
		header = bytes.Clone(bytes.TrimSuffix(m.Header, []byte("\r\n")))
	}
	return fmt.Appendf(header, "%s: %s\r\n%s: %s\r\n%s: %d\r\n%s: %s\r\n",
		server.JSStream, g.stream, server.JSSubject, m.Subject, server.JSSequence, m.Sequence, server.JSTimeStamp, m.Time.Format(time.RFC3339Nano))
}

func (g *directGet) fail(err error) {
	g.clients.Send(g.inbox, fmt.Appendf(nil, "NATS/1.0 %s\r\n\r\n", g.statusOf(err)), nil)
}

func (g *directGet) statusOf(err error) status {
	if s, ok := errors.AsType[status](err); ok {
		return s
	}
	if jsapi.HasCode(err, jsapi.CodeStreamNotFound) { // the part has been removed
		return statusNoResponders
	}
	refusal := APIError(g.stream, err)
	code := min(refusal.Code, 500) // clients take 503 for "no responders", and do not show its description
	return status(fmt.Sprintf("%d %s", code, strings.Join(strings.Fields(refusal.Description), " ")))
}
