//go:build slow

package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo/certs"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/parallel"
)

// The previous release generates and runs a deployment without a users file, in which every certificate is an
// administrator. The test follows the changelog's steps. The operator keeps access, and gateways of both versions keep
// failing over single logs, for which they need the nodes' reports.
func TestSlowUpgradeWithoutAUsersFile(t *testing.T) {
	testkit.NeedLoopbackRange(t)
	parallel.Deploy(t, 3)
	g := &generated{t: t, dir: t.TempDir(), subnet: fmt.Sprintf("127.%d.%d", 1+rand.N(250), rand.N(250))}
	g.binary = testkit.Released(t, testkit.PreviousRelease)
	generate := exec.Command(g.binary, "init", "--dir", g.path(), "--confirm", "1", "--node-gateways",
		"--region", "east="+g.host(11), "--region", "west="+g.host(21), "--gateway", "east="+g.host(41),
		"--log", "ORDERS=orders.>", "--log", "PAYMENTS=payments.>")
	if out, err := generate.CombinedOutput(); err != nil {
		t.Fatalf("geomq init: %v\n%s", err, out)
	}
	g.mustRun("cert", "billing", "--dir", "deployment/authority")
	billing := certs.In(g.path("authority"), "billing")
	for region, host := range map[string]int{"east": 11, "west": 21} {
		config := g.path(region+"-1", "geomq.yaml")
		g.editFile(config, func(text string) string { return text + "gateway: {home_after: 1s}\n" })
		args := []string{"server", "-c", config, "--data", filepath.Join(g.dir, region)}
		g.servers = append(g.servers, &daemon{name: region + "-1", region: region, host: g.host(host), args: args})
	}
	g.addGateway("east", 41)
	g.editFile(g.path("gateway."+g.host(41), "gateway.yaml"), func(text string) string { return text + "home_after: 1s\n" })
	for _, s := range g.servers {
		g.start(s)
	}
	t.Cleanup(g.dumpLogs)
	g.checkOperatorHasAccess()
	if out, err := g.purgeAs(billing, "west"); err != nil {
		t.Fatalf("the previous release refuses an application, so the test proves nothing: %v\n%s", err, out)
	}

	g.mustRun("user", "add", "operator", "--certificate", "CN=operator", "--admin", "admin", "--file", "users.yaml")
	for _, name := range []string{"gateway", "east-1", "west-1"} { // the nodes have gateways too
		g.mustRun("user", "add", name, "--certificate", "CN="+name, "--admin", "view", "--rights", "all", "--file", "users.yaml")
	}
	users := string(must.Get(os.ReadFile(filepath.Join(g.dir, "users.yaml")))(t))
	users = strings.Replace(users, "unlisted: refuse", "unlisted: allow", 1)

	g.binary = testkit.Binary(t)
	restart := func(s *daemon) {
		s.process.Interrupt()
		g.start(s)
	}
	for _, region := range []string{"west", "east"} {
		s := g.nodes(region)[0]
		must.NoError(t, os.WriteFile(g.path(s.name, "users.yaml"), []byte(users), 0o600))
		g.editFile(g.path(s.name, "geomq.yaml"), func(text string) string { return text + "users_file: users.yaml\n" })
		restart(s)
		g.checkOperatorHasAccess()
		if out, err := g.purgeAs(billing, region); err == nil || !strings.Contains(out, "CN=billing is not in the users file") {
			t.Errorf("a purge by an application at %s: %v\n%s", region, err, out)
		}
		g.checkSingleLogFailsOver()
	}
	restart(g.gateway("east"))
	g.removeUsers("east-1", "west-1") // the nodes' gateways now log in as nodes
	g.checkSingleLogFailsOver()
}

