//go:build slow && planned

package chaos

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"slices"
	"syscall"
	"time"

	"geomq/configs"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// plannedOperation is a procedure of docs/operating.md or docs/security.md.
type plannedOperation struct {
	name, title string
	from        string           // the commit of the release that runs at first, or empty for this version
	prepare     func(*generated) // optional; what applications see of it is not measured
	perform     func(*generated)
}

var plannedOperations = []plannedOperation{
	{name: "none", title: "None, for comparison", perform: func(*generated) {}},
	{name: "drain", title: "Drain a region", perform: (*generated).drainEast},
	{name: "failback", title: "Fail back", prepare: (*generated).drainEast, perform: func(g *generated) { g.failBack("east") }},
	{name: "drill", title: "Drill", perform: (*generated).drillEast},
	{name: "rolling", title: "Restart three brokers in turn", perform: (*generated).restartEast},
	{name: "single", title: "Drain, restart and fail back a region of one broker", perform: (*generated).restartWest},
	{name: "reload", title: "Reload with a new log", perform: (*generated).reloadWithNewLog},
	{name: "renew", title: "Renew all certificates", perform: (*generated).renewCertificates},
	{name: "ca", title: "Replace the CA", perform: (*generated).replaceCA},
	{name: "add", title: "Add a region", perform: (*generated).addNorth},
	{name: "remove", title: "Remove a region", prepare: (*generated).addNorth, perform: (*generated).removeNorth},
	{name: "all", title: "All of these in turn", perform: (*generated).performAll},
	{name: "upgrade", title: "Upgrade from the previous release", from: testkit.PreviousRelease,
		prepare: (*generated).upgradeGatewaysAndWitness, perform: (*generated).upgradeRegions},
}

const (
	// stepTimeout limits each step of an operation.
	stepTimeout = 2 * time.Minute
	// settleTime separates operations, because the limits apply to each. When a deployment is healthy again, its gateways may
	// still have to move their clients, and the pause begins only then.
	settleTime = 2 * maxPause
)

func (g *generated) logStep(format string, args ...any) {
	g.t.Helper()
	g.t.Logf("%s %s", time.Now().Format(millisecondClock), fmt.Sprintf(format, args...))
}

// performAll performs the operations on one deployment.
func (g *generated) performAll() {
	drainAndFailBack := func() {
		g.drainEast()
		g.failBack("east")
		time.Sleep(configs.GatewayDefaults().HomeAfter) // until the gateway has moved its clients back
	}
	for _, operation := range []func(){
		g.reloadWithNewLog, g.renewCertificates, g.replaceCA, drainAndFailBack, g.drillEast, g.restartEast, g.restartWest, g.addNorth,
	} {
		operation()
		g.awaitHealthy()
		time.Sleep(settleTime)
	}
	g.removeNorth()
}

func (g *generated) drainEast() { g.drainRegion("east") }

func (g *generated) drainRegion(region string) {
	g.mustRun("region", "drain", region, "--yes")
	g.logStep("%s is drained", region)
}

// failBack repeats the command, which is refused until the region has caught up.
func (g *generated) failBack(region string) {
	g.await(func() error { return g.try("failback", region, "--yes") })
	g.logStep("%s has failed back", region)
}

func (g *generated) drillEast() {
	// Gateways take a few seconds to move their clients.
	if err := g.try("drill", "east", "--subject", drillSubject, "--hold", "10s", "--yes"); err != nil {
		g.t.Error(err)
	}
}

func (g *generated) restartEast() {
	for _, s := range g.nodes("east") {
		g.terminate(s)
		g.start(s)
		g.awaitReady(s)
	}
}

func (g *generated) restartWest() {
	g.drainRegion("west")
	s := g.nodes("west")[0]
	g.terminate(s)
	g.start(s)
	g.failBack("west")
}

// upgradeGatewaysAndWitness restarts them with this version. Each region has one gateway, so its clients are disconnected meanwhile.
func (g *generated) upgradeGatewaysAndWitness() {
	g.binary = testkit.Binary(g.t)
	for _, region := range []string{"east", "west"} {
		g.terminate(g.gateway(region))
		g.start(g.gateway(region))
	}
	witness := g.nodes("office")[0]
	g.terminate(witness)
	g.start(witness)
	g.awaitReady(witness)
}

