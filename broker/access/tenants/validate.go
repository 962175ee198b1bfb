package tenants

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/jsapi"
)

// reserved are subjects of geomq and of NATS itself.
var reserved = []string{"geomq.>", "GEOMQ.>", "$JS.>", "$SYS.>", "_INBOX.>", "_R_.>"}

// Refuse returns the API error for a request that geomq rejects.
func Refuse(format string, args ...any) *server.ApiError {
	return &server.ApiError{Code: 403, ErrCode: jsapi.CodeRefused, Description: fmt.Sprintf(format, args...)}
}

// Refusal wraps an error in a JetStream API response.
func Refusal(why *server.ApiError) server.ApiResponse {
	return server.ApiResponse{Type: "io.nats.jetstream.api.v1.system_response", Error: why}
}

// FromClient reports whether a request comes from a connection, and not from JetStream itself.
func FromClient(info server.ClientInfo) bool { return info.Kind == "Client" || info.Kind == "Leafnode" }

// IsInternal reports whether a stream name is reserved for geomq.
func IsInternal(stream string) bool {
	return strings.Contains(stream, "@") || strings.HasPrefix(strings.ToUpper(stream), "GEOMQ")
}

// request is a parsed JetStream API request.
type request struct {
	endpoint string
	verb     string // the endpoint without the names
	stream   string
}

// verbs lists the operations that clients may perform on their own streams, and how many names follow each.
var verbs = map[string]int{"STREAM.CREATE": 1, "STREAM.UPDATE": 1, "STREAM.DELETE": 1, "STREAM.PURGE": 1, "STREAM.MSG.DELETE": 1, "CONSUMER.PAUSE": 2}

// parse returns false for endpoints that clients may not use.
func parse(endpoint string) (request, bool) {
	for verb, names := range verbs {
		rest, found := strings.CutPrefix(endpoint, verb+".")
		if all := strings.Split(rest, "."); found && len(all) == names {
			return request{endpoint, verb, all[0]}, true
		}
	}
	return request{}, false
}

// configures reports whether the request creates or updates a stream.
func (r request) configures() bool { return r.verb == "STREAM.CREATE" || r.verb == "STREAM.UPDATE" }

// alternative returns advice for a client that sends this request for a log.
func (r request) alternative() string {
	switch log, _, _ := strings.Cut(r.stream, "@"); r.verb {
	case "STREAM.PURGE":
		return "use geomq log purge " + r.stream
	case "STREAM.DELETE":
		return "use geomq log retire " + log
	case "STREAM.MSG.DELETE":
		return "use geomq log delete " + r.stream
	case "CONSUMER.PAUSE":
		return "geomq pauses its consumers itself; stop the application that uses this one instead"
	}
	return "use the node's configuration: geomq config reference"
}

// validate returns the reason for rejecting a request, or nil. taken lists the topics of logs, and inTeam is set if the
// client is in a team's account.
func validate(r request, body []byte, taken []string, inTeam bool) *server.ApiError {
	if IsInternal(r.stream) {
		return Refuse("%s is managed by geomq and shared by all regions: %s", r.stream, r.alternative())
	}
	if !r.configures() {
		return nil
	}
	var cfg server.StreamConfigRequest
	if err := json.Unmarshal(body, &cfg); err != nil {
		return &server.ApiError{Code: 400, ErrCode: uint16(server.JSInvalidJSONErr), Description: "invalid JSON: " + err.Error()}
	}
	sources := cfg.Sources
	if cfg.Mirror != nil {
		if IsInternal(cfg.Mirror.Name) && !inTeam {
			return Refuse("a mirror of %s would answer direct gets in its place: use it as a source instead", cfg.Mirror.Name)
		}
		sources = append(sources, cfg.Mirror)
	}
	for _, s := range sources {
		if inTeam && s != nil && IsInternal(s.Name) {
			return Refuse("%s cannot source from %s, which is outside your team: read it with a consumer", r.stream, s.Name)
		}
		if s != nil && (s.External != nil || s.Consumer != nil) {
			return Refuse("%s cannot source from %s through another account, domain or consumer: name a stream of this region directly", r.stream, s.Name)
		}
	}
	subjects := cfg.Subjects
	if len(subjects) == 0 && len(sources) == 0 {
		subjects = []string{r.stream} // JetStream's default
	}
	for _, subject := range subjects {
		if topic := overlapping(subject, taken); topic != "" {
			return &server.ApiError{Code: 400, ErrCode: jsapi.CodeSubjectOverlap, Description: fmt.Sprintf("subjects overlap with an existing stream: %s captures %s, which geomq reserves for a log or for itself (%s)", r.stream, subject, topic)}
		}
	}
	if cfg.RePublish != nil {
		if to := cmp.Or(cfg.RePublish.Destination, ">"); overlapping(to, taken) != "" {
			return Refuse("%s would republish to %s, which geomq reserves for a log or for itself (%s)", r.stream, to, overlapping(to, taken))
		}
	}
	return nil
}

// overlapping returns a reserved subject that overlaps subject, or "".
func overlapping(subject string, taken []string) string {
	for _, all := range [][]string{taken, reserved} {
		for _, topic := range all {
			if server.SubjectsCollide(subject, topic) {
				return topic
			}
		}
	}
	return ""
}
