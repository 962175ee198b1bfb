package tenants

import (
	"encoding/json"
	"strings"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/access"
	"geomq/broker/consume/virtual"
	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
	"geomq/geo"
)

// CallerOf returns the caller for a client with all rights.
func CallerOf(caller server.ClientInfo) virtual.Caller {
	return virtual.Caller{Account: caller.Account, Broker: caller.Server, Connection: caller.ID, Program: caller.Name}
}

// isPlainClient reports whether a request comes from a client in the logs' account, and not from geomq or JetStream.
func isPlainClient(caller server.ClientInfo) bool {
	return FromClient(caller) && caller.Account == datadir.AppAccount && caller.User != access.Agent
}

// AnswerVirtual responds to a request if it concerns a virtual stream, and reports whether it did.
func (s *ClientStreams) AnswerVirtual(m *nats.Msg, endpoint string, c virtual.Caller) bool {
	response, ok := s.virtual.Answer(c, endpoint, m.Data)
	if r, _ := parse(endpoint); !ok && r.configures() {
		if name := s.virtualSource(m.Data, c); name != "" {
			s.refuse(m, Refuse("%s merges the streams of several regions and cannot be a source or be mirrored: name each origin's stream, LOG@REGION, as a source", name))
			return true
		}
	}
	if ok {
		s.api.Respond(m, response)
	}
	return ok
}

// virtualSource returns the name of a virtual stream that a stream's configuration takes messages from, or "".
func (s *ClientStreams) virtualSource(config []byte, c virtual.Caller) string {
	var cfg server.StreamConfig
	_ = json.Unmarshal(config, &cfg) // validate reports invalid JSON
	for _, source := range append(cfg.Sources, cfg.Mirror) {
		if source != nil && source.External == nil && s.virtual.Has(c, source.Name) {
			return source.Name
		}
	}
	return ""
}

// WithVirtual adds the virtual streams to a response to STREAM.NAMES or STREAM.LIST.
func (s *ClientStreams) WithVirtual(c virtual.Caller, endpoint string, request, response []byte) []byte {
	return s.virtual.AddToList(c, endpoint, request, response)
}

// IsList reports whether an endpoint lists streams.
func IsList(endpoint string) bool { return endpoint == "STREAM.NAMES" || endpoint == "STREAM.LIST" }

// list responds to STREAM.NAMES or STREAM.LIST in the logs' account.
func (s *ClientStreams) list(m *nats.Msg, endpoint string, caller server.ClientInfo) {
	response, err := s.listJetStream(m, endpoint)
	if err != nil {
		s.refuse(m, Unavailable)
		return
	}
	response = s.parts.AddToList(endpoint, m.Data, response)
	if endpoint == "STREAM.LIST" {
		response = access.Redact(s.parts.CompleteList(response))
	}
	if isPlainClient(caller) {
		response = s.WithVirtual(CallerOf(caller), endpoint, m.Data, response)
	}
	s.api.Respond(m, response)
}

// listJetStream returns JetStream's part of a list. Many clients look a stream up by its subject before they consume. If that is a log's,
// no other stream captures it, and the lookup does not have to wait while JetStream elects a leader.
func (s *ClientStreams) listJetStream(m *nats.Msg, endpoint string) ([]byte, error) {
	var request server.JSApiStreamNamesRequest
	isLookup := endpoint == "STREAM.NAMES" && jsapi.Decode(m.Data, &request) == nil && server.IsValidSubject(request.Subject)
	if !isLookup || !s.isClaimed(geo.Topic(request.Subject)) || strings.HasPrefix(request.Subject, "$KV.") { // a bucket has a mirror
		return s.Request(m.Header, endpoint, m.Data)
	}
	empty := server.JSApiStreamNamesResponse{Type: server.JSApiStreamNamesResponseType, Limit: server.JSApiNamesLimit}
	return json.Marshal(empty)
}
