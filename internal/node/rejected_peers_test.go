package node_test

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/broker/access"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/certs"
	"geomq/geo/control"
	"geomq/geo/gossip"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/node/replication/natslink"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/mirror"
)

// issue creates a loopback certificate for a node of region.
func issue(t *testing.T, caDir, name string, region geo.Region, life time.Duration) certs.Files {
	t.Helper()
	files := certs.In(t.TempDir(), name)
	if err := certs.Issue(caDir, files, certs.Bearer{Name: name, Hosts: []string{"127.0.0.1"}, Region: region, Life: life}); err != nil {
		t.Fatal(err)
	}
	return files
}

func identityOf(t *testing.T, files certs.Files) *certs.Identity {
	t.Helper()
	id, err := certs.Load(files)
	if err != nil {
		t.Fatal(err)
	}
	return id
}

// Each kind of unauthenticated peer is rejected and reported with its own reason: a foreign CA, an expired certificate,
// a certificate for the wrong region, and a different gossip key.
func TestRejectedPeersAreReportedWithReason(t *testing.T) {
	t.Parallel()
	caDir := filepath.Join(t.TempDir(), "authority")
	w := newDeployment(t, func(c *configs.Config) {
		files := issue(t, caDir, "us-east-1", c.Region, certs.MaxLifetime)
		c.TLS = configs.TLS{Cert: files.Cert, Key: files.Key, CA: files.CA, Verify: true}
		withViewer(t, "us-east-2")(c)
	}, "us-east")
	east := w.nodes["us-east"]
	own := identityOf(t, issue(t, caDir, "us-east-2", "us-east", certs.MaxLifetime))

	expired := issue(t, caDir, "old", "us-east", -time.Minute)
	other := issue(t, t.TempDir(), "other", "us-east", certs.MaxLifetime)
	other.CA = expired.CA // so that it trusts the server
	for name, files := range map[string]certs.Files{"expired certificate": expired, "unknown certificate authority": other} {
		client, err := apiclient.NewSecureClient(east.Admin(), identityOf(t, files).Client())
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		// Retry, because the client may see the closed connection before the TLS alert.
		wantRejected := func(who string, attempt func(context.Context) error) {
			testkit.Await(t, startTimeout, func(ctx context.Context) error {
				err := attempt(ctx)
				if err == nil {
					t.Errorf("%s: %s was accepted", name, who)
				} else if !strings.Contains(err.Error(), name) {
					return fmt.Errorf("%s: %s got %w", name, who, err)
				}
				return nil
			})
		}
		wantRejected("a client", func(context.Context) error {
			nc, err := nats.Connect(east.NATS(), nats.Secure(identityOf(t, files).Client()), nats.Timeout(5*time.Second))
			if err == nil {
				nc.Close()
			}
			return err
		})
		wantRejected("an admin client", func(ctx context.Context) error {
			_, err := client.Status(ctx, api.ScopeLocal)
			return err
		})
	}

	dialer := &natslink.Dialer{
		Name: "impostor", User: access.Link, Password: east.LinkPassword, TLS: own.Client(),
		Addresses: func(geo.Region) []string { return []string{east.NATS()} },
	}
	const wrongRegion = "is issued for a node of us-east, not of eu-west"
	hello := mirror.Encode(nil, &mirror.Hello{Session: 1, MinVersion: mirror.Version, MaxVersion: mirror.Version, SkipsExpired: true, Log: "ORDERS@us-east", To: "eu-west", Credit: 1 << 20, Heartbeat: time.Second})
	conn, err := dialer.Dial(t.Context(), "us-east", hello)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	answer, err := conn.Receive(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	reply, err := mirror.Decode(answer)
	if refusal, ok := reply.(*mirror.Refusal); !ok || !refusal.Denied || !strings.Contains(refusal.Text, wrongRegion) {
		t.Errorf("a sink that claims to be in eu-west got %+v, %v", reply, err)
	}

	dialer.Region = func(name geo.Region) geo.Region { return name }
	if conn, err := dialer.Dial(t.Context(), "eu-west", hello); err == nil || !strings.Contains(err.Error(), wrongRegion) {
		t.Errorf("a node that answers for eu-west with us-east's certificate: %v, %v", conn, err)
	}

	foreign, err := gossip.Open(gossip.Config{
		Self:   gossip.Node{Region: "eu-west", Name: "eu-west-1", Boot: "1", NATS: "127.0.0.1:1", Admin: "127.0.0.1:1"},
		Listen: "127.0.0.1:0", Join: []string{w.cfgs["us-east"].Listen.Gossip}, Keys: [][]byte{[]byte("another key of 32 bytes in all..")}, Timing: gossip.Loopback(),
	})
	if err != nil {
		t.Fatal(err)
	}
	defer foreign.Close()

	adminClient, err := apiclient.NewSecureClient(east.Admin(), own.Client())
	if err != nil {
		t.Fatal(err)
	}
	defer adminClient.Close()
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		page, err := adminClient.Events(ctx, api.EventQuery{Kinds: []string{string(control.PeerRejected)}, Limit: 100})
		if err != nil {
			return err
		}
		var texts []string
		for _, e := range page.Events {
			texts = append(texts, e.Text)
		}
		for _, why := range []string{"certificate has expired", "not signed by a CA", wrongRegion, "not encrypted with this deployment's key"} {
			if n := strings.Count(strings.Join(texts, "\n"), why); n == 0 {
				return fmt.Errorf("no event contains %q: %q", why, texts)
			}
		}
		return nil
	})
}

// A slave opens its links under its node name, and must have a certificate for that node's region.
func TestSlaveCertificateIsCheckedAgainstItsRegion(t *testing.T) {
	t.Parallel()
	caDir := filepath.Join(t.TempDir(), "authority")
	w := newPairDeployment(t, func(c *configs.Config) {
		files := issue(t, caDir, c.Node, c.Region, certs.MaxLifetime)
		c.TLS = configs.TLS{Cert: files.Cert, Key: files.Key, CA: files.CA, Verify: true}
	})
	west := w.nodes["eu-west-1"]
	for _, c := range []struct {
		certified, to geo.Region
		log           string
		denied        bool
	}{
		{"us-east", "us-east-2", "ORDERS@us-east", false},
		{"eu-west", "us-east-2", "ORDERS@us-east", true},
		{"us-east", "us-east-9", "ORDERS@us-east", true},
		{"us-east", "us-east-2", "ORDERS@eu-west", true},
	} {
		dialer := &natslink.Dialer{
			Name: "sink", User: access.Link, Password: west.LinkPassword,
			TLS:       identityOf(t, issue(t, caDir, "sink", c.certified, certs.MaxLifetime)).Client(),
			Addresses: func(geo.Region) []string { return []string{west.NATS()} },
		}
		hello := mirror.Encode(nil, &mirror.Hello{Session: 1, MinVersion: mirror.Version, MaxVersion: mirror.Version, SkipsExpired: true, Log: c.log, To: c.to, Credit: 1 << 20, Heartbeat: time.Second})
		conn := must.Get(dialer.Dial(t.Context(), "eu-west", hello))(t)
		answer := must.Get(conn.Receive(t.Context()))(t)
		conn.Close()
		reply := must.Get(mirror.Decode(answer))(t)
		refusal, refused := reply.(*mirror.Refusal)
		if denied := refused && refusal.Denied; denied != c.denied {
			t.Errorf("%+v: got %+v", c, reply)
		}
	}
}