// removeUsers removes the users of nodes from both nodes' files, and waits until the nodes refuse their certificates.
func (g *generated) removeUsers(nodes ...string) {
	for _, region := range []string{"east", "west"} {
		for _, name := range nodes {
			g.mustRun("user", "rm", name, "--file", g.path(region+"-1", "users.yaml"))
		}
		for _, name := range nodes {
			testkit.Await(g.t, time.Minute, func(context.Context) error {
				if out, _ := g.purgeAs(certs.In(g.path(name), "node"), region); !strings.Contains(out, "not in the users file") {
					return fmt.Errorf("%s still lists %s: %s", region, name, out)
				}
				return nil
			})
		}
	}
}

func (g *generated) adminURL(region string) string {
	return "https://" + g.nodes(region)[0].host + ":8300"
}

// checkOperatorHasAccess plans a purge of each region's log at each node, which forwards it if necessary.
func (g *generated) checkOperatorHasAccess() {
	for _, at := range []string{"east", "west"} {
		for _, log := range []string{"ORDERS@east", "ORDERS@west"} {
			testkit.Await(g.t, time.Minute, func(context.Context) error {
				return g.try("log", "purge", log, "--keep", "0", "--dry-run", "--admin", g.adminURL(at))
			})
		}
	}
}

// purgeAs plans a purge with a certificate.
func (g *generated) purgeAs(files certs.Files, region string) (output string, err error) {
	cmd := exec.Command(testkit.Binary(g.t), "log", "purge", "ORDERS@"+region, "--keep", "0", "--dry-run", "--admin", g.adminURL(region))
	cmd.Env = append(os.Environ(), "GEOMQ_CERT="+files.Cert, "GEOMQ_KEY="+files.Key, "GEOMQ_CA="+files.CA)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// checkSingleLogFailsOver makes ORDERS refuse publishes in east. The standalone gateway and the node's own must move its
// producers to west, and leave those of PAYMENTS.
func (g *generated) checkSingleLogFailsOver() {
	var orders, payments []jetstream.JetStream
	for _, address := range []string{g.gateway("east").address(), g.nodes("east")[0].host + ":4223"} {
		orders = append(orders, g.dialAsBilling(address))
		payments = append(payments, g.dialAsBilling(address))
	}
	g.awaitStoredIn(orders, "orders.created", "ORDERS@east")
	g.awaitStoredIn(payments, "payments.settled", "PAYMENTS@east")
	g.mustRun("link", "pause", "east:west", "--log", "ORDERS", "--anyway", "--yes")
	g.awaitStoredIn(orders, "orders.created", "ORDERS@west")
	g.awaitStoredIn(payments, "payments.settled", "PAYMENTS@east")
	g.mustRun("link", "resume", "east:west", "--log", "ORDERS", "--yes")
	g.awaitStoredIn(orders, "orders.created", "ORDERS@east")
	for _, js := range append(orders, payments...) {
		js.Conn().Close()
	}
}

func (g *generated) dialAsBilling(address string) jetstream.JetStream {
	var nc *nats.Conn
	testkit.Await(g.t, time.Minute, func(context.Context) (err error) {
		nc, err = nats.Connect("tls://"+address, nats.MaxReconnects(-1), nats.RootCAs(g.path("authority", "ca.crt")),
			nats.ClientCert(g.path("authority", "billing.crt"), g.path("authority", "billing.key")))
		return err
	})
	g.t.Cleanup(nc.Close)
	return must.Get(jetstream.New(nc))(g.t)
}

// awaitStoredIn publishes with each producer until a message is stored in stream.
func (g *generated) awaitStoredIn(producers []jetstream.JetStream, subject, stream string) {
	g.t.Helper()
	for _, js := range producers {
		testkit.Await(g.t, time.Minute, func(context.Context) error {
			ack, err := js.Publish(g.t.Context(), subject, nil)
			if err == nil && ack.Stream != stream {
				err = fmt.Errorf("%s through %s is stored in %s, not in %s", subject, js.Conn().ConnectedAddr(), ack.Stream, stream)
			}
			return err
		})
	}
}
