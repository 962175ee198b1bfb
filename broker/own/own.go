package own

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
	"geomq/broker/datafolder"
	"geomq/broker/jsapi"
	"geomq/broker/leads"
	"geomq/broker/virtual"
	"geomq/geo"
)

// Streams answers clients that make and change streams of their own.
type Streams struct {
	api     *jsapi.Client
	infos   func(endpoint string, answer []byte) []byte
	virtual *virtual.Server
	// making is held for reading while a request is judged and carried out, and for writing
	// while topics are taken.
	making sync.RWMutex
	taken  []string
	shut   string // why no stream may be made or changed; empty: they may
}

// Stream is one of a client's.
type Stream struct {
	Team     string // whose account it is in; empty: that of the logs
	Name     string
	Subjects []geo.Topic
	Sources  []string // names of streams
	Bytes    uint64
}

// New is for the streams of the broker that api asks. Infos makes of an answer about streams what clients
// may know, shut is why they may have none of their own, or nothing.
func New(api *jsapi.Client, infos func(endpoint string, answer []byte) []byte, shut string, virtual *virtual.Server) *Streams {
	return &Streams{api: api, infos: infos, shut: shut, virtual: virtual}
}

// Shut has no stream made or changed from now on, for a reason that is told to clients; empty lets them
// again. Deleting and purging go on.
func (s *Streams) Shut(why string) {
	s.making.Lock()
	defer s.making.Unlock()
	s.shut = why
}

// String names it among those of all teams.
func (s Stream) String() string { return strings.TrimPrefix(s.Team+"/"+s.Name, "/") }

// List has all of them that are in the logs' account, as far as their leaders answer.
func (s *Streams) List(ctx context.Context) ([]Stream, error) { return list(ctx, s.api, "") }

// ListOf has those of a team.
func (s *Streams) ListOf(ctx context.Context, team, account string) ([]Stream, error) {
	return list(ctx, s.api.In(account), team)
}

func list(ctx context.Context, api *jsapi.Client, team string) (all []Stream, err error) {
	names, err := namesOf(ctx, api, "")
	if err != nil || len(names) == 0 {
		return nil, err
	}
	infos, err := api.Infos(ctx, names, leads.Silence)
	for _, name := range names {
		if info := infos[name]; info != nil && info.Config.Metadata[jsapi.MetaBucket] == "" {
			own := Stream{Team: team, Name: name, Bytes: info.State.Bytes}
			for _, subject := range info.Config.Subjects {
				own.Subjects = append(own.Subjects, geo.Topic(subject))
			}
			for _, source := range info.Config.Sources {
				own.Sources = append(own.Sources, source.Name)
			}
			all = append(all, own)
		}
	}
	return all, err
}

// namesOf are those of clients' streams that take something of a subject; empty: of all.
func namesOf(ctx context.Context, api *jsapi.Client, subject string) (names []string, err error) {
	for offset := 0; ; {
		request := server.JSApiStreamNamesRequest{ApiPagedRequest: server.ApiPagedRequest{Offset: offset}, Subject: subject}
		var page server.JSApiStreamNamesResponse
		if err := api.Read(ctx, "STREAM.NAMES", request, &page); err != nil {
			return nil, err
		}
		for _, name := range page.Streams {
			if !Belongs(name) {
				names = append(names, name)
			}
		}
		if offset += len(page.Streams); len(page.Streams) == 0 || offset >= page.Total {
			return names, nil
		}
	}
}

// Serve answers until the system connection is closed. Every broker of a cluster does, each request
// goes to one.
func (s *Streams) Serve() error {
	return s.Listen(access.JudgedAPI, []string{">"}, func(m *nats.Msg, endpoint string, asker server.ClientInfo) {
		switch {
		case asker.Account != datafolder.AppAccount:
		case IsList(endpoint) && FromClient(asker):
			s.list(m, endpoint, asker)
		case !isPlainClient(asker) || !s.AnswerVirtual(m, endpoint, CallerOf(asker)):
			s.Answer(m, endpoint, asker)
		}
	})
}

// Listen has requests of clients for these endpoints of JetStream, which come to the system account below a prefix,
// answered.
func (s *Streams) Listen(prefix string, endpoints []string, answer func(m *nats.Msg, endpoint string, asker server.ClientInfo)) error {
	for _, endpoint := range endpoints {
		_, err := s.api.System.QueueSubscribe(prefix+endpoint, "geomq", func(m *nats.Msg) {
			var asker server.ClientInfo
			if json.Unmarshal([]byte(m.Header.Get(server.ClientInfoHdr)), &asker) == nil && m.Reply != "" {
				go answer(m, strings.TrimPrefix(m.Subject, prefix), asker) // making a stream takes a cluster a while
			}
		})
		if err != nil {
			return err
		}
	}
	return s.api.System.Flush()
}

