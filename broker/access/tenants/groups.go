package tenants

import (
	"encoding/json"
	"slices"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/access"
	"geomq/broker/consume/consumers"
	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
)

// ServeGroups answers the requests below prefix, which concern a virtual stream or a consumer. A client that creates
// or updates a consumer for which isGroup is true gets the existing one
// unchanged: applications send this request whenever they start. Requests about clients' own streams go to JetStream.
//
// The result serves a request that arrived earlier. It cannot be published again, because its reply subject is reserved.
func (s *ClientStreams) ServeGroups(prefix string, groups *consumers.Manager, isGroup func(stream, name string) bool) (nats.MsgHandler, error) {
	handle := dispatch(prefix, func(m *nats.Msg, endpoint string, caller server.ClientInfo) {
		if isPlainClient(caller) && s.AnswerVirtual(m, endpoint, CallerOf(caller)) {
			return
		}
		if s.answerGet(m, endpoint, caller) || s.answerAccountInfo(m, endpoint, caller) {
			return
		}
		r := consumers.ParseRequest(endpoint, m.Header, m.Data)
		switch {
		case caller.Account != datadir.AppAccount:
			s.forward(m, endpoint)
		case r.Verb == jsapi.VirtualReset:
			s.refuse(m, refuseReset(r.Stream))
		case r.Creates() && caller.User != access.Agent && isGroup(r.Stream, r.Name):
			s.bind(m, groups, r.Stream, r.Name)
		default:
			if answer, ok := groups.Answer(r); ok {
				_ = m.RespondMsg(answer) // the client may be gone
				return
			}
			if r.Creates() {
				request, refusal := s.buckets.admitConsumer(r.Stream, m.Data)
				if refusal != nil {
					s.refuse(m, refusal)
					return
				}
				m.Data = request
			}
			s.forward(m, endpoint)
		}
	})
	sub, err := s.api.System.Subscribe(prefix+">", handle)
	if err != nil {
		return nil, err
	}
	return func(m *nats.Msg) {
		m.Sub = sub
		handle(m)
	}, s.api.System.Flush()
}

func refuseReset(stream string) *server.ApiError {
	return Refuse("the consumers of %s cannot be reset; reset one on the log's name, or use geomq group reset", stream)
}

// bind answers with the group's consumer if it delivers messages the way the request expects.
func (s *ClientStreams) bind(m *nats.Msg, groups *consumers.Manager, stream, name string) {
	var have server.JSApiConsumerInfoResponse
	answer, ok := groups.Answer(consumers.Request{Verb: "CONSUMER.INFO", Stream: stream, Name: name})
	if !ok || json.Unmarshal(answer.Data, &have) != nil || have.ConsumerInfo == nil || have.Config == nil {
		s.refuse(m, &server.ApiError{Code: 503, ErrCode: jsapi.CodeRefused, Description: "the consumer of group " + name + " on " + stream + " is not available yet: try again"})
		return
	}
	var request server.CreateConsumerRequest
	err := json.Unmarshal(m.Data, &request)
	want, topics := request.Config, jsapi.Filters(have.Config)
	otherFilter := len(jsapi.Filters(&want)) > 0 && !slices.Equal(jsapi.Filters(&want), topics)
	if err != nil || otherFilter || want.DeliverSubject != "" || want.HeadersOnly || want.AckPolicy != server.AckExplicit {
		s.refuse(m, Refuse("%s is a consumer group: a pull consumer for %s with explicit acknowledgements; request that, or use another name", name, topics))
		return
	}
	_ = m.RespondMsg(answer) // the client may be gone
}
