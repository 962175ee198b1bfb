package peers

import (
	"bytes"
	"errors"
	"strings"
	"syscall"
	"testing"

	"geomq/geo"
	"geomq/geo/certs"
	"geomq/internal/admin/api"
	"geomq/internal/sys"
)

// site returns the Prober of a stopped node, with a Responder on its ports.
func site(t *testing.T, name string, key []byte, id *certs.Identity) *Prober {
	t.Helper()
	p := &Prober{Own: api.Ports{Region: "us-east", Node: name, Boot: "boot-of-" + name}, Key: key, Secret: []byte("secret")}
	if id != nil {
		p.TLS = id.Client()
	}
	at := Addresses{NATS: "127.0.0.1:0", Admin: "127.0.0.1:0"}
	if err := sys.ReserveAddresses(&at.Gossip); err != nil { // the TCP port that the kernel picks may be in use for UDP
		t.Fatal(err)
	}
	s, err := p.Listen(at, id)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	p.Own.NATS, p.Own.Gossip, p.Own.Admin = s.nats.Addr().String(), s.gossip.Addr(), s.api.String()
	return p
}

func identity(t *testing.T, dir, name, host string) *certs.Identity {
	t.Helper()
	files, err := certs.Create(dir, name, []string{host})
	if err != nil {
		t.Fatal(err)
	}
	id, err := certs.Load(files)
	if err != nil {
		t.Fatal(err)
	}
	return id
}

// problems lists the failed attempts by port.
func problems(tried []api.Attempt) string {
	var all []string
	for _, a := range tried {
		if a.Problem != "" {
			all = append(all, a.Port+": "+a.Problem)
		}
	}
	return strings.Join(all, "; ")
}

func TestNodesReachEachOther(t *testing.T) {
	key, dir := bytes.Repeat([]byte{1}, 32), t.TempDir()
	for name, ids := range map[string][2]*certs.Identity{
		"plaintext": {}, "with certificates": {identity(t, dir, "a", "127.0.0.1"), identity(t, dir, "b", "127.0.0.1")},
	} {
		t.Run(name, func(t *testing.T) {
			a, b := site(t, "a", key, ids[0]), site(t, "b", key, ids[1])
			if tried := a.Try(t.Context(), b.Own); len(tried) != 4 || problems(tried) != "" {
				t.Errorf("%+v", tried)
			}
			if reached := b.Reach(t.Context(), a.Own); len(reached.Tried) != 4 || problems(reached.Tried) != "" || reached.Ports != b.Own {
				t.Errorf("%+v", reached)
			}
		})
	}
}

// A node that advertises another node's address, such as 127.0.0.1, counts as unreachable.
func TestProbeDetectsWrongNode(t *testing.T) {
	t.Parallel()
	a, b := site(t, "a", nil, nil), site(t, "b", nil, nil)
	wrong := a.Own
	wrong.Node, wrong.Boot = "c", "boot-of-c"
	if got := problems(b.Try(t.Context(), wrong)); got != `NATS: "a" responds at that address; admin: "a" of "us-east" responds at that address; gossip (TCP): no response; gossip (UDP): no response` {
		t.Error(got)
	}
}

// A Responder that cannot listen on one port releases the others.
func TestListenFailsIfPortIsInUse(t *testing.T) {
	taken := site(t, "taken", nil, nil)
	for _, at := range []Addresses{{taken.Own.NATS, "127.0.0.1:0", "127.0.0.1:0"}, {"127.0.0.1:0", taken.Own.Gossip, "127.0.0.1:0"}, {"127.0.0.1:0", "127.0.0.1:0", taken.Own.Admin}} {
		if s, err := taken.Listen(at, nil); !errors.Is(err, syscall.EADDRINUSE) || s != nil {
			t.Errorf("%+v: %v", at, err)
		}
	}
}

func TestProbeReportsCauses(t *testing.T) {
	t.Parallel()
	key := bytes.Repeat([]byte{1}, 32)
	ours, theirs := t.TempDir(), t.TempDir()
	there := site(t, "there", key, identity(t, theirs, "there", "127.0.0.1"))
	elsewhere := site(t, "elsewhere", key, identity(t, ours, "elsewhere", "node.example.com"))
	here := site(t, "here", bytes.Repeat([]byte{2}, 32), identity(t, ours, "here", "127.0.0.1"))
	var closed string
	if err := sys.ReserveAddresses(&closed); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		to   api.Ports
		says []string
	}{
		"CA and key": {there.Own, []string{"NATS: ", "admin: ", "unknown authority", "gossip (TCP): gossip there is encrypted with another key"}},
		"host":       {elsewhere.Own, []string{"NATS: ", "admin: ", "cannot validate certificate for 127.0.0.1"}},
		"nobody":     {api.Ports{NATS: closed}, []string{"NATS: refused"}},
	} {
		got := problems(here.Try(t.Context(), c.to))
		for _, part := range c.says {
			if !strings.Contains(got, part) {
				t.Errorf("%s: %q is missing from %s", name, part, got)
			}
		}
	}
	here.Via = map[geo.Region]string{"us-east": here.Own.NATS}
	if tried := here.Try(t.Context(), api.Ports{Region: "us-east", Node: "there", NATS: closed}); problems(tried) != "" || tried[0].Address != here.Own.NATS {
		t.Errorf("by a tunnel: %+v", tried)
	}
}