// Take keeps topics of logs from clients' streams.
func (s *Streams) Take(topics []geo.Topic) {
	s.making.Lock()
	defer s.making.Unlock()
	for _, topic := range topics {
		if !slices.Contains(s.taken, string(topic)) {
			s.taken = append(s.taken, string(topic))
		}
	}
}

// InLog reports whether a log's topic matches the subject.
func (s *Streams) InLog(subject string) bool {
	s.making.RLock()
	defer s.making.RUnlock()
	return slices.ContainsFunc(s.taken, func(topic string) bool { return geo.Topic(topic).Matches(subject) })
}

// Release lets clients' streams have topics again, as when the bucket is gone whose they were.
func (s *Streams) Release(topics []geo.Topic) {
	s.making.Lock()
	defer s.making.Unlock()
	s.taken = slices.DeleteFunc(s.taken, func(t string) bool { return slices.Contains(topics, geo.Topic(t)) })
}

// Touching are the streams of clients that take something of these topics.
func (s *Streams) Touching(ctx context.Context, topics []geo.Topic) (names []string, err error) {
	for _, topic := range topics {
		some, err := namesOf(ctx, s.api, string(topic))
		if err != nil {
			return nil, err
		}
		names = append(names, some...)
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// Answer judges what somebody asks of JetStream, and has it carried out in the asker's account.
func (s *Streams) Answer(m *nats.Msg, endpoint string, asker server.ClientInfo) {
	if !jsapi.IsJudged(endpoint) {
		s.ask(m, endpoint)
		return
	}
	if !FromClient(asker) {
		return // JetStream itself carries it, for somebody who named this as a reply subject
	}
	if access.Tells(endpoint) {
		s.ask(m, endpoint)
		return
	}
	if asker.User == access.Agent {
		return // an answer of ours, to a client that named this as a reply subject: we ask elsewhere
	}
	r, known := parse(endpoint)
	if !known {
		s.refuse(m, Refuse("clients can't ask a geomq node for that; see geomq --help"))
		return
	}
	s.making.RLock()
	defer s.making.RUnlock()
	if bucket, shared := everywhere(r.stream, s.taken); shared && asker.Account == datafolder.AppAccount { // a team's lie in its own
		s.join(m, r, bucket)
		return
	}
	if s.shut != "" && r.makes() && !Belongs(r.stream) {
		s.refuse(m, Refuse("%s", s.shut))
		return
	}
	if no := judge(r, m.Data, s.taken, asker.Account != datafolder.AppAccount); no != nil {
		s.refuse(m, no)
		return
	}
	s.ask(m, endpoint)
}

// ask has JetStream answer as if nobody stood between.
func (s *Streams) ask(m *nats.Msg, endpoint string) {
	answer, err := s.Ask(m.Header, endpoint, m.Data)
	if err != nil {
		s.refuse(m, Unavailable)
		return
	}
	_ = m.Respond(answer) // the client may be gone
}

// Unavailable is said where JetStream says nothing.
var Unavailable = &server.ApiError{Code: 503, ErrCode: 10008, Description: "JetStream system temporarily unavailable"}

// Ask asks JetStream for whom the header names.
func (s *Streams) Ask(header nats.Header, endpoint string, body []byte) ([]byte, error) {
	if refusal, err := s.checkDetails(header, endpoint, body); refusal != nil || err != nil {
		return refusal, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), jsapi.Timeout)
	defer cancel()
	ask := nats.NewMsg(jsapi.EndpointSubject(endpoint))
	ask.Data, ask.Header = body, header
	answer, err := s.api.System.RequestMsgWithContext(ctx, ask)
	if err != nil {
		return nil, err
	}
	if access.Tells(endpoint) {
		return s.infos(endpoint, answer.Data), nil
	}
	return answer.Data, nil
}

// checkDetails returns the refusal of a request to list more deleted sequences than the server can allocate.
func (s *Streams) checkDetails(header nats.Header, endpoint string, body []byte) (refusal []byte, err error) {
	if !access.Tells(endpoint) || len(body) == 0 {
		return nil, nil
	}
	var request server.JSApiStreamInfoRequest
	for values := json.NewDecoder(bytes.NewReader(body)); values.Decode(&request) == nil; { // the server merges them too
	}
	if !request.DeletedDetails {
		return nil, nil
	}
	answer, err := s.Ask(header, endpoint, nil)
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

func (s *Streams) refuse(m *nats.Msg, why *server.ApiError) {
	answer, _ := json.Marshal(Refusal(why)) // numbers and text: can't fail
	_ = m.Respond(answer)
}
