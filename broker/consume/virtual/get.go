package virtual

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/partapi"
	"geomq/broker/consume/sequence"
	"geomq/broker/log/part"
	"geomq/broker/server/jsapi"
	"geomq/geo"
)

// getMessage serves STREAM.MSG.GET.
func (s *streamAPI) getMessage(ctx context.Context, r *apiRequest) (any, error) {
	var request server.JSApiMsgGetRequest
	if err := jsapi.Decode(r.Body, &request); err != nil {
		return nil, err
	}
	if err := partapi.CheckGet(&request); err != nil {
		return nil, err
	}
	m, err := s.reader.find(ctx, &r.Stream, request)
	if err != nil {
		return nil, err
	}
	if m == nil {
		return nil, server.NewJSNoMessageFoundError()
	}
	return server.JSApiMsgGetResponse{Type: server.JSApiMsgGetResponseType, Message: m}, nil
}

// find returns the message that a valid request selects, as it was published, or nil.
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
		return nil, nil
	}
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
		m, _, err = r.choose(ctx, parts, stream.Topics, isNewer, request)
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
		if searches {
			request.NextFor = cmp.Or(request.NextFor, ">")
		}
		m, _, err = r.choose(ctx, parts, stream.Topics, isOlder, request)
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
	m, err := r.messageAt(ctx, place.Part, place.Offset)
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
			through, found, err := o.findWanted(ctx, c, topics, reader.Position[part], step)
			if _, isDamage := asDamage(err); isDamage {
				found = true // the get fails if the order reaches that offset first
			} else if err != nil {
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
			m, err := o.parts.messageAt(ctx, step.Part, heads[step.Part].First)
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

// directGets serves the direct gets of all virtual streams.
type directGets struct {
	server *partapi.DirectGets
	names  *streamNames
	reader *partReader
}

// subscribe serves the direct gets of a stream until unsubscribe is called.
func (d *directGets) subscribe(name string) (unsubscribe func(), err error) {
	return d.server.Subscribe(name, func() (partapi.Source, bool) {
		stream, served := d.names.served(name)
		return directSource{d.reader, &stream}, served
	})
}

// directSource implements partapi.Source.
type directSource struct {
	reader *partReader
	stream *Stream
}

func (d directSource) Get(ctx context.Context, request server.JSApiMsgGetRequest) (*server.StoredMsg, error) {
	return d.reader.find(ctx, d.stream, request)
}

func (d directSource) View(ctx context.Context) (partapi.View, error) {
	parts, err := d.reader.readableParts(d.stream)
	if err != nil {
		return partapi.View{}, err
	}
	order := d.reader.orderOf(d.stream.Log)
	if err := order.state().Load(ctx); err != nil {
		return partapi.View{}, err
	}
	if !order.hasOffsets() {
		return partapi.View{}, refused("a direct get on %s returns one message, because its sequences are not the offsets of one stream. "+
			"To read several, use a consumer, or a direct get on one of its streams, such as %s", d.stream.Name, parts[0])
	}
	return partapi.View{Part: parts[0], Topics: d.stream.Topics, Form: part.Canonical}, nil
}
