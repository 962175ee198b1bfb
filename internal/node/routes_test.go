package node_test

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"geomq/broker/access"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/certs"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/tool/lab"
)

// openRoute logs in at a route port with the password that derives from secret, and returns nil if the broker accepts that.
func openRoute(ctx context.Context, address string, secure *tls.Config, secret []byte) error {
	conn, err := (&tls.Dialer{Config: secure}).DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(startTimeout))
	const login = "CONNECT {\"user\":%q,\"pass\":%q,\"name\":\"us-east-4\",\"cluster\":\"us-east\"}\r\nPING\r\n"
	if _, err := fmt.Fprintf(conn, login, access.Route, access.Password(secret, access.Route)); err != nil {
		return err
	}
	lines := bufio.NewScanner(conn)
	for lines.Scan() {
		if strings.HasPrefix(lines.Text(), "PONG") {
			return nil
		}
	}
	return cmp.Or(lines.Err(), io.EOF)
}

// The certificates are like those of geomq init. Every caller knows the routes' password, which derives from the first key.
func TestRoutesNeedABrokersCertificateAndACurrentKey(t *testing.T) {
	t.Parallel()
	ca := t.TempDir()
	old, next := newKey(), newKey()
	brokers := []geo.Region{"us-east-1", "us-east-2", "us-east-3"}
	cfgs := testkit.Configs(t, lab.Topology{Regions: []geo.Region{"us-east"}, BrokersIn: map[geo.Region]int{"us-east": 3}})
	w := deploy(t, brokers, cfgs, func(c *configs.Config) {
		files := issue(t, ca, c.Node, c.Region, certs.MaxLifetime)
		c.TLS = configs.TLS{Cert: files.Cert, Key: files.Key, CA: files.CA, Verify: true}
		c.Gossip.Key = old
	})
	oldSecret, nextSecret := must.Get(old.Derived())(t), must.Get(next.Derived())(t)
	open := func(ctx context.Context, files certs.Files, key []byte) error {
		keys := func() [][]byte { return [][]byte{key, oldSecret, nextSecret} } // so that only the broker refuses
		return openRoute(ctx, cfgs[0].Listen.Cluster, identityOf(t, files).Routes("us-east", keys), oldSecret)
	}
	node := issue(t, ca, "us-east-4", "us-east", certs.MaxLifetime)
	if err := open(t.Context(), node, oldSecret); err != nil {
		t.Fatalf("a broker was refused before the rotation: %v", err)
	}

	for _, keys := range [][]configs.GossipKey{{old, next}, {next, old}, {next}} {
		w.reload(func(c *configs.Config) { c.Gossip.Key, c.Gossip.OtherKeys = keys[0], keys[1:] }, brokers...)
	}
	testkit.Await(t, startTimeout, func(ctx context.Context) error { return open(ctx, node, nextSecret) })

	for _, c := range []struct {
		name   string
		files  certs.Files
		key    []byte
		reason string
	}{
		{"the old key", node, oldSecret, "CN=us-east-4 is not endorsed with a current gossip key"},
		{"a client", must.Get(certs.Create(ca, "billing", nil))(t), nextSecret, "CN=billing names no host"},
		{"a gateway", issue(t, ca, "gateway", "", certs.MaxLifetime), nextSecret, "CN=gateway names no region"},
		{"another region", issue(t, ca, "eu-west-1", "eu-west", certs.MaxLifetime), nextSecret, "is issued for a node of eu-west"},
	} {
		if open(t.Context(), c.files, c.key) == nil {
			t.Errorf("%s: the route was accepted", c.name)
			continue
		}
		w.awaitEvent(brokers[0], "us-east", c.reason)
	}

	// The other two brokers have not restarted since they had the old key.
	w.restart(func(*configs.Config) {}, brokers[2])
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		_, err := w.nodes[brokers[2]].Broker().Lookup(ctx, orders)
		return err
	})
}
