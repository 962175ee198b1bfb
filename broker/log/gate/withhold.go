package gate

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
)

// A stream can be withheld from ordinary clients. Requests for its messages or for a new consumer then fail with a
// reason. Existing consumers continue, and geomq's own requests bypass the mapping (jsapi.RawPrefix).

// withheldAPI is the prefix to which such requests are redirected.
const withheldAPI = "GEOMQ.API.WITHHELD."

// readEndpoints pairs each endpoint that gives access to a stream's messages with the format of its error response. %s
// is the stream.
var readEndpoints = [][2]string{
	{"CONSUMER.CREATE.%s", "json"}, {"CONSUMER.CREATE.%s.>", "json.>"}, {"CONSUMER.DURABLE.CREATE.%s.*", "json"},
	{"STREAM.MSG.GET.%s", "json"}, {"DIRECT.GET.%s", "header"}, {"DIRECT.GET.%s.>", "header.>"},
}

// Withhold replaces the set of streams that this broker's clients may not read. Clients receive reason as the error. It
// takes effect with the next request.
func (g *Gate) Withhold(streams []string, reason string) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	before := g.withheld
	g.withheld = slices.Clone(streams)
	g.withheldWhy.Store(&reason)
	app, err := g.cfg.Server().LookupAccount(datadir.AppAccount)
	if err != nil {
		return fmt.Errorf("withhold streams from clients: %w", err)
	}
	for _, stream := range before {
		if !slices.Contains(streams, stream) {
			g.removeReadMappings(app, stream)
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

// HoldReads is like Withhold for one stream, but clients get "no responders", as from a server that is starting, and retry.
func (g *Gate) HoldReads(stream string) error { return g.setReadsHeld(stream, true) }

// ReleaseReads undoes HoldReads.
func (g *Gate) ReleaseReads(stream string) error { return g.setReadsHeld(stream, false) }

// ReadsHeld reports whether the readers of a stream are held.
func (g *Gate) ReadsHeld(stream string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.heldReads[stream]
}

func (g *Gate) setReadsHeld(stream string, held bool) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.heldReads[stream] == held {
		return nil
	}
	app, err := g.cfg.Server().LookupAccount(datadir.AppAccount)
	if err != nil {
		return fmt.Errorf("hold or release the readers of %s: %w", stream, err)
	}
	if held {
		g.heldReads[stream] = true
	} else {
		delete(g.heldReads, stream)
		g.removeReadMappings(app, stream)
	}
	return g.withhold(app)
}

func (g *Gate) removeReadMappings(app *server.Account, stream string) {
	g.eachRead(stream, func(source, _ string) error { app.RemoveMapping(source); return nil })
}

// withhold installs the mappings for held and withheld streams. The latter take precedence. The caller must hold g.mu.
func (g *Gate) withhold(app *server.Account) error {
	for stream := range g.heldReads {
		err := g.eachRead(stream, func(source, destination string) error { return app.AddMapping(source, BlockedSubject+destination) })
		if err != nil {
			return fmt.Errorf("hold the readers of %s: %w", stream, err)
		}
	}
	for _, stream := range g.withheld {
		if err := g.eachRead(stream, app.AddMapping); err != nil {
			return fmt.Errorf("withhold %s from clients: %w", stream, err)
		}
	}
	return g.domainLast(app)
}

// domainLast moves the server's own mappings for domain-qualified requests after geomq's more specific ones. The server
// uses the first match, and moves the last mapping into the place of a removed one. Such requests briefly have no
// responders.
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
		for _, endpoint := range readEndpoints {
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
		if reason := g.withheldWhy.Load(); reason != nil {
			why = *reason
		}
		answer := nats.NewMsg(m.Reply)
		if strings.HasPrefix(m.Subject, withheldAPI+"header") {
			answer.Header.Set("Status", "403")
			answer.Header.Set("Description", why)
		} else {
			answer.Data, _ = json.Marshal(map[string]any{ // cannot fail: only strings and numbers
				"type":  "io.nats.jetstream.api.v1.system_response",
				"error": server.ApiError{Code: 403, ErrCode: CodeWithheld, Description: why},
			})
		}
		_ = m.RespondMsg(answer) // the client may be gone
	})
	return err
}

// CodeWithheld is the error code for a withheld stream. nats-server does not use it.
const CodeWithheld = 19403
