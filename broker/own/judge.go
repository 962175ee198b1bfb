package own

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/jsapi"
)

// reserved are subjects of geomq and of NATS itself.
var reserved = []string{"geomq.>", "GEOMQ.>", "$JS.>", "$SYS.>", "_INBOX.>", "_R_.>"}

// Refuse says why geomq itself doesn't do something.
func Refuse(format string, args ...any) *server.ApiError {
	return &server.ApiError{Code: 403, ErrCode: jsapi.CodeRefused, Description: fmt.Sprintf(format, args...)}
}

// Refusal is an answer of JetStream's API that has an error.
func Refusal(why *server.ApiError) server.ApiResponse {
	return server.ApiResponse{Type: "io.nats.jetstream.api.v1.system_response", Error: why}
}

// FromClient reports whether a request comes from a connection, and not from JetStream itself.
func FromClient(info server.ClientInfo) bool { return info.Kind == "Client" || info.Kind == "Leafnode" }

// Belongs tells whether a stream of that name is geomq's.
func Belongs(stream string) bool {
	return strings.Contains(stream, "@") || strings.HasPrefix(strings.ToUpper(stream), "GEOMQ")
}

// request is what a client wants of JetStream's API.
type request struct {
	endpoint string
	verb     string // as the endpoint begins
	stream   string
}

// verbs are what clients may ask for of their own streams, with how many names follow.
var verbs = map[string]int{"STREAM.CREATE": 1, "STREAM.UPDATE": 1, "STREAM.DELETE": 1, "STREAM.PURGE": 1, "STREAM.MSG.DELETE": 1, "CONSUMER.PAUSE": 2}

// parse is false for what clients may not ask for at all.
func parse(endpoint string) (request, bool) {
	for verb, names := range verbs {
		rest, found := strings.CutPrefix(endpoint, verb+".")
		if all := strings.Split(rest, "."); found && len(all) == names {
			return request{endpoint, verb, all[0]}, true
		}
	}
	return request{}, false
}

// makes tells whether a stream is made or changed.
func (r request) makes() bool { return r.verb == "STREAM.CREATE" || r.verb == "STREAM.UPDATE" }

// instead is what to do in place of what a client wants to do to a log.
func (r request) instead() string {
	switch log, _, _ := strings.Cut(r.stream, "@"); r.verb {
	case "STREAM.PURGE":
		return "use geomq log purge " + r.stream
	case "STREAM.DELETE":
		return "use geomq log retire " + log
	case "STREAM.MSG.DELETE":
		return "use geomq log delete " + r.stream
	case "CONSUMER.PAUSE":
		return "geomq pauses its consumers itself, so stop what reads by this one"
	}
	return "use the node's configuration: geomq config reference"
}

// judge says why a request is refused, or nothing. Taken are the topics of logs, apart says that logs are in
// another account.
func judge(r request, body []byte, taken []string, apart bool) *server.ApiError {
	if Belongs(r.stream) {
		return Refuse("%s is geomq's and every region's: %s", r.stream, r.instead())
	}
	if !r.makes() {
		return nil
	}
	var cfg server.StreamConfigRequest
	if err := json.Unmarshal(body, &cfg); err != nil {
		return &server.ApiError{Code: 400, ErrCode: uint16(server.JSInvalidJSONErr), Description: "invalid JSON: " + err.Error()}
	}
	sources := cfg.Sources
	if cfg.Mirror != nil {
		if Belongs(cfg.Mirror.Name) && !apart {
			return Refuse("a mirror of %s would answer in its place: name it as a source, which works", cfg.Mirror.Name)
		}
		sources = append(sources, cfg.Mirror)
	}
	for _, s := range sources {
		if apart && s != nil && Belongs(s.Name) {
			return Refuse("%s can't take from %s, which is outside of your team: read that by a consumer", r.stream, s.Name)
		}
		if s != nil && (s.External != nil || s.Consumer != nil) {
			return Refuse("%s can't take from %s by another account, domain or consumer: name a stream of this region alone", r.stream, s.Name)
		}
	}
	subjects := cfg.Subjects
	if len(subjects) == 0 && len(sources) == 0 {
		subjects = []string{r.stream} // JetStream has it so
	}
	for _, subject := range subjects {
		if topic := touched(subject, taken); topic != "" {
			return &server.ApiError{Code: 400, ErrCode: jsapi.CodeSubjectOverlap, Description: fmt.Sprintf("subjects overlap with an existing stream: %s takes %s, which geomq keeps in a log or for itself (%s)", r.stream, subject, topic)}
		}
	}
	if cfg.RePublish != nil {
		if to := cmp.Or(cfg.RePublish.Destination, ">"); touched(to, taken) != "" {
			return Refuse("%s would publish again to %s, which geomq keeps in a log or for itself (%s)", r.stream, to, touched(to, taken))
		}
	}
	return nil
}

// touched is what a client's subject has in common with geomq's, or nothing.
func touched(subject string, taken []string) string {
	for _, all := range [][]string{taken, reserved} {
		for _, topic := range all {
			if server.SubjectsCollide(subject, topic) {
				return topic
			}
		}
	}
	return ""
}
