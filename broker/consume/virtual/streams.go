package virtual

import (
	"cmp"
	"context"
	"encoding/json"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/jsapi"
	"geomq/geo"
)

// Keys in a stream's metadata. Tools ignore those that begin with serverMetadata when they compare configurations.
const (
	serverMetadata  = "_nats."
	metaVirtual     = "geomq.virtual"
	metaUnavailable = "geomq.unavailable"
)

// streamAPI serves the requests about streams.
type streamAPI struct {
	api        *jsapi.Client
	catalog    Catalog
	maxPayload int64
	consumers  *consumerAPI
	names      *streamNames
	peers      *peers
	reader     *partReader
	sessions   *sessionTable
}

func (s *streamAPI) getStream(ctx context.Context, r *apiRequest) (any, error) {
	var request struct {
		server.JSApiStreamInfoRequest
		geo.MomentRequest
	}
	if err := jsapi.Decode(r.Body, &request); err != nil {
		return nil, err
	}
	if request.Now {
		if _, err := s.reader.parts(&r.Stream); err != nil {
			return nil, err
		}
		now := s.catalog.Now(ctx, r.Stream.Log)
		return geo.MomentResponse{Now: &now}, nil
	}
	info, err := s.streamInfo(ctx, &r.Stream, false, s.statesOf(request.SubjectsFilter))
	if err != nil {
		return nil, err
	}
	response := server.JSApiStreamInfoResponse{StreamInfo: info}
	response.Type = server.JSApiStreamInfoResponseType
	response.Total = len(info.State.Subjects)
	response.Limit = len(info.State.Subjects)
	return response, nil
}

// stateFunc returns the state of a part.
type stateFunc func(context.Context, geo.CommitLog) (server.StreamState, error)

// statesOf returns a stateFunc that asks the leaders. The states list the subjects that match the filter, if there is one.
func (s *streamAPI) statesOf(filter string) stateFunc {
	return func(ctx context.Context, id geo.CommitLog) (server.StreamState, error) {
		state, err := s.reader.leaders.State(ctx, id, server.JSApiStreamInfoRequest{SubjectsFilter: filter})
		return state.StreamState, err
	}
}

// streamInfo combines the states of a stream's parts, which get returns. Parts that do not answer are named in the metadata.
// With asSums, the first and last sequence are sums of offsets, like the sequences in the info of a durable consumer.
func (s *streamAPI) streamInfo(ctx context.Context, stream *Stream, asSums bool, get stateFunc) (*server.StreamInfo, error) {
	parts, err := s.reader.parts(stream)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, partTimeout)
	defer cancel()
	total := &server.StreamInfo{Config: s.config(stream), TimeStamp: time.Now().UTC()}
	states := make([]server.StreamState, len(parts))
	errs := parallel(len(parts), func(i int) (err error) {
		if states[i], err = get(ctx, parts[i]); err != nil {
			return err
		}
		if stream.Partial {
			if states[i].Msgs, err = s.reader.leaders.Count(ctx, parts[i], stream.Topics, 0); err != nil {
				return err
			}
		}
		if i > 0 {
			return nil
		}
		first, err := s.api.StreamInfo(ctx, parts[0].Stream())
		if err == nil {
			total.Created = first.Created
			total.Config.Replicas = first.Config.Replicas
		}
		return err
	})
	var unavailable []string
	extents := map[geo.CommitLog]geo.Range{}
	for i, state := range states {
		if errs[i] != nil {
			if !jsapi.HasCode(errs[i], jsapi.CodeStreamNotFound) {
				unavailable = append(unavailable, parts[i].Stream())
			}
			continue
		}
		extents[parts[i]] = extentOf(&state)
		addState(&total.State, &state, stream.Topics)
	}
	if total.State.LastSeq > 0 {
		total.State.FirstSeq++
	}
	if order := s.reader.orderOf(stream.Log); !asSums && order.inUse(ctx) {
		total.State.FirstSeq, total.State.LastSeq, err = order.Bounds(ctx, extents)
		if err != nil { // the other counts are still useful
			unavailable = append(unavailable, string(stream.Log.OrderLog()))
		}
		if len(unavailable) > 0 {
			total.State.FirstSeq = 1 // an unavailable part may have older messages
		}
	}
	total.State.Consumers = len(groupsOf(s.catalog, stream)) + s.sessions.countEphemeralsOf(stream)
	if len(unavailable) > 0 {
		total.Config.Metadata[metaUnavailable] = strings.Join(unavailable, " ")
	}
	return total, nil
}

// addState adds a part to the total. The total's FirstSeq counts the offsets before the first message.
func addState(total, part *server.StreamState, topics geo.Topics) {
	total.Msgs += part.Msgs
	total.Bytes += part.Bytes
	total.NumDeleted += part.NumDeleted
	total.FirstSeq += max(part.FirstSeq, 1) - 1
	total.LastSeq += part.LastSeq
	if part.Msgs > 0 && (total.FirstTime.IsZero() || part.FirstTime.Before(total.FirstTime)) {
		total.FirstTime = part.FirstTime
	}
	if part.LastTime.After(total.LastTime) {
		total.LastTime = part.LastTime
	}
	for subject, n := range part.Subjects {
		if total.Subjects == nil {
			total.Subjects = map[string]uint64{}
		}
		if topics.Matches(subject) {
			total.Subjects[subject] += n
		}
	}
	total.NumSubjects = max(total.NumSubjects, part.NumSubjects, len(total.Subjects)) // a lower bound
}

// config returns a stream's configuration, including its declaration.
func (s *streamAPI) config(stream *Stream) server.StreamConfig {
	cfg := stream.config()
	var declared declaration
	if json.Unmarshal(s.catalog.Declaration(stream.Name), &declared) == nil {
		declared.applyTo(&cfg)
	}
	cfg.Metadata[serverMetadata+metaVirtual] = string(stream.Log)
	return cfg
}

// config returns the configuration of a stream that no application has declared.
func (s *Stream) config() server.StreamConfig {
	return server.StreamConfig{
		Name: s.Name, Description: "all origins and queues of the geomq log " + string(s.Log), Subjects: s.Topics.Strings(),
		Retention: server.LimitsPolicy, Storage: server.FileStorage, Discard: server.DiscardOld, Replicas: 1,
		MaxAge: s.MaxAge, MaxBytes: cmp.Or(s.MaxBytes, -1), MaxMsgs: cmp.Or(s.MaxMsgs, -1), Duplicates: s.Duplicates,
		MaxConsumers: -1, MaxMsgsPer: -1, MaxMsgSize: -1, DenyDelete: true, DenyPurge: true,
		Metadata: map[string]string{metaVirtual: string(s.Log)},
	}
}
