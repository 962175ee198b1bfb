package gate

import (
	"fmt"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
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

// ProtectedAPI returns the prefix, in the system account, to which this broker redirects the requests
// to jsapi.ConsumerEndpoints. It differs between brokers, so that a
// request never depends on another broker.
func (g *Gate) ProtectedAPI() string {
	return "geomq.protected." + g.cfg.Token("consumers at "+g.cfg.Name) + "."
}

// Protect records that clients must not reconfigure the consumers of a group.
func (g *Gate) Protect(name string) { g.protected.Store(name, nil) }

// IsProtected reports whether Protect is in effect for a group.
func (g *Gate) IsProtected(name string) bool {
	_, protected := g.protected.Load(name)
	return protected
}

func (g *Gate) redirectConsumerAPI(s *server.Server) error {
	system, err := s.LookupAccount(g.cfg.SystemAccount)
	if err != nil {
		return err
	}
	for _, endpoint := range jsapi.ConsumerEndpoints {
		if err := system.AddMapping(jsapi.Prefix+endpoint, g.ProtectedAPI()+strings.Replace(endpoint, "*", "{{wildcard(1)}}", 1)); err != nil {
			return fmt.Errorf("redirect the requests for consumers: %w", err)
		}
	}
	return nil
}

// Unprotect undoes Protect.
func (g *Gate) Unprotect(name string) { g.protected.Delete(name) }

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
	for _, endpoint := range []string{"CONSUMER.CREATE.%s", "CONSUMER.UNPIN.%s.>", jsapi.VirtualReset + ".%s.>"} {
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
