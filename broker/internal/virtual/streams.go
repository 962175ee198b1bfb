package virtual

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/internal/jsapi"
	"geomq/geo"
)

// streamAPI serves the requests about streams.
type streamAPI struct{ *Server }

func (s streamAPI) getStream(ctx context.Context, r *apiRequest) (any, error) {
	var request struct {
		server.JSApiStreamInfoRequest
		geo.MomentRequest
	}
	if err := r.decode(&request); err != nil {
		return nil, err
	}
	if request.Now {
		if _, err := s.parts(&r.Stream); err != nil {
			return nil, err
		}
		now := s.cfg.Catalog.Now(ctx, r.Stream.Log)
		return geo.MomentResponse{Now: &now}, nil
	}
	info, err := s.streamInfo(ctx, &r.Stream, func(ctx context.Context, part string) (*server.StreamInfo, error) {
		if request.SubjectsFilter == "" {
			return s.cfg.API.Current(ctx, part)
		}
		var response server.JSApiStreamInfoResponse
		err := s.cfg.API.Read(ctx, "STREAM.INFO."+part, server.JSApiStreamInfoRequest{SubjectsFilter: request.SubjectsFilter}, &response)
		return response.StreamInfo, err
	})
	if err != nil {
		return nil, err
	}
	response := server.JSApiStreamInfoResponse{StreamInfo: info}
	response.Type, response.Total, response.Limit = server.JSApiStreamInfoResponseType, len(info.State.Subjects), len(info.State.Subjects)
	return response, nil
}

