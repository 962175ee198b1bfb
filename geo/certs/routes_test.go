package certs

import (
	"crypto/tls"
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/geo"
	"geomq/internal/testkit/must"
)

func keysOf(names ...string) func() [][]byte {
	var keys [][]byte
	for _, name := range names {
		keys = append(keys, []byte(name))
	}
	return func() [][]byte { return keys }
}

// presenting returns a configuration for either end of a connection that presents pair and accepts any peer.
func presenting(pair *tls.Certificate) *tls.Config {
	return &tls.Config{Certificates: []tls.Certificate{*pair}, InsecureSkipVerify: true}
}

// A broker applies the same rules to the routes that it accepts and to those that it dials.
func TestRoutesAdmitOnlyEndorsedBrokers(t *testing.T) {
	ca, foreignCA := t.TempDir(), t.TempDir()
	issue := func(from, name string, region geo.Region, life time.Duration, hosts ...string) *Identity {
		files := In(t.TempDir(), name)
		must.NoError(t, Issue(from, files, Bearer{Name: name, Hosts: hosts, Region: region, Life: life}))
		return must.Get(Load(files))(t)
	}
	endorsed := func(id *Identity, key string) *tls.Certificate {
		return must.Get(routes{id: id, keys: keysOf(key)}.endorsedCertificate())(t)
	}
	regional, plain := issue(ca, "us-1", "us", time.Hour, "us-1"), issue(ca, "own", "", time.Hour, "own")
	peer, plainPeer := issue(ca, "us-2", "us", time.Hour, "us-2"), issue(ca, "other", "", time.Hour, "other")
	client := issue(ca, "billing", "", time.Hour)
	copied := *peer.certificate()
	copied.Certificate = slices.Concat(copied.Certificate, endorsed(regional, "new").Certificate[1:])

	for _, c := range []struct {
		name    string
		broker  *Identity
		peer    *tls.Certificate
		refusal string
	}{
		{"the primary key", regional, endorsed(peer, "new"), ""},
		{"another current key", regional, endorsed(peer, "old"), ""},
		{"no regions", plain, endorsed(plainPeer, "new"), ""},
		{"a removed key", regional, endorsed(peer, "stolen"), "not endorsed"},
		{"a removed key, no regions", plain, endorsed(plainPeer, "stolen"), "not endorsed"},
		{"no endorsement", regional, peer.certificate(), "has no endorsement"},
		{"the endorsement of another broker", regional, &copied, "not endorsed"},
		{"a client", regional, endorsed(client, "new"), "names no host"},
		{"a client, no regions", plain, endorsed(client, "new"), "names no host"},
		{"a gateway", regional, endorsed(plainPeer, "new"), "names no region"},
		{"another region", plain, endorsed(issue(ca, "eu-1", "eu", time.Hour, "eu-1"), "new"), "for a node of eu"},
		{"an expired certificate", regional, endorsed(issue(ca, "us-3", "us", -time.Minute, "us-3"), "new"), "expired"},
		{"an untrusted CA", regional, endorsed(issue(foreignCA, "us-4", "us", time.Hour, "us-4"), "new"), "unknown authority"},
	} {
		broker := c.broker.Routes("us", keysOf("new", "old"))
		_, _, accepting := connect(t, broker, presenting(c.peer))
		_, dialing, _ := connect(t, presenting(c.peer), broker)
		for side, err := range map[string]error{"accepting": accepting, "dialing": dialing} {
			switch {
			case c.refusal == "" && err != nil:
				t.Errorf("%s, %s: %v", c.name, side, err)
			case c.refusal != "" && (err == nil || !strings.Contains(err.Error(), c.refusal) || reason(err.Error()) == ""):
				t.Errorf("%s, %s: got %v, want a reported refusal with %q", c.name, side, err, c.refusal)
			}
		}
	}
}

func TestResumedRouteSessionNeedsACurrentKey(t *testing.T) {
	node, _ := create(t, t.TempDir(), "node", "127.0.0.1")
	keys := keysOf("old")
	broker := node.Routes("us", func() [][]byte { return keys() })
	thief := presenting(must.Get(routes{id: node, keys: keys}.endorsedCertificate())(t))
	thief.ClientSessionCache = tls.NewLRUClientSessionCache(1)
	thief.MaxVersion = tls.VersionTLS12 // in which the ticket is part of the handshake
	broker.SetSessionTicketKeys([][32]byte{{1}})
	connect(t, broker, thief)
	if state, err, denied := connect(t, broker, thief); !state.DidResume {
		t.Fatalf("the session was not resumed: %v, %v", err, denied)
	}
	keys = keysOf("new")
	if _, _, denied := connect(t, broker, thief); denied == nil {
		t.Error("a session from before the rotation was accepted")
	}
}

func TestRoutesConnectThroughoutCAReplacement(t *testing.T) {
	s := newSite(t)
	broker := s.load(s.node).Routes("us", keysOf("key"))
	for n := range 3 {
		s.step(n, s.files())
		if _, err, denied := connect(t, broker, broker); err != nil || denied != nil {
			t.Fatalf("after step %d: %v, %v", n, err, denied)
		}
	}
}
