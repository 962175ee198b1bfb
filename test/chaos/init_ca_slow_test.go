//go:build slow

package chaos

import (
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"geomq/configs"
	"geomq/geo/certs"
	"geomq/internal/testkit/must"
)

// The operator replaces the CA in a copy of the generated directory, and then installs the files. Each step waits for
// the last node and gateway. Afterwards, processes that were started with the old CA must open new connections.
func TestSlowCAReplacement(t *testing.T) {
	g := startGenerated(t, generatedOptions{edit: withTwoQueues})
	must.NoError(g.t, os.CopyFS(filepath.Join(g.dir, "operator"), os.DirFS(g.path())))
	gateway := g.gateway("west")
	stragglers := []string{"east-2/", "gateway." + gateway.host + "/"}

	files := g.replaceCAInCopy("trust")
	for _, next := range []string{"issue", "finish"} {
		g.install(files, func(file string) bool {
			return !strings.HasPrefix(file, stragglers[0]) && !strings.HasPrefix(file, stragglers[1])
		})
		g.awaitRefusal(next, "by gateway "+gateway.address()+", node east/east-2;")
		g.install(files, func(string) bool { return true })
		files = g.replaceCAInCopy(next)
	}
	g.install(files, func(string) bool { return true })

	broker, west := g.nodes("east")[0], g.nodes("west")[0]
	broker.process.Interrupt()
	g.checkRouteDialTrusts(broker)
	g.start(broker)
	g.awaitHealthy()
	west.process.Interrupt()
	g.start(west)
	g.awaitHealthy()
	for _, region := range []string{"east", "west"} {
		g.await(func() error {
			return g.try("pub", "orders.created", "x", "--nats", "tls://"+g.gateway(region).address())
		})
	}
	g.await(func() error { return g.try("verify") })
	for _, s := range g.servers {
		if strings.Contains(s.process.Output(), "unknown authority") {
			t.Errorf("%s has rejected a certificate", s.name)
		}
	}
}

// replaceCAInCopy repeats a step until it is accepted, and returns the files that it lists.
func (g *generated) replaceCAInCopy(step string) (files []string) {
	g.await(func() error {
		out, code := g.run("cert", "--replace-ca", step, "operator")
		if code != 0 {
			return fmt.Errorf("%s exited with code %d:\n%s", step, code, out)
		}
		for line := range strings.Lines(out) {
			if file, ok := strings.CutPrefix(strings.TrimSpace(line), "operator/"); ok {
				files = append(files, file)
			}
		}
		return nil
	})
	return files
}

// install atomically copies the selected files from the operator's directory to the one that the servers use.
func (g *generated) install(files []string, selected func(file string) bool) {
	for _, file := range files {
		if !selected(file) {
			continue
		}
		text, err := os.ReadFile(filepath.Join(g.dir, "operator", file))
		must.NoError(g.t, err)
		must.NoError(g.t, os.WriteFile(g.path(file+".tmp"), text, 0o644))
		must.NoError(g.t, os.Rename(g.path(file+".tmp"), g.path(file)))
	}
}

// awaitRefusal repeats a step, which must be refused each time, until the reason has the given text.
func (g *generated) awaitRefusal(step, text string) {
	g.await(func() error {
		out, code := g.run("cert", "--replace-ca", step, "operator")
		if code != exitRefused {
			g.t.Fatalf("%s came too early, and exited with code %d:\n%s", step, code, out)
		}
		if !strings.Contains(strings.Join(strings.Fields(out), " "), text) {
			return fmt.Errorf("the refusal does not say %q:\n%s", text, out)
		}
		return nil
	})
}

// checkRouteDialTrusts listens in place of a stopped broker, and waits for a handshake from one of the others. A restart
// would not show that they trust the new CA, because the routes that the restarted broker dials are enough.
func (g *generated) checkRouteDialTrusts(stopped *daemon) {
	id, err := certs.Load(certs.In(g.path(stopped.name), "node"))
	must.NoError(g.t, err)
	cfg, err := configs.Load(g.path(stopped.name, "geomq.yaml"))
	must.NoError(g.t, err)
	key, err := cfg.Gossip.Key.Derived()
	must.NoError(g.t, err)
	secure := id.Routes("east", func() [][]byte { return [][]byte{key} })
	listener, err := net.Listen("tcp", stopped.host+":6222")
	must.NoError(g.t, err)
	defer listener.Close()
	deadline := time.Now().Add(time.Minute)
	must.NoError(g.t, listener.(*net.TCPListener).SetDeadline(deadline))
	conn, err := listener.Accept()
	must.NoError(g.t, err)
	defer conn.Close()
	must.NoError(g.t, conn.SetDeadline(deadline))
	if err := tls.Server(conn, secure).Handshake(); err != nil {
		g.t.Fatalf("a running broker cannot open a route to %s: %v", stopped.name, err)
	}
}
