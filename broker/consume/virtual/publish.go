package virtual

import (
	"encoding/json"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/store/publish"
	"geomq/geo"
)

// CheckPublish decides on a message with Nats-Expected headers that is about to be stored in one of this region's parts.
// header returns a header's value. It does not block.
//
// The part's leader compares these headers with the part alone. A condition that would then appear to hold for the whole log is
// refused, unless the producer has named the part.
func (s *Server) CheckPublish(part geo.CommitLog, subject string, header func(name string) string) publish.Verdict {
	name := header(server.JSExpectedStream)
	stream, ok := s.names.stream(string(part.Log))
	if name != "" {
		stream, ok = s.names.served(name)
	}
	if !ok || stream.Log != part.Log || !stream.Topics.Matches(subject) {
		return publish.Verdict{}
	}
	condition := s.uncheckableCondition(part, subject, header)
	if condition == "" {
		return publish.Verdict{Alias: name}
	}
	response := server.JSPubAckResponse{
		PubAck: &server.PubAck{Stream: stream.Name},
		Error: refused("%s cannot be checked on %s, because other regions or queues store messages of that log at the same time; "+
			"use a replicated bucket, or check only this region's queue by adding %s: %s", condition, stream.Name, server.JSExpectedStream, part),
	}
	refusal, _ := json.Marshal(response) // JetStream's types always marshal
	return publish.Verdict{Refusal: refusal}
}

// uncheckableCondition returns the name of a header whose condition depends on other parts than the given one, or "".
func (s *Server) uncheckableCondition(part geo.CommitLog, subject string, header func(name string) string) string {
	for _, name := range []string{server.JSExpectedLastSeq, server.JSExpectedLastMsgId} {
		if header(name) != "" && len(s.cfg.Catalog.Parts(part.Log)) > 1 {
			return name
		}
	}
	if header(server.JSExpectedLastSubjSeq) == "" {
		return ""
	}
	filter := subject
	if other := header(server.JSExpectedLastSubjSeqSubj); other != "" {
		filter = other
	}
	if s.storesAll(part, filter) {
		return ""
	}
	return server.JSExpectedLastSubjSeq
}

// storesAll reports whether a part is the only one that can have messages that match a filter.
func (s *Server) storesAll(part geo.CommitLog, filter string) bool {
	parts := s.cfg.Catalog.Parts(part.Log)
	if len(parts) == 1 {
		return true
	}
	spread := s.cfg.Catalog.Spread(part.Log)
	if !slices.Equal(parts, spread.CommitLogs(part.Log, part.Origin)) { // there are other origins, or former queues
		return false
	}
	queue, determined := spread.Of(filter)
	return server.IsValidLiteralSubject(filter) && determined && queue == part.Queue
}
