package gate

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/datafolder"
	"geomq/broker/jsapi"
)

// A stream can be withheld from ordinary clients: who asks for its messages, or for a
// consumer on it, is told why not. Consumers that are there go on. Our own requests take
// another way (jsapi.RawPrefix).

// withheldAPI is where these requests go.
const withheldAPI = "GEOMQ.API.WITHHELD."

// readsStreams are the endpoints that give out a stream's messages, or lead to them; %s is
// the stream. What follows withheldAPI tells how the answer has to look.
var readsStreams = [][2]string{
	{"CONSUMER.CREATE.%s", "json"}, {"CONSUMER.CREATE.%s.>", "json.>"}, {"CONSUMER.DURABLE.CREATE.%s.*", "json"},
	{"STREAM.MSG.GET.%s", "json"}, {"DIRECT.GET.%s", "header"}, {"DIRECT.GET.%s.>", "header.>"},
}

// Withhold keeps these streams, and no others, from clients of this broker until it is
// called again; reason is a sentence for them. It counts from the next request on.
func (g *Gate) Withhold(streams []string, reason string) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	before := g.withheld
	g.withheld = slices.Clone(streams)
	g.withheldWhy.Store(&reason)
	app, err := g.cfg.Server().LookupAccount(datafolder.AppAccount)
	if err != nil {
		return fmt.Errorf("withhold streams from clients: %w", err)
	}
	for _, stream := range before {
		if !slices.Contains(streams, stream) {
			g.eachRead(stream, func(source, _ string) error { app.RemoveMapping(source); return nil })
		}
	}
	return g.withhold(app)
}

// Withheld returns the reason why a stream is withheld, or "".
func (g *Gate) Withheld(stream string) string {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !slices.Contains(g.withheld, stream) {
		return ""
	}
	return *g.withheldWhy.Load()
}

// withhold brings what is withheld to a server. Needs mu.
func (g *Gate) withhold(app *server.Account) error {
	for _, stream := range g.withheld {
		if err := g.eachRead(stream, app.AddMapping); err != nil {
			return fmt.Errorf("withhold %s from clients: %w", stream, err)
		}
	}
	if len(g.withheld)+len(g.virtual) == 0 {
		return nil
	}
	return g.domainLast(app)
}

// domainLast has the server try its own mappings of requests that name the domain behind
// ours of some of them: it takes the first that fits, and puts the last one in the place of
// one that is removed. In between nobody answers these.
func (g *Gate) domainLast(app *server.Account) error {
	kinds, domain := []string{"STREAM.>", "CONSUMER.>", "DIRECT.>"}, "$JS."+g.cfg.Cluster+".API."
	for _, kind := range kinds {
		app.RemoveMapping(domain + kind)
	}
	for _, kind := range kinds {
		if err := app.AddMapping(domain+kind, jsapi.Prefix+kind); err != nil {
			return err
		}
	}
	return nil
}

func (g *Gate) eachRead(stream string, do func(source, destination string) error) error {
	for _, prefix := range []string{jsapi.Prefix, "$JS." + g.cfg.Cluster + ".API."} {
		for _, endpoint := range readsStreams {
			if err := do(prefix+fmt.Sprintf(endpoint[0], stream), withheldAPI+endpoint[1]); err != nil {
				return err
			}
		}
	}
	return nil
}

// Serve answers requests for withheld streams until the connection is closed.
func (g *Gate) Serve(conn *nats.Conn) error {
	_, err := conn.Subscribe(withheldAPI+">", func(m *nats.Msg) {
		why := "it is withheld"
		if told := g.withheldWhy.Load(); told != nil {
			why = *told
		}
		answer := nats.NewMsg(m.Reply)
		if strings.HasPrefix(m.Subject, withheldAPI+"header") {
			answer.Header.Set("Status", "403")
			answer.Header.Set("Description", why)
		} else {
			answer.Data, _ = json.Marshal(map[string]any{ // strings and numbers: can't fail
				"type":  "io.nats.jetstream.api.v1.system_response",
				"error": server.ApiError{Code: 403, ErrCode: CodeWithheld, Description: why},
			})
		}
		_ = m.RespondMsg(answer) // the client may be gone
	})
	return err
}

// CodeWithheld is one that nats-server doesn't use.
const CodeWithheld = 19403
