package virtual

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/consume/sequence"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/geo/entry"
)

// maxDirectGets limits the direct gets that a broker serves at once. Further ones wait in their subscriptions.
const maxDirectGets = 64

// getMessage serves STREAM.MSG.GET.
func (s *streamAPI) getMessage(ctx context.Context, r *apiRequest) (any, error) {
	var request server.JSApiMsgGetRequest
	if err := r.decode(&request); err != nil {
		return nil, err
	}
	if request.Batch > 0 || request.MaxBytes > 0 || selectsNothing(&request) || isContradictory(&request) {
		return nil, server.NewJSBadRequestError()
	}
	m, err := s.reader.find(ctx, &r.Stream, request)
	if err != nil {
		return nil, err
	}
	return server.JSApiMsgGetResponse{Type: server.JSApiMsgGetResponseType, Message: m}, nil
}

func selectsNothing(r *server.JSApiMsgGetRequest) bool {
	return r.Seq == 0 && r.StartTime == nil && r.LastFor == "" && r.NextFor == ""
}

func isContradictory(r *server.JSApiMsgGetRequest) bool {
	if r.LastFor != "" {
		return r.Seq > 0 || r.StartTime != nil || r.NextFor != ""
	}
	return r.Seq > 0 && r.StartTime != nil
}

// find returns the message that a valid request selects, as it was published.
func (r *partReader) find(ctx context.Context, stream *Stream, request server.JSApiMsgGetRequest) (*server.StoredMsg, error) {
	parts, err := r.readableParts(stream)
	if err != nil {
		return nil, err
	}
	m, number, err := r.lookUp(ctx, stream, parts, request)
	if errors.Is(err, sequence.ErrNotIssued) {
		err = nil
	}
	if err != nil {
		return nil, err
	}
	if m == nil || !stream.Topics.Matches(m.Subject) {
		return nil, server.NewJSNoMessageFoundError()
	}
	m.Header, m.Data = published(geo.Offset(m.Sequence), m.Header, m.Data)
	m.Sequence = cmp.Or(number, m.Sequence)
	if request.NoHeaders {
		m.Header = nil
	}
	return m, nil
}

// lookUp returns the stored message that a request selects, or nil. number is 0 if the reply has the message's offset.
func (r *partReader) lookUp(
	ctx context.Context, stream *Stream, parts []geo.CommitLog, request server.JSApiMsgGetRequest,
) (m *server.StoredMsg, number uint64, err error) {
	order := r.orderOf(stream.Log)
	if request.LastFor != "" {
		m, _, err = r.choose(ctx, parts, isNewer, requestsByTopic(stream, request))
		return m, 0, err
	}
	if err := order.state().Load(ctx); err != nil {
		return nil, 0, err
	}
	searches := request.NextFor != "" || request.StartTime != nil
	var after sequence.Position
	switch {
	case request.Seq >= sequence.Base:
		place, err := order.resolve(ctx, request.Seq)
		if err != nil {
			return nil, 0, err
		}
		if !searches {
			return r.getAt(ctx, place, request.Seq)
		}
		after = place.Before
	case !order.hasOffsets() && (request.Seq > 1 || !searches):
		return nil, 0, errNotASequence(stream, request.Seq, parts[0])
	case !order.inUse(ctx):
		m, _, err = r.choose(ctx, parts, isOlder, requestsByTopic(stream, request))
		return m, 0, err
	case request.StartTime != nil:
		after, err = r.beforeTime(ctx, parts, *request.StartTime)
		if err != nil {
			return nil, 0, err
		}
	}
	return order.firstAfter(ctx, sequence.NewReader(after, request.Seq), topicsMatching(stream, request))
}

// getAt returns the message at the place of a number.
func (r *partReader) getAt(ctx context.Context, place sequence.Place, number uint64) (*server.StoredMsg, uint64, error) {
	if place.Lagging != "" {
		return nil, 0, fmt.Errorf("the sequence %d is one of %s, and has not been replicated to this region yet", number, place.Lagging)
	}
	if place.Offset == 0 {
		return nil, 0, nil
	}
	m, err := r.message(ctx, place.Part, server.JSApiMsgGetRequest{Seq: uint64(place.Offset)})
	return m, number, err
}

// firstAfter returns the next message of a reader that matches any of the topics, and its number. It returns nil if
// there is none.
func (o *logOrder) firstAfter(ctx context.Context, reader *sequence.Reader, topics geo.Topics) (*server.StoredMsg, uint64, error) {
	var step sequence.Step
	for len(topics) > 0 && ctx.Err() == nil {
		messages := o.parts.messagesOf(o.log, nil)
		if err := messages.askLeaders(ctx); err != nil {
			return nil, 0, err
		}
		heads := map[geo.CommitLog]geo.Range{}
		for part, c := range messages.copies {
			through, found, err := o.skipUnwanted(ctx, c, topics, reader.Position[part], step)
			if err != nil {
				return nil, 0, err
			}
			reader.Position.Advance(part, through)
			if found {
				heads[part] = geo.Range{First: through + 1, Last: through + 1}
			}
		}
		if len(heads) == 0 {
			return nil, 0, nil
		}
		plan, err := o.planFor(ctx, messages, reader.Request(heads), step)
		if err != nil {
			return nil, 0, err
		}
		reader.Follow(plan)
		step = reader.Next(func(part geo.CommitLog) geo.Offset { return heads[part].First })
		if step.Number > 0 {
			m, err := o.parts.message(ctx, step.Part, server.JSApiMsgGetRequest{Seq: uint64(heads[step.Part].First)})
			return m, step.Number, err
		}
	}
	return nil, 0, ctx.Err()
}

