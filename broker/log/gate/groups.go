package gate

import (
	"fmt"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
)

// HoldMembers adds groups whose consumers must not deliver, on any log, until they are admitted. In a cluster it does nothing,
// because a cursor keeps running there while one broker restarts.
func (g *Gate) HoldMembers(groups ...string) {
	if !g.cfg.Clustered {
		g.admissions.Add(groups)
	}
}

// Admissions returns the admissions of the consumers of those groups.
func (g *Gate) Admissions() *Admissions { return &g.admissions }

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
	for _, endpoint := range slices.Concat(jsapi.ConsumerEndpoints, []string{jsapi.VirtualReset + ".>"}) {
		if err := system.AddMapping(jsapi.Prefix+endpoint, g.ProtectedAPI()+endpoint); err != nil {
			return fmt.Errorf("redirect the requests for consumers: %w", err)
		}
	}
	if err := g.redirect(s, "CONSUMER.RESET.>", jsapi.Prefix+jsapi.VirtualReset+".>"); err != nil {
		return fmt.Errorf("redirect the resets of consumers: %w", err)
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
	g.admissions.Remove(names)
}

// redirect maps an endpoint of account APP, with and without the domain. Each message of that account is compared with every mapping.
func (g *Gate) redirect(s *server.Server, endpoint, destination string) error {
	app, err := s.LookupAccount(datadir.AppAccount)
	if err != nil {
		return err
	}
	for _, prefix := range []string{jsapi.Prefix, "$JS." + g.cfg.Cluster + ".API."} {
		if err := app.AddMapping(prefix+endpoint, destination); err != nil {
			return err
		}
	}
	return g.domainLast(app)
}
