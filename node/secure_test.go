package node_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/admin"
	"geomq/configs"
	"geomq/geo/certs"
	"geomq/internal/testkit"
)

// With mTLS in two regions, a client with a certificate publishes through a gateway and reads in the other region. A
// client without one can only check readiness.
func TestMutualTLSRejectsClientsWithoutCertificate(t *testing.T) {
	t.Parallel()
	dataDir := t.TempDir()
	w := newDeployment(t, func(c *configs.Config) {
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
	}{{known, nil}, {unknown, admin.ErrForbidden}} {
		api, err := admin.NewSecureClient(west.Admin(), c.who.Client())
		if err != nil {
			t.Fatal(err)
		}
		defer api.Close()
		if err := api.Ready(t.Context()); err != nil {
			t.Error(err)
		}
		if st, err := api.Status(t.Context(), admin.ScopeAll); !errors.Is(err, c.want) || err == nil && len(st.Regions) != 2 {
			t.Errorf("the node reports %d regions, %v; expected %v", len(st.Regions), err, c.want)
		}
	}
}
