package tenants

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"sync"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/access"
	"geomq/broker/cluster"
	"geomq/broker/consume/partapi"
	"geomq/broker/consume/virtual"
	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
	"geomq/geo"
)

// ClientStreams serves the requests with which clients manage their own streams.
type ClientStreams struct {
	api     *jsapi.Client
	parts   *partapi.API
	buckets *Buckets
	virtual *virtual.Server
	// mu is held for reading while a request is checked and executed, and for writing while topics are reserved.
	mu    sync.RWMutex
	taken []string
	// claimed has the reserved topics that no client's stream captures. That cannot change until they are released.
	claimed geo.Topics
	shut    string // why streams may not be created or updated, or empty
}

// ClientStream is a stream that a client has created.
type ClientStream struct {
	Team     string // empty for the logs' account
	Name     string
	Subjects []geo.Topic
	Sources  []string // names of streams
	Bytes    uint64
}

// NewClientStreams returns the Streams of the broker that api queries. A non-empty shut is the reason why clients may not create
// streams.
func NewClientStreams(api *jsapi.Client, parts *partapi.API, buckets *Buckets, shut string, virtual *virtual.Server) *ClientStreams {
	return &ClientStreams{api: api, parts: parts, buckets: buckets, shut: shut, virtual: virtual}
}

// Shut rejects the creation and update of streams with the given reason, or allows them again if it is empty. Deleting
// and purging remain possible.
func (s *ClientStreams) Shut(why string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.shut = why
}

// String returns the stream's name, qualified by its team.
func (s ClientStream) String() string { return strings.TrimPrefix(s.Team+"/"+s.Name, "/") }

// List returns the clients' streams in the logs' account whose leaders respond.
func (s *ClientStreams) List(ctx context.Context) ([]ClientStream, error) {
	return list(ctx, s.api, "")
}

// ListOf is List for a team's account.
func (s *ClientStreams) ListOf(ctx context.Context, team, account string) ([]ClientStream, error) {
	return list(ctx, s.api.In(account), team)
}

// InfosOf describes the clients' streams in an account whose leaders respond. complete reports whether all did.
func (s *ClientStreams) InfosOf(ctx context.Context, account string) (infos []*server.StreamInfo, complete bool, err error) {
	if account == datadir.AppAccount {
		return infosOf(ctx, s.api)
	}
	return infosOf(ctx, s.api.In(account))
}

func infosOf(ctx context.Context, api *jsapi.Client) (all []*server.StreamInfo, complete bool, err error) {
	names, err := api.Names(ctx)
	names = slices.DeleteFunc(names, IsInternal)
	if err != nil || len(names) == 0 {
		return nil, err == nil, err
	}
	infos, err := api.Infos(ctx, names, cluster.LeaderTimeout)
	complete = err == nil
	for _, name := range names {
		switch info := infos[name]; {
		case info == nil:
			complete = false
		case info.Config.Metadata[jsapi.MetaBucket] == "":
			all = append(all, info)
		}
	}
	return all, complete, err
}

func list(ctx context.Context, api *jsapi.Client, team string) (all []ClientStream, err error) {
	infos, _, err := infosOf(ctx, api)
	for _, info := range infos {
		own := ClientStream{Team: team, Name: info.Config.Name, Bytes: info.State.Bytes}
		for _, subject := range info.Config.Subjects {
			own.Subjects = append(own.Subjects, geo.Topic(subject))
		}
		for _, source := range info.Config.Sources {
			own.Sources = append(own.Sources, source.Name)
		}
		all = append(all, own)
	}
	return all, err
}

// Serve handles requests until the system connection is closed. The brokers of a cluster form a queue group.
func (s *ClientStreams) Serve() error {
	return s.Listen(access.InterceptAPI, []string{">"}, func(m *nats.Msg, endpoint string, caller server.ClientInfo) {
		switch {
		case caller.Account != datadir.AppAccount:
		case IsList(endpoint) && FromClient(caller):
			s.list(m, endpoint, caller)
		case FromClient(caller) && s.answerPartInfo(m, endpoint):
		case !isPlainClient(caller) || !s.AnswerVirtual(m, endpoint, CallerOf(caller)):
			s.Answer(m, endpoint, caller)
		}
	})
}

// Listen calls answer for client requests to these JetStream endpoints, which arrive in the system account below
// prefix.
func (s *ClientStreams) Listen(prefix string, endpoints []string, answer func(m *nats.Msg, endpoint string, caller server.ClientInfo)) error {
	for _, endpoint := range endpoints {
		_, err := s.api.System.QueueSubscribe(prefix+endpoint, "geomq", dispatch(prefix, answer))
		if err != nil {
			return err
		}
	}
	return s.api.System.Flush()
}

func dispatch(prefix string, answer func(m *nats.Msg, endpoint string, caller server.ClientInfo)) nats.MsgHandler {
	return func(m *nats.Msg) {
		// Clients and mirrors delete their consumers without waiting for a response.
		wanted := m.Reply != "" || strings.HasPrefix(m.Subject, prefix+"CONSUMER.DELETE.")
		var caller server.ClientInfo
		if json.Unmarshal([]byte(m.Header.Get(server.ClientInfoHdr)), &caller) == nil && wanted {
			go answer(m, strings.TrimPrefix(m.Subject, prefix), caller) // creating a stream is slow in a cluster
		}
	}
}

// Reserve prevents clients' streams from capturing topics.
func (s *ClientStreams) Reserve(topics []geo.Topic) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, topic := range topics {
		if !slices.Contains(s.taken, string(topic)) {
			s.taken = append(s.taken, string(topic))
		}
	}
}

// InLog reports whether a log's topic matches the subject.
func (s *ClientStreams) InLog(subject string) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.ContainsFunc(s.taken, func(topic string) bool { return geo.Topic(topic).Matches(subject) })
}