// upgradeRegions restarts the regions with this version, one at a time. It stops a whole cluster before it starts a broker,
// because a cluster cannot mix this version with the previous one.
func (g *generated) upgradeRegions() {
	for _, region := range []string{"east", "west"} {
		g.drainRegion(region)
		for _, s := range g.nodes(region) {
			g.terminate(s)
		}
		for _, s := range g.nodes(region) {
			g.start(s)
		}
		g.awaitFailback(region)
		time.Sleep(settleTime)
	}
}

// awaitFailback waits until a region has failed back by itself.
func (g *generated) awaitFailback(region string) {
	for deadline := time.Now().Add(stepTimeout); ; time.Sleep(time.Second) { // each check starts a process
		out, _ := g.run("status", "--json") // its exit code also reports the drained region
		var status api.Status
		err := json.Unmarshal([]byte(out), &status)
		isUp := func(r api.Region) bool { return string(r.Name) == region && r.Standing.State == states.Up }
		if err == nil && slices.ContainsFunc(status.Regions, isUp) {
			g.logStep("%s has failed back", region)
			return
		}
		if time.Now().After(deadline) {
			g.t.Fatalf("%s has not failed back:\n%s", region, out)
		}
	}
}

func (g *generated) terminate(s *daemon) {
	g.logStep("SIGTERM to %s", s.name)
	must.NoError(g.t, s.process.Cmd.Process.Signal(syscall.SIGTERM))
	s.process.Wait(g.t, stepTimeout)
	g.logStep("%s has exited with code %d", s.name, s.process.ExitCode())
}

func (g *generated) awaitReady(s *daemon) {
	testkit.Await(g.t, stepTimeout, func(context.Context) error {
		_, err := g.probe(s)
		return err
	})
	g.logStep("%s is ready", s.name)
}

// probe returns a node's certificate if it is ready.
func (g *generated) probe(s *daemon) (*x509.Certificate, error) {
	authorities, err := os.ReadFile(g.path("client", "ca.crt"))
	if err != nil {
		return nil, err
	}
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(authorities)
	client := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}}
	response, err := client.Get("https://" + s.host + ":8300/readyz")
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("/readyz of %s: %s", s.name, response.Status)
	}
	return response.TLS.PeerCertificates[0], nil
}

func (g *generated) reloadWithNewLog() {
	g.reloadWithExtraLogs()
	for _, region := range []string{"east", "west"} {
		g.await(func() error { return g.try("pub", "clicks.first", "x", "--region", region) })
	}
}

func (g *generated) renewCertificates() {
	g.mustRun("cert", "--renew", "deployment")
	g.awaitCertificates()
}

// replaceCA repeats each step, which is refused until the nodes and gateways have loaded the previous one.
func (g *generated) replaceCA() {
	for _, step := range []string{"trust", "issue", "finish"} {
		g.await(func() error { return g.try("cert", "--replace-ca", step, "deployment") })
		g.logStep("the step %s is done", step)
	}
	g.awaitCertificates()
}

// awaitCertificates waits until each node presents the certificate in its file.
func (g *generated) awaitCertificates() {
	for _, s := range g.servers {
		if s.gateway {
			continue
		}
		installed, err := tls.LoadX509KeyPair(g.path(s.name, "node.crt"), g.path(s.name, "node.key"))
		must.NoError(g.t, err)
		testkit.Await(g.t, stepTimeout, func(context.Context) error {
			presented, err := g.probe(s)
			if err == nil && !presented.Equal(installed.Leaf) {
				return fmt.Errorf("%s presents its previous certificate", s.name)
			}
			return err
		})
	}
}

func (g *generated) addNorth() {
	g.start(g.generateNorth())
	g.await(func() error { return g.try("region", "add", "north", "--yes") }) // until its node is ready
	g.logStep("north is added")
}

func (g *generated) removeNorth() {
	g.mustRun("region", "remove", "north", "--yes")
	g.terminate(g.nodes("north")[0])
}
