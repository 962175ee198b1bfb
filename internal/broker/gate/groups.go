package gate

import (
	"fmt"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/internal/broker/datadir"
	"geomq/internal/broker/jsapi"
)

// holdsMembers reports whether any group's members must wait for admission.
func (g *Gate) holdsMembers() bool { return g.cfg.Members != nil && g.cfg.Members.Used() }

// HoldMembers adds groups whose members must wait, on every log, until they are admitted. In a cluster it does nothing,
// because members wait at the paused consumers.
func (g *Gate) HoldMembers(groups ...string) error {
	if g.cfg.Members == nil || len(groups) == 0 {
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.cfg.Members.Add(groups) {
		return nil
	}
	return g.redirectPulls(g.cfg.Server())
}

// redirectPulls maps pull requests to Config.Members.
func (g *Gate) redirectPulls(s *server.Server) error {
	app, err := s.LookupAccount(datadir.AppAccount)
	if err == nil {
		err = g.cfg.Members.Redirect(app)
	}
	if err == nil {
		err = g.domainLast(app)
	}
	if err != nil {
		return fmt.Errorf("redirect the pull requests of group members: %w", err)
	}
	return nil
}

// ProtectedAPI returns the prefix, in the system account, to which this broker redirects requests
// that create or update a consumer with a protected name. It differs between brokers, so that a
// request never depends on another broker.
func (g *Gate) ProtectedAPI() string {
	return "geomq.protected." + g.cfg.Token("consumers at "+g.cfg.Name) + "."
}

// Protect redirects requests that create or update a consumer of this name to ProtectedAPI.
func (g *Gate) Protect(name string) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.protected[name] = true
	return g.protect(g.cfg.Server(), name)
}

func (g *Gate) protect(s *server.Server, name string) error {
	system, err := s.LookupAccount(g.cfg.SystemAccount)
	if err != nil {
		return fmt.Errorf("protect the consumers of group %s: %w", name, err)
	}
	for _, e := range createEndpoints(name) {
		if err := system.AddMapping(jsapi.Prefix+e[0]+"*."+e[1], g.ProtectedAPI()+e[0]+"{{wildcard(1)}}."+e[1]); err != nil {
			return fmt.Errorf("protect the consumers of group %s: %w", name, err)
		}
	}
	return nil
}

// createEndpoints returns the endpoints that create a consumer, as the parts before and after the stream's name.
func createEndpoints(name string) [][2]string {
	return [][2]string{{"CONSUMER.CREATE.", name}, {"CONSUMER.CREATE.", name + ".>"}, {"CONSUMER.DURABLE.CREATE.", name}}
}

// Unprotect undoes Protect.
func (g *Gate) Unprotect(name string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.protected, name)
	if system, err := g.cfg.Server().LookupAccount(g.cfg.SystemAccount); err == nil {
		for _, e := range createEndpoints(name) {
			system.RemoveMapping(jsapi.Prefix + e[0] + "*." + e[1])
		}
	}
}

// Forget undoes Protect and HoldMembers.
func (g *Gate) Forget(names []string) {
	for _, name := range names {
		g.Unprotect(name)
	}
	if g.cfg.Members != nil {
		g.cfg.Members.Remove(names)
	}
}

// PullPrefix returns the prefix to which this broker of a cluster redirects its clients' pull requests for virtual streams.
// If any broker served them, consecutive batches could overtake each other.
func (g *Gate) PullPrefix() string {
	return "GEOMQ.API.PULL." + g.cfg.Token("pulls at "+g.cfg.Name) + "."
}

// Intercept redirects the API requests for a virtual stream to ProtectedAPI, and in a cluster its pull requests to PullPrefix.
// Resets arrive there as jsapi.VirtualReset.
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
		"CONSUMER.UNPIN.%s.>", "CONSUMER.LIST.%s", "CONSUMER.NAMES.%s", "STREAM.MSG.GET.%s", jsapi.VirtualReset + ".%s.>",
	} {
		endpoint = fmt.Sprintf(endpoint, name)
		if err := system.AddMapping(jsapi.Prefix+endpoint, g.ProtectedAPI()+endpoint); err != nil {
			return err
		}
	}
	app, err := s.LookupAccount(datadir.AppAccount)
	if err != nil {
		return err
	}
	for _, prefix := range []string{jsapi.Prefix, "$JS." + g.cfg.Cluster + ".API."} {
		if err := app.AddMapping(prefix+"CONSUMER.RESET."+name+".>", jsapi.Prefix+jsapi.VirtualReset+"."+name+".>"); err != nil {
			return err
		}
		if g.cfg.Members != nil { // not a cluster
			continue
		}
		if err := app.AddMapping(prefix+jsapi.NextEndpoint+name+".>", g.PullPrefix()+name+".>"); err != nil {
			return err
		}
	}
	return g.domainLast(app)
}