// Release undoes Reserve, for example when a bucket is deleted.
func (s *ClientStreams) Release(topics []geo.Topic) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.taken = slices.DeleteFunc(s.taken, func(t string) bool { return slices.Contains(topics, geo.Topic(t)) })
	s.claimed = slices.DeleteFunc(s.claimed, func(t geo.Topic) bool { return slices.Contains(topics, t) })
}

// MarkClaimed records that no client's stream captures any of these reserved topics.
func (s *ClientStreams) MarkClaimed(topics []geo.Topic) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, topic := range topics {
		if !slices.Contains(s.claimed, topic) {
			s.claimed = append(s.claimed, topic)
		}
	}
}

func (s *ClientStreams) isClaimed(subject geo.Topic) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.ContainsFunc(s.claimed, func(topic geo.Topic) bool { return topic.Covers(subject) })
}

// Overlapping returns the clients' streams that capture any of the topics. It does not ask JetStream about claimed ones, so a log can
// reopen while that elects a leader.
func (s *ClientStreams) Overlapping(ctx context.Context, topics []geo.Topic) (names []string, err error) {
	for _, topic := range topics {
		if s.isClaimed(topic) {
			continue
		}
		some, err := s.api.Capturing(ctx, topic)
		if err != nil {
			return nil, err
		}
		names = append(names, slices.DeleteFunc(some, IsInternal)...)
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// Answer checks a JetStream request and executes it in the caller's account.
func (s *ClientStreams) Answer(m *nats.Msg, endpoint string, caller server.ClientInfo) {
	if !jsapi.IsIntercepted(endpoint) {
		s.forward(m, endpoint)
		return
	}
	if !FromClient(caller) {
		return // published by JetStream, because a client used this endpoint as a reply subject
	}
	if access.IsInfoEndpoint(endpoint) {
		s.forward(m, endpoint)
		return
	}
	if caller.User == access.Agent {
		return // geomq's own response to a client that used this endpoint as a reply subject
	}
	r, known := parse(endpoint)
	if !known {
		s.refuse(m, Refuse("geomq does not allow clients to make this request; see geomq --help"))
		return
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	if bucket, shared := sharedBucket(r.stream, s.taken); shared && caller.Account == datadir.AppAccount { // a team's buckets are in its own account
		s.serveBucket(m, r, bucket)
		return
	}
	if s.shut != "" && r.configures() && !IsInternal(r.stream) {
		s.refuse(m, Refuse("%s", s.shut))
		return
	}
	if no := validate(r, m.Data, s.taken, caller.Account != datadir.AppAccount); no != nil {
		s.refuse(m, no)
		return
	}
	s.forward(m, endpoint)
}

// forward passes a request to JetStream and relays the response.
func (s *ClientStreams) forward(m *nats.Msg, endpoint string) {
	answer, err := s.request(m.Header, endpoint, m.Data)
	if err != nil {
		s.refuse(m, Unavailable)
		return
	}
	_ = m.RespondMsg(&nats.Msg{Header: answer.Header, Data: answer.Data}) // the client may be gone
}

// Unavailable is the error for a request that JetStream did not answer.
var Unavailable = &server.ApiError{Code: 503, ErrCode: 10008, Description: "JetStream system temporarily unavailable"}

// Request sends a JetStream request on behalf of the client identified in header.
func (s *ClientStreams) Request(header nats.Header, endpoint string, body []byte) ([]byte, error) {
	answer, err := s.request(header, endpoint, body)
	if err != nil {
		return nil, err
	}
	return answer.Data, nil
}

// request is like Request, but also returns the header, in which a stream that sources another one learns that stream's identity.
func (s *ClientStreams) request(header nats.Header, endpoint string, body []byte) (*nats.Msg, error) {
	if refusal, err := s.checkDetails(header, endpoint, body); refusal != nil || err != nil {
		return &nats.Msg{Data: refusal}, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), jsapi.Timeout)
	defer cancel()
	ask := nats.NewMsg(jsapi.EndpointSubject(endpoint))
	ask.Data, ask.Header = body, header
	answer, err := s.api.System.RequestMsgWithContext(ctx, ask)
	if err != nil {
		return nil, err
	}
	if access.IsInfoEndpoint(endpoint) {
		answer.Data = access.Redact(answer.Data)
	}
	return answer, nil
}

// checkDetails returns the refusal of a request to list more deleted sequences than the server can allocate.
func (s *ClientStreams) checkDetails(header nats.Header, endpoint string, body []byte) (refusal []byte, err error) {
	if !access.IsInfoEndpoint(endpoint) || len(body) == 0 {
		return nil, nil
	}
	var request server.JSApiStreamInfoRequest
	for values := json.NewDecoder(bytes.NewReader(body)); values.Decode(&request) == nil; { // the server merges them too
	}
	if !request.DeletedDetails {
		return nil, nil
	}
	answer, err := s.Request(header, endpoint, nil)
	if err != nil {
		return nil, err
	}
	var info server.JSApiStreamInfoResponse
	if json.Unmarshal(answer, &info) != nil || info.StreamInfo == nil {
		return answer, nil // an error, which the request with details would get too
	}
	if n := info.State.NumDeleted; n > jsapi.MaxListedGaps {
		return json.Marshal(Refusal(Refuse("%s has %d deleted sequences, and at most %d can be listed: ask without deleted_details", info.Config.Name, n, jsapi.MaxListedGaps)))
	}
	return nil, nil
}

func (s *ClientStreams) refuse(m *nats.Msg, why *server.ApiError) {
	answer, _ := json.Marshal(Refusal(why)) // cannot fail: only numbers and strings
	_ = m.Respond(answer)
}