// topicsMatching returns the topics of the stream that pass the filter of a request.
func topicsMatching(stream *Stream, request server.JSApiMsgGetRequest) geo.Topics {
	filter := cmp.Or(request.LastFor, request.NextFor, ">")
	if !server.IsValidSubject(filter) {
		return nil
	}
	return stream.Topics.Intersect(geo.Topics{geo.Topic(filter)})
}

// requestsByTopic returns the requests that each part receives: one for each of the stream's topics that may match.
func requestsByTopic(stream *Stream, request server.JSApiMsgGetRequest) (requests []server.JSApiMsgGetRequest) {
	if request.Seq > 0 && request.NextFor == "" {
		return []server.JSApiMsgGetRequest{{Seq: request.Seq}}
	}
	for _, topic := range topicsMatching(stream, request) {
		if request.LastFor != "" {
			requests = append(requests, server.JSApiMsgGetRequest{LastFor: string(topic)})
		} else {
			requests = append(requests, server.JSApiMsgGetRequest{NextFor: string(topic), Seq: request.Seq, StartTime: request.StartTime})
		}
	}
	return requests
}

// directGets serves the direct gets of all virtual streams.
type directGets struct {
	api    *jsapi.Client
	broker Broker
	names  *streamNames
	reader *partReader
	slots  chan struct{} // has one element for each get in progress
}

// subscribe serves the direct gets of a stream until unsubscribe is called. The brokers of a cluster share them.
func (d *directGets) subscribe(name string) (unsubscribe func(), err error) {
	subject := jsapi.Prefix + jsapi.DirectGetEndpoint + name
	handle := func(m *nats.Msg) {
		d.slots <- struct{}{}
		go func() {
			defer func() { <-d.slots }()
			lastFor := strings.TrimPrefix(m.Subject[len(subject):], ".")
			d.serve(name, lastFor, m)
		}()
	}
	var subs []*nats.Subscription
	unsubscribe = func() {
		for _, sub := range subs {
			_ = sub.Unsubscribe() // fails only with the connection
		}
	}
	for _, subject := range []string{subject, subject + ".>"} {
		sub, err := d.api.Conn.QueueSubscribe(subject, "geomq", handle)
		if err != nil {
			unsubscribe()
			return nil, err
		}
		subs = append(subs, sub)
	}
	return unsubscribe, nil
}

// serve replies to a direct get. lastFor is the end of the request's subject, and may be empty.
func (d *directGets) serve(name, lastFor string, m *nats.Msg) {
	stream, served := d.names.served(name)
	sender, err := d.broker.Sender()
	if !served || err != nil || d.names.checkInbox(m.Reply) != nil {
		return
	}
	request, status := parseDirect(lastFor, m.Data)
	if status != "" {
		sender.Send(m.Reply, "", "", statusHeader(status), nil)
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	found, err := d.reader.find(ctx, &stream, request)
	switch {
	case err != nil:
		sender.Send(m.Reply, "", "", statusHeader(directStatus(apiError(name, err))), nil)
	case request.NoHeaders:
		sender.Send(m.Reply, "", "", nil, found.Data)
	default:
		sender.Send(m.Reply, "", "", directHeader(name, found), found.Data)
	}
}

// parseDirect returns the request of a direct get, or the status that refuses it.
func parseDirect(lastFor string, body []byte) (request server.JSApiMsgGetRequest, status string) {
	if len(body) > 0 && json.Unmarshal(body, &request) != nil {
		return request, "408 Malformed Request"
	}
	if lastFor != "" {
		if !selectsNothing(&request) {
			return request, "408 Bad Request"
		}
		request.LastFor = lastFor
	}
	switch {
	case request.Batch > 0 || len(request.MultiLastFor) > 0:
		return request, "400 a direct get on a log returns one message; use a consumer to read several"
	case selectsNothing(&request):
		return request, "408 Empty Request"
	case isContradictory(&request):
		return request, "408 Bad Request"
	}
	return request, ""
}

// directStatus returns the status line for a failed direct get.
func directStatus(err *server.ApiError) string {
	if err.ErrCode == jsapi.CodeNoMessage {
		return "404 Message Not Found"
	}
	// Clients take the status 503 for "no responders", and do not show its description.
	code := min(err.Code, 500)
	return fmt.Sprintf("%d %s", code, strings.Join(strings.Fields(err.Description), " "))
}

// directHeader returns a message's headers, followed by those that describe it in the reply to a direct get.
func directHeader(stream string, m *server.StoredMsg) []byte {
	return fmt.Appendf(openHeader(m.Header), "%s: %s\r\n%s: %s\r\n%s: %d\r\n%s: %s\r\n\r\n",
		server.JSStream, stream, server.JSSubject, m.Subject, server.JSSequence, m.Sequence, server.JSTimeStamp, m.Time.Format(time.RFC3339Nano))
}

// openHeader returns a copy of a header block, which may be empty, to which further lines can be appended.
func openHeader(header []byte) []byte {
	if len(header) == 0 {
		return []byte(entry.HeaderStart)
	}
	return bytes.Clone(bytes.TrimSuffix(header, []byte("\r\n")))
}
