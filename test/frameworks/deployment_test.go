package frameworks

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/parallel"
)

// orders is the name of the log, and its only topic: Watermill's package jetstream uses one name for both.
const orders = "orders"

func TestMain(m *testing.M) { parallel.Run(m, parallel.All) }

// A deployment runs the files of `geomq init`: the regions east and west, a witness, a gateway for each region, and mTLS.
type deployment struct {
	t         *testing.T
	dir       string
	hosts     map[string]string           // by the name of a node or gateway
	east      []string                    // the names of that region's nodes
	processes map[string]*testkit.Process // by the name of a node or gateway
}

// deploy starts a deployment with this many brokers in east, and waits until it is healthy. Unless it is nil, edit
// changes the configuration of each broker. initFlags are additional flags of `geomq init`.
func deploy(t *testing.T, eastBrokers int, edit func(host, config string) string, initFlags ...string) *deployment {
	testkit.NeedLoopbackRange(t)
	d := &deployment{t: t, dir: t.TempDir(), hosts: map[string]string{}, processes: map[string]*testkit.Process{}}
	// Every server uses the default ports, so concurrent runs need different addresses.
	subnet := fmt.Sprintf("127.%d.%d", 1+rand.N(250), rand.N(250))
	addHost := func(name string) string {
		d.hosts[name] = fmt.Sprintf("%s.%d", subnet, 1+len(d.hosts))
		return d.hosts[name]
	}
	var eastHosts []string
	for i := range eastBrokers {
		name := fmt.Sprint("east-", i+1)
		d.east = append(d.east, name)
		eastHosts = append(eastHosts, addHost(name))
	}
	args := []string{"init", "--dir", d.path(), "--log", orders + "=" + orders,
		"--region", "east=" + strings.Join(eastHosts, ","), "--region", "west=" + addHost("west-1"), "--witness", "office=" + addHost("office-1"),
		"--gateway", "east=" + addHost("gateway-east"), "--gateway", "west=" + addHost("gateway-west")}
	output, code := testkit.Run(t, append(args, initFlags...)...)
	if code != 0 {
		t.Fatalf("geomq init exited with code %d:\n%s", code, output)
	}

	t.Cleanup(d.dumpLogs)
	for _, name := range append([]string{"west-1"}, d.east...) {
		if edit != nil {
			d.editFile(d.path(name, "geomq.yaml"), func(config string) string { return edit(d.hosts[name], config) })
		}
		d.startNode(name)
	}
	d.startNode("office-1")
	d.awaitHealthy()
	for _, region := range []string{"east", "west"} {
		d.startGateway(region)
	}
	return d
}

func (d *deployment) path(names ...string) string {
	return filepath.Join(d.dir, "deployment", filepath.Join(names...))
}

func (d *deployment) editFile(path string, edit func(string) string) {
	text, err := os.ReadFile(path)
	must.NoError(d.t, err)
	edited := edit(string(text))
	if edited == string(text) {
		d.t.Fatalf("the edit has not changed %s:\n%s", path, text)
	}
	must.NoError(d.t, os.WriteFile(path, []byte(edited), 0o600))
}

func (d *deployment) startNode(name string) {
	d.processes[name] = testkit.Start(d.t, "server", "-c", d.path(name, "geomq.yaml"), "--data", filepath.Join(d.dir, "data", name))
}

// startGateway starts a region's gateway, and waits until it takes clients to that region.
func (d *deployment) startGateway(region string) {
	name := "gateway-" + region
	config := d.path("gateway."+d.hosts[name], "gateway.yaml")
	d.editFile(config, func(text string) string { return text + "admin: " + d.hosts[name] + ":8310\n" })
	d.processes[name] = testkit.Start(d.t, "gateway", "-c", config)
	testkit.Await(d.t, time.Minute, func(context.Context) error {
		conn, err := nats.Connect(d.gateway(region), d.credentials()...)
		if err != nil {
			return err
		}
		defer conn.Close()
		return checkRegion(conn, region)
	})
}

// checkRegion returns an error unless conn is connected to a broker of the region.
func checkRegion(conn *nats.Conn, region string) error {
	if broker := conn.ConnectedServerName(); !strings.HasPrefix(broker, region) {
		return fmt.Errorf("the client is connected to %q, not to a broker of %s", broker, region)
	}
	return nil
}

// gateway returns the URL of a region's gateway.
func (d *deployment) gateway(region string) string {
	return "tls://" + d.hosts["gateway-"+region] + ":4222"
}

func (d *deployment) credentials() []nats.Option {
	return []nats.Option{
		nats.ClientCert(d.path("client", "client.crt"), d.path("client", "client.key")),
		nats.RootCAs(d.path("client", "ca.crt")),
	}
}

// connect connects to a region's gateway until the test ends.
func (d *deployment) connect(t *testing.T, region string) *nats.Conn {
	conn, err := nats.Connect(d.gateway(region), d.credentials()...)
	must.NoError(t, err)
	t.Cleanup(conn.Close)
	return conn
}

// command returns a geomq command that runs as the operator.
func (d *deployment) command(ctx context.Context, args ...string) *exec.Cmd {
	shell := []string{"-c", `. "$0"; exec "$@"`, d.path("env"), testkit.Binary(d.t)}
	return exec.CommandContext(ctx, "sh", append(shell, args...)...)
}

// status runs `geomq status`.
func (d *deployment) status(ctx context.Context) (status api.Status, err error) {
	time.Sleep(500 * time.Millisecond) // callers poll, and each call starts a process
	cmd := d.command(ctx, "status", "--json")
	output, exitErr := cmd.Output() // the exit code is not 0 while there are problems
	if err := json.Unmarshal(output, &status); err != nil {
		return status, fmt.Errorf("geomq status: %w", errors.Join(exitErr, err))
	}
	return status, nil
}

// awaitHealthy waits until both regions have joined, and the status has no problem.
func (d *deployment) awaitHealthy() {
	testkit.Await(d.t, 2*time.Minute, func(ctx context.Context) error {
		status, err := d.status(ctx)
		if err != nil {
			return err
		}
		for _, r := range status.Regions {
			if r.Configured && (r.Standing.State != states.Up || r.Standing.Since.IsZero()) {
				return fmt.Errorf("%s has not joined, or is not up: %s", r.Name, r.Standing)
			}
		}
		if len(status.Problems) > 0 {
			return fmt.Errorf("the status has problems: %v", status.Problems)
		}
		return nil
	})
}

// awaitFailover waits until west serves east. The gateway moves its clients before that decision.
func (d *deployment) awaitFailover() {
	testkit.Await(d.t, resumeTimeout, func(ctx context.Context) error {
		status, err := d.status(ctx)
		if err != nil {
			return err
		}
		for _, region := range status.Regions {
			if region.Name == "east" && region.Standing.State.Away() {
				return nil
			}
		}
		return errors.New("east has not failed over")
	})
}

func (d *deployment) dumpLogs() {
	if !d.t.Failed() {
		return
	}
	for name, p := range d.processes {
		d.t.Logf("output of %s:\n%s", name, p.ShortOutput())
	}
}
