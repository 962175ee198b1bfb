package gate

import (
	"fmt"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/datafolder"
	"geomq/broker/jsapi"
)

// PullPrefix returns the prefix to which this broker of a cluster redirects its clients' pull requests for virtual streams.
// If any broker served them, consecutive batches could overtake each other.
func (g *Gate) PullPrefix() string {
	return "GEOMQ.API.PULL." + g.cfg.Token("pulls at "+g.cfg.Name) + "."
}

// Intercept redirects the API requests for a virtual stream to ProtectedAPI, and in a cluster its pull requests to PullPrefix.
func (g *Gate) Intercept(name string) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.virtual[name] = true
	return g.intercept(g.cfg.Server(), name)
}

func (g *Gate) intercept(s *server.Server, name string) (err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("intercept the requests for stream %s: %w", name, err)
		}
	}()
	system, err := s.LookupAccount(g.cfg.SystemAccount)
	if err != nil {
		return err
	}
	for _, endpoint := range []string{
		"CONSUMER.CREATE.%s", "CONSUMER.CREATE.%s.>", "CONSUMER.DURABLE.CREATE.%s.>", "CONSUMER.INFO.%s.>", "CONSUMER.DELETE.%s.>",
		"CONSUMER.UNPIN.%s.>", "CONSUMER.LIST.%s", "CONSUMER.NAMES.%s", "STREAM.MSG.GET.%s",
	} {
		endpoint = fmt.Sprintf(endpoint, name)
		if err := system.AddMapping(jsapi.Prefix+endpoint, g.ProtectedAPI()+endpoint); err != nil {
			return err
		}
	}
	if g.cfg.Members != nil { // not a cluster
		return nil
	}
	app, err := s.LookupAccount(datafolder.AppAccount)
	if err != nil {
		return err
	}
	for _, prefix := range []string{jsapi.Prefix, "$JS." + g.cfg.Cluster + ".API."} {
		if err := app.AddMapping(prefix+jsapi.NextEndpoint+name+".>", g.PullPrefix()+name+".>"); err != nil {
			return err
		}
	}
	return g.domainLast(app)
}
