package tenants

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/access"
	"geomq/broker/log/gate"
	"geomq/broker/server/datadir"
	"geomq/broker/server/embedded"
	"geomq/broker/server/jsapi"
	"geomq/geo/batch"
	"geomq/geo/schedule"
)

// account is a team's account on the running server.
type account struct {
	of, logs *server.Account
	imports  []string // subjects that it may publish to in the logs' account
	mapped   map[string]string
	// domain is as in Teams, or empty if there are no localMappings.
	domain string
	// reordered is set while the server's own mapping for the domain's consumers may precede others.
	reordered bool
}

// mappings returns the mappings of a team's account: its blocked topics and localMappings. The caller must hold t.mu.
func (t *Teams) mappings(name string) map[string]string {
	all := t.localMappings(name, t.logs)
	for _, topic := range t.shut[name] {
		all[string(topic)] = gate.BlockedDestination(topic)
	}
	return all
}

// localMappings returns the mappings that keep a team's pull requests and acks on this broker. The server tries each
// mapping for every message of the team, so a standalone broker has none.
func (t *Teams) localMappings(name string, streams []string) map[string]string {
	all := map[string]string{}
	if !t.clustered {
		return all
	}
	team, _ := t.of(name)
	for _, stream := range t.readable(team, streams) {
		for _, subject := range localSubjects(stream) {
			all[subject] = t.here + strings.Replace(subject, "*", "{{wildcard(1)}}", 1)
			if endpoint, isRequest := strings.CutPrefix(subject, jsapi.Prefix); isRequest {
				all[t.domain+endpoint] = all[subject] // the server maps a message only once
			}
		}
	}
	return all
}

// remap replaces the account's mappings.
func (a *account) remap(wanted map[string]string) error {
	for from := range a.mapped {
		if wanted[from] == "" {
			a.of.RemoveMapping(from)
			delete(a.mapped, from)
			a.reordered = true
		}
	}
	return a.add(wanted)
}

// add adds mappings to the account.
func (a *account) add(wanted map[string]string) error {
	for from, to := range wanted {
		if a.mapped[from] != "" {
			continue
		}
		if err := a.of.AddMapping(from, to); err != nil {
			return err
		}
		a.mapped[from] = to
		a.reordered = true
	}
	if a.reordered && a.domain != "" {
		// The server uses the first match. Other domain-qualified requests for consumers briefly have no responders.
		a.of.RemoveMapping(a.domain + "CONSUMER.>")
		if err := a.of.AddMapping(a.domain+"CONSUMER.>", jsapi.Prefix+"CONSUMER.>"); err != nil {
			return err
		}
	}
	a.reordered = false
	return nil
}

// make creates or updates a team's account on a server. The caller must hold t.mu.
func (t *Teams) make(s *server.Server, team rights) error {
	if t.accounts[team.Name] == nil {
		made, err := open(s, team, t.batches+team.Name)
		if err != nil {
			return err
		}
		if t.clustered {
			made.domain = t.domain
		}
		t.accounts[team.Name] = made
	}
	err := errors.Join(t.accounts[team.Name].publishTo(team.imports()), t.accounts[team.Name].remap(t.mappings(team.Name)))
	if err != nil || !s.JetStreamEnabled() {
		return err
	}
	return t.accounts[team.Name].setStoreLimit(team.MaxBytes)
}

// open creates an account with its imports and exports. They are fixed while the server runs, because existing
// subscriptions would not see new ones. batches is the subject in the logs' account for the team's batches.
func open(s *server.Server, team rights, batches string) (*account, error) {
	logs, err := s.LookupAccount(datadir.AppAccount)
	if err != nil {
		return nil, err
	}
	system, err := s.LookupAccount(access.SystemAccount)
	if err != nil {
		return nil, err
	}
	a := &account{logs: logs, mapped: map[string]string{}}
	if a.of, err = s.LookupAccount(Account(team.Name)); err != nil {
		if a.of, err = s.RegisterAccount(Account(team.Name)); err != nil {
			return nil, err
		}
	}
	// These come first: once the team imports its inbox as ">", the server would take them for a cycle.
	for _, subject := range append([]string{"$JS.>", fetches}, relayedRequests...) {
		if err := a.of.AddStreamExport(subject, nil); err != nil {
			return nil, err
		}
		if err := logs.AddMappedStreamImport(a.of, subject, team.outbox()+subject); err != nil {
			return nil, err
		}
	}
	const api, asked = access.TeamsAPI + ">", schedule.CheckPrefix + ">"
	for _, step := range []func() error{
		func() error { return system.AddServiceExport(api, nil) },
		func() error { return a.of.AddServiceImport(system, jsapi.Prefix+">", api) },
		func() error { return a.of.SetServiceImportSharing(system, api, true) }, // identifies the caller
		func() error { return logs.AddStreamExport(team.inbox()+">", nil) },
		func() error { return a.of.AddMappedStreamImport(logs, team.inbox()+">", ">") },
		func() error { return a.of.AddServiceExport(asked, nil) },
		func() error { return logs.AddServiceImport(a.of, team.checkPrefix()+">", asked) },
		func() error { return logs.AddServiceExport(batches, nil) },
		func() error { return a.of.AddServiceImport(logs, batch.Subject, batches) },
	} {
		if err := step(); err != nil {
			return nil, err
		}
	}
	return a, nil
}

// setStoreLimit enables JetStream for the account with a limit in bytes, or none for 0. A server that has not started
// yet enables it itself.
func (a *account) setStoreLimit(maxBytes uint64) error {
	if !a.of.JetStreamEnabled() {
		if err := a.of.EnableJetStream(nil, nil); err != nil {
			return err
		}
	}
	limits := server.JetStreamAccountLimits{MaxMemory: -1, MaxStore: -1, MaxStreams: -1, MaxConsumers: -1, MaxAckPending: -1, MemoryMaxStreamBytes: -1, StoreMaxStreamBytes: -1}
	if maxBytes > 0 {
		limits.MaxStore = int64(min(maxBytes, math.MaxInt64))
	}
	err := a.of.UpdateJetStreamLimits(map[string]server.JetStreamAccountLimits{"": limits})
	if err != nil && maxBytes > 0 {
		return fmt.Errorf("its max_bytes of %d does not fit into this broker's store together with the limits of other teams, so it keeps its previous limit: %w", maxBytes, err)
	}
	return err
}

// publishTo sets the subjects of the logs' account to which the team may publish.
func (a *account) publishTo(subjects []string) error {
	for _, subject := range a.imports {
		if !slices.Contains(subjects, subject) {
			embedded.RemoveServiceImport(a.of, a.logs.Name, subject)
		}
	}
	before := a.imports
	a.imports = nil
	for _, subject := range subjects {
		if !slices.Contains(before, subject) {
			if err := a.logs.AddServiceExport(subject, nil); err != nil {
				return err
			}
			if err := a.of.AddServiceImport(a.logs, subject, subject); err != nil {
				return err
			}
		}
		a.imports = append(a.imports, subject)
	}
	return nil
}
