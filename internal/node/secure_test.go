package node_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/certs"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/tool/lab"
)

// withViewer returns a change that gives nodes a users file in which the certificate CN=name has the role view.
func withViewer(t *testing.T, name string) func(*configs.Config) {
	file := filepath.Join(t.TempDir(), "users.yaml")
	text := fmt.Sprintf("unlisted: allow\nusers: [{name: viewer, certificate: CN=%s, admin: view}]\n", name)
	must.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	return func(c *configs.Config) { c.UsersFile, c.Gossip.Key = file, "MDEyMzQ1Njc4OWFiY2RlZg==" }
}

// With mTLS in two regions, a client with a certificate publishes through a gateway and reads in the other region. A
// client without one can only check readiness.
func TestMutualTLSRejectsClientsWithoutCertificate(t *testing.T) {
	t.Parallel()
	dataDir := t.TempDir()
	listApp := withViewer(t, "app")
	w := newDeployment(t, func(c *configs.Config) {
		listApp(c)
		files, err := certs.Create(dataDir, string(c.Region), []string{"127.0.0.1"})
		if err != nil {
			t.Fatal(err)
		}
		c.TLS = configs.TLS{Cert: files.Cert, Key: files.Key, CA: files.CA, Verify: true}
		c.Listen.Gateway = testkit.FreePort(t)
	}, "us-east", "eu-west")
	files, err := certs.Create(dataDir, "app", nil)
	if err != nil {
		t.Fatal(err)
	}
	known, err := certs.Load(files)
	if err != nil {
		t.Fatal(err)
	}
	unknown, err := certs.Load(certs.Files{CA: files.CA})
	if err != nil {
		t.Fatal(err)
	}
	east, west := w.cfgs["us-east"], w.nodes["eu-west"]
	secure := nats.Secure(known.Client())
	// A gateway that has just started uses the first backend that becomes ready, so either region may store the message.
	ack, err := dial(t, "nats://"+east.Listen.Gateway, secure).Publish(t.Context(), "orders.created", []byte("1"))
	if err != nil {
		t.Fatal(err)
	}
	for region, n := range w.nodes {
		reader := dial(t, n.NATS(), secure)
		testkit.Await(t, startTimeout, func(ctx context.Context) error {
			log, err := reader.Stream(ctx, ack.Stream)
			if err == nil && log.CachedInfo().State.LastSeq != 1 {
				err = fmt.Errorf("%s ends at %d in %s", ack.Stream, log.CachedInfo().State.LastSeq, region)
			}
			return err
		})
	}
	for _, address := range []string{east.Listen.NATS, east.Listen.Gateway} {
		nc, err := nats.Connect("nats://"+address, nats.Secure(unknown.Client()), nats.Timeout(5*time.Second))
		if err == nil {
			err = nc.FlushTimeout(5 * time.Second)
			nc.Close()
		}
		if err == nil {
			t.Errorf("%s accepts a client without a certificate", address)
		}
	}
	for _, c := range []struct {
		who  *certs.Identity
		want error
	}{{known, nil}, {unknown, api.ErrForbidden}} {
		adminClient, err := apiclient.NewSecureClient(west.Admin(), c.who.Client())
		if err != nil {
			t.Fatal(err)
		}
		defer adminClient.Close()
		if err := adminClient.Ready(t.Context()); err != nil {
			t.Error(err)
		}
		if st, err := adminClient.Status(t.Context(), api.ScopeAll); !errors.Is(err, c.want) || err == nil && len(st.Regions) != 2 {
			t.Errorf("the node reports %d regions, %v; expected %v", len(st.Regions), err, c.want)
		}
	}
}

// The second and the third broker learn of each other only from the first. Their certificates name a host, but no IP address.
func TestBrokersDiscoverEachOtherWithoutCertifiedAddresses(t *testing.T) {
	t.Parallel()
	ca := t.TempDir()
	names := []geo.Region{"us-east-1", "us-east-2", "us-east-3"}
	cfgs := testkit.Configs(t, lab.Topology{Regions: []geo.Region{"us-east"}, BrokersIn: map[geo.Region]int{"us-east": 3}})
	for i, host := range []string{"127.0.0.1", "localhost", "localhost"} {
		c := cfgs[i]
		files := must.Get(certs.Create(ca, c.Node, []string{host}))(t)
		c.TLS = configs.TLS{Cert: files.Cert, Key: files.Key, CA: files.CA}
		c.Advertise.NATS = strings.Replace(c.Listen.NATS, "127.0.0.1", host, 1)
		c.Advertise.Gossip = strings.Replace(c.Listen.Gossip, "127.0.0.1", host, 1)
		c.Broker.Routes = []string{cfgs[0].Listen.Cluster}
	}
	cfgs[0].Broker.Routes = []string{strings.Replace(cfgs[1].Listen.Cluster, "127.0.0.1", "localhost", 1)}
	w := deploy(t, names, cfgs)

	// A message crosses at most one route.
	second, third := w.nodes["us-east-2"].Broker().Conn(), w.nodes["us-east-3"].Broker().Conn()
	must.Get(third.Subscribe("ping", func(m *nats.Msg) { _ = m.Respond(nil) }))(t)
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		_, err := second.RequestWithContext(ctx, "ping", nil)
		return err
	})
}