// streamInfo combines the infos of a stream's parts, which get returns. Parts that do not answer are named in the metadata.
func (s streamAPI) streamInfo(ctx context.Context, stream *Stream, get func(context.Context, string) (*server.StreamInfo, error)) (*server.StreamInfo, error) {
	parts, err := s.parts(stream)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, partTimeout)
	defer cancel()
	infos := make([]*server.StreamInfo, len(parts))
	errs := parallel(len(parts), func(i int) (err error) {
		infos[i], err = get(ctx, parts[i].Stream())
		return err
	})
	total := &server.StreamInfo{Config: stream.config(), TimeStamp: time.Now().UTC()}
	var unavailable []string
	for i, info := range infos {
		if errs[i] != nil {
			if !jsapi.HasCode(errs[i], jsapi.CodeStreamNotFound) {
				unavailable = append(unavailable, parts[i].Stream())
			}
			continue
		}
		if i == 0 {
			total.Created, total.Config.Replicas = info.Created, info.Config.Replicas
		}
		state := info.State
		if stream.Partial {
			if n, ok := s.count(parts[i], stream.Topics, 0); ok {
				state.Msgs = n
			}
		}
		addState(&total.State, &state, stream.Topics)
	}
	if total.State.LastSeq > 0 {
		total.State.FirstSeq++
	}
	total.State.Consumers = len(s.groups.groupsOf(stream)) + s.ephemerals.countEphemerals(stream)
	if len(unavailable) > 0 {
		total.Config.Metadata["geomq.unavailable"] = strings.Join(unavailable, " ")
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

func (s *Stream) config() server.StreamConfig {
	return server.StreamConfig{
		Name: s.Name, Description: "all origins and queues of the geomq log " + string(s.Log), Subjects: s.Topics.Strings(),
		Retention: server.LimitsPolicy, Storage: server.FileStorage, Discard: server.DiscardOld, Replicas: 1,
		MaxAge: s.MaxAge, MaxBytes: cmp.Or(s.MaxBytes, -1), MaxMsgs: cmp.Or(s.MaxMsgs, -1), Duplicates: s.Duplicates,
		MaxConsumers: -1, MaxMsgsPer: -1, MaxMsgSize: -1, DenyDelete: true, DenyPurge: true,
		Metadata: map[string]string{"geomq.virtual": string(s.Log)},
	}
}

// declareStream serves a create or an update. It changes nothing, and succeeds if the log behaves as requested.
func (s streamAPI) declareStream(ctx context.Context, r *apiRequest) (any, error) {
	var want server.StreamConfigRequest
	if err := r.decode(&want); err != nil {
		return nil, err
	}
	if found := r.Stream.differences(&want.StreamConfig, s.cfg.MaxPayload); len(found) > 0 {
		return nil, refused("%s is a geomq log and differs from the request: %s; change the request, or the log in the nodes' configuration",
			r.Stream.Name, strings.Join(found, "; "))
	}
	info, err := s.streamInfo(ctx, &r.Stream, s.cfg.API.Current)
	response := server.JSApiStreamCreateResponse{StreamInfo: info}
	if response.Type = server.JSApiStreamCreateResponseType; r.Verb == "STREAM.UPDATE" {
		response.Type = server.JSApiStreamUpdateResponseType
	}
	return response, err
}

// differences lists the requested settings that the log does not have. Unset limits are accepted. So are storage type,
// replicas, placement and compression, which are the operator's choice.
func (s *Stream) differences(want *server.StreamConfig, maxPayload int64) (found []string) {
	have := s.config()
	compare := func(differs bool, name string, wanted, actual any) {
		if differs {
			if actual == int64(-1) || actual == time.Duration(0) {
				actual = "unlimited"
			}
			found = append(found, fmt.Sprintf("%s is %v, not %v", name, actual, wanted))
		}
	}
	for _, subject := range want.Subjects {
		if !s.Topics.Covers(geo.Topic(subject)) {
			found = append(found, fmt.Sprintf("its subjects (%s) do not include %s", s.Topics, subject))
		}
	}
	compare(want.Retention != have.Retention, "retention", want.Retention, have.Retention)
	compare(want.MaxAge > 0 && want.MaxAge != have.MaxAge, "max_age", want.MaxAge, have.MaxAge)
	compare(want.MaxBytes > 0 && want.MaxBytes != have.MaxBytes, "max_bytes", want.MaxBytes, have.MaxBytes)
	compare(want.MaxMsgs > 0 && want.MaxMsgs != have.MaxMsgs, "max_msgs", want.MaxMsgs, have.MaxMsgs)
	compare(want.MaxMsgsPer > 0, "max_msgs_per_subject", want.MaxMsgsPer, have.MaxMsgsPer)
	compare(want.MaxMsgSize > 0 && int64(want.MaxMsgSize) < maxPayload, "max_msg_size", want.MaxMsgSize, maxPayload)
	compare(want.Discard == server.DiscardNew && (have.MaxBytes > 0 || have.MaxMsgs > 0), "discard", want.Discard, have.Discard)
	compare(want.Duplicates > have.Duplicates, "duplicate_window", want.Duplicates, have.Duplicates)
	for _, feature := range []struct {
		name   string
		wanted bool
	}{
		{"mirror", want.Mirror != nil}, {"sources", len(want.Sources) > 0}, {"republish", want.RePublish != nil},
		{"subject_transform", want.SubjectTransform != nil}, {"no_ack", want.NoAck}, {"sealed", want.Sealed}, {"first_seq", want.FirstSeq > 1},
		{"allow_rollup_hdrs", want.AllowRollup}, {"allow_msg_ttl", want.AllowMsgTTL}, {"allow_msg_counter", want.AllowMsgCounter},
		{"allow_atomic", want.AllowAtomicPublish}, {"allow_msg_schedules", want.AllowMsgSchedules},
	} {
		if feature.wanted {
			found = append(found, "it does not support "+feature.name)
		}
	}
	return found
}

func (s streamAPI) getMessage(ctx context.Context, r *apiRequest) (any, error) {
	var request server.JSApiMsgGetRequest
	if err := r.decode(&request); err != nil {
		return nil, err
	}
	parts, err := s.readableParts(&r.Stream)
	if err != nil {
		return nil, err
	}
	if len(parts) > 1 && request.LastFor == "" {
		return nil, refused("%s merges %d streams, so a sequence does not identify a message; get it from the stream that its publish acknowledgement names, such as %s",
			r.Stream.Name, len(parts), parts[0])
	}
	m, _, err := s.newest(ctx, parts, request)
	if err != nil {
		return nil, err
	}
	if m == nil || !r.Stream.Topics.Matches(m.Subject) {
		return nil, server.NewJSNoMessageFoundError()
	}
	m.Header, m.Data = published(geo.Offset(m.Sequence), m.Header, m.Data)
	return server.JSApiMsgGetResponse{ApiResponse: server.ApiResponse{Type: server.JSApiMsgGetResponseType}, Message: m}, nil
}
