package tenants

import (
	"strings"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/access"
	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
)

// answerPartInfo responds to a request in the logs' account if it is for the info of a part, and reports whether it did.
func (s *ClientStreams) answerPartInfo(m *nats.Msg, endpoint string) bool {
	if !access.IsInfoEndpoint(endpoint) {
		return false
	}
	response, ok := s.parts.Answer(endpoint, m.Header, m.Data)
	if ok {
		s.api.Respond(m, access.Redact(response))
	}
	return ok
}

// answerGet responds to a request if it is for one message of a part or a real stream, and reports whether it did.
func (s *ClientStreams) answerGet(m *nats.Msg, endpoint string, caller server.ClientInfo) bool {
	if !strings.HasPrefix(endpoint, jsapi.GetEndpoint) {
		return false
	}
	if caller.Account == datadir.AppAccount {
		if bucket := s.buckets.servedAs(strings.TrimPrefix(endpoint, jsapi.GetEndpoint)); bucket != nil {
			s.api.Respond(m, bucket.answerGet(m.Data))
			return true
		}
		if response, ok := s.parts.Answer(endpoint, m.Header, m.Data); ok {
			s.api.Respond(m, response)
			return true
		}
	}
	response, err := s.Request(m.Header, endpoint, m.Data)
	if err != nil {
		s.refuse(m, Unavailable)
		return true
	}
	s.api.Respond(m, response)
	return true
}

// answerAccountInfo responds to a request if it is a client's for the usage of the logs' account, and reports whether it did.
func (s *ClientStreams) answerAccountInfo(m *nats.Msg, endpoint string, caller server.ClientInfo) bool {
	if endpoint != jsapi.AccountInfoEndpoint || !isPlainClient(caller) {
		return false
	}
	response, err := s.Request(m.Header, endpoint, m.Data)
	if err != nil {
		s.refuse(m, Unavailable)
		return true
	}
	s.api.Respond(m, s.parts.AddToAccountInfo(response))
	return true
}
