package tenants

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/access"
	"geomq/broker/server/jsapi"
)

// Teams' JetStream API requests arrive in the system account under their own prefix. Requests for logs are executed in
// the logs' account, and all others in the team's.

// servedEndpoints are all endpoints except those that streams and consumers serve themselves in a team's account:
// fetches. They also serve resets, which are listed for virtual streams.
var servedEndpoints = []string{
	"INFO", "STREAM.>", "CONSUMER.CREATE.>", "CONSUMER.DURABLE.CREATE.>", "CONSUMER.INFO.>", "CONSUMER.LIST.>", "CONSUMER.NAMES.>",
	"CONSUMER.DELETE.>", "CONSUMER.PAUSE.>", "CONSUMER.UNPIN.>", "CONSUMER.LEADER.>", "CONSUMER.PEER.>", "ACCOUNT.>", "META.>", "SERVER.>",
	"CONSUMER.RESET.>",
}

// logHandlers has the endpoints with which teams read logs. A stream name, and possibly a consumer name, follows each.
var logHandlers = map[string]func(*Teams, rights, teamRequest) (any, error){
	"STREAM.INFO":             (*Teams).forward,
	"STREAM.MSG.GET":          (*Teams).forward,
	"CONSUMER.LIST":           (*Teams).consumers,
	"CONSUMER.NAMES":          (*Teams).consumers,
	"CONSUMER.INFO":           (*Teams).consumer,
	"CONSUMER.DELETE":         (*Teams).changeConsumer,
	"CONSUMER.UNPIN":          (*Teams).changeConsumer,
	"CONSUMER.CREATE":         (*Teams).createConsumer,
	"CONSUMER.DURABLE.CREATE": (*Teams).createConsumer,
}

// teamRequest is a parsed request for a log.
type teamRequest struct {
	verb, stream, consumer string
	rest                   string // the remaining tokens, a filter subject
	msg                    *nats.Msg
}

// parseTeamRequest returns false unless endpoint is one that teams may use on a log.
func parseTeamRequest(endpoint string) (r teamRequest, ok bool) {
	for verb := range logHandlers {
		names, found := strings.CutPrefix(endpoint, verb+".")
		if !found {
			continue
		}
		r.verb = verb
		r.stream, names, _ = strings.Cut(names, ".")
		r.consumer, r.rest, _ = strings.Cut(names, ".")
		if IsInternal(r.stream) {
			return r, true
		}
	}
	return r, false
}

// answer serves one request.
func (t *Teams) answer(m *nats.Msg, endpoint string, caller server.ClientInfo) {
	team, known := t.of(strings.TrimPrefix(caller.Account, accountPrefix))
	if !known {
		return // it was removed
	}
	if FromClient(caller) && t.own.AnswerVirtual(m, endpoint, team.caller(caller)) {
		return
	}
	if names, isReset := strings.CutPrefix(endpoint, "CONSUMER.RESET."); isReset {
		// A consumer on one of the team's own streams has received the request too, and answers it.
		if stream, _, _ := strings.Cut(names, "."); IsInternal(stream) && FromClient(caller) {
			t.respond(m, nil, refuseReset(stream))
		}
		return
	}
	r, logs := parseTeamRequest(endpoint)
	r.msg = m
	switch {
	case logs && !team.reads(r.stream) && team.readOnly():
		t.respond(m, nil, Refuse("this user may not read %s: rights: read excludes merged views, buckets and control logs", r.stream))
	case logs && !team.reads(r.stream):
		t.respond(m, nil, Refuse("team %s may not read %s: see its rights in the users file", team.Name, r.stream))
	case logs:
		answer, err := logHandlers[r.verb](t, team, r)
		t.respond(m, answer, err)
	case IsList(endpoint):
		page, err := t.streams(team, teamRequest{verb: endpoint, msg: m})
		answer, _ := json.Marshal(page) // cannot fail: it was parsed from JSON
		t.respond(m, t.own.WithVirtual(team.caller(caller), endpoint, m.Data, answer), err)
	case team.readOnly() && endpoint != "INFO" && !access.IsInfoEndpoint(endpoint):
		t.respond(m, nil, Refuse("user %s may only read logs (rights: read in the users file)", caller.User))
	default:
		t.own.Answer(m, endpoint, caller)
	}
}

// respond sends a result: bytes unchanged, and anything else as JSON.
func (t *Teams) respond(m *nats.Msg, answer any, err error) {
	if err != nil {
		answer = Refusal(apiError(err))
	}
	data, raw := answer.([]byte)
	if !raw {
		data, _ = json.Marshal(answer) // cannot fail: it was parsed from JSON
	}
	t.own.api.Respond(m, data)
}

// ask sends a JetStream request in the logs' account, as an ordinary client would.
func (t *Teams) ask(endpoint string, body []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), jsapi.Timeout)
	defer cancel()
	m, err := t.conn.RequestWithContext(ctx, jsapi.Prefix+endpoint, body)
	if err != nil {
		return nil, err
	}
	return m.Data, nil
}

func (t *Teams) forward(_ rights, r teamRequest) (any, error) {
	return t.ask(r.verb+"."+r.stream, r.msg.Data)
}

// consumer returns the info of one of the team's consumers.
func (t *Teams) consumer(team rights, r teamRequest) (any, error) {
	return t.consumerRequest(team, "CONSUMER.INFO."+r.stream+"."+team.StoredConsumer(r.consumer), nil)
}

// changeConsumer forwards a request for one of the team's own consumers.
func (t *Teams) changeConsumer(team rights, r teamRequest) (any, error) {
	if team.hasGroup(r.consumer) {
		return nil, groupError(r.consumer)
	}
	return t.consumerRequest(team, r.verb+"."+r.stream+"."+team.StoredConsumer(r.consumer), r.msg.Data)
}

func groupError(name string) error {
	return Refuse("%s is a consumer group in every region: see geomq group --help", name)
}

// createConsumer creates or updates one of the team's own consumers.
func (t *Teams) createConsumer(team rights, r teamRequest) (any, error) {
	var wanted server.CreateConsumerRequest
	if err := json.Unmarshal(r.msg.Data, &wanted); err != nil {
		return nil, &server.ApiError{Code: 400, ErrCode: uint16(server.JSInvalidJSONErr), Description: "invalid JSON: " + err.Error()}
	}
	cfg := &wanted.Config
	for _, name := range []string{cfg.Durable, cfg.Name, rand.Text()[:8]} {
		if r.consumer == "" {
			r.consumer = name
		}
	}
	if team.hasGroup(r.consumer) {
		return nil, groupError(r.consumer)
	}
	for _, name := range []*string{&cfg.Durable, &cfg.Name} {
		if *name != "" && *name != r.consumer {
			return nil, &server.ApiError{Code: 400, ErrCode: uint16(server.JSConsumerCreateDurableAndNameMismatch), Description: "the consumer names in the subject and the request differ"}
		}
	}
	cfg.Name = team.StoredConsumer(r.consumer)
	if cfg.Durable != "" {
		cfg.Durable = cfg.Name
	}
	if cfg.DeliverSubject != "" {
		cfg.DeliverSubject = team.inbox() + cfg.DeliverSubject
	}
	body, _ := json.Marshal(wanted) // cannot fail: it was parsed from JSON
	endpoint := strings.TrimSuffix(fmt.Sprintf("%s.%s.%s.%s", r.verb, r.stream, cfg.Name, r.rest), ".")
	return t.consumerRequest(team, endpoint, body)
}

// consumerRequest sends a request that returns a consumer info, and rewrites the info for the team.
func (t *Teams) consumerRequest(team rights, endpoint string, body []byte) (any, error) {
	answer, err := t.ask(endpoint, body)
	if err != nil {
		return nil, err
	}
	var resp server.JSApiConsumerCreateResponse
	if err := json.Unmarshal(answer, &resp); err != nil || !team.rewrite(resp.ConsumerInfo) {
		return answer, err // an error response
	}
	return resp, nil
}

func apiError(err error) *server.ApiError {
	if api, is := err.(*server.ApiError); is {
		return api
	}
	return Unavailable
}
