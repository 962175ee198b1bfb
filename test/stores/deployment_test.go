//go:build slow && stores

package stores

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/tool/lab"
)

const (
	east = "us-east"
	west = "eu-west"
)

var regions = []string{east, west}

var waitLimit = flag.Duration("wait", 5*time.Minute, "how long to wait for a condition; only a failing test waits that long")

// The number of nodes in us-east.
const (
	single  = 1
	pair    = 2
	cluster = 3
)

// A deployment runs the nodes of a fixture on free ports.
type deployment struct {
	t      *testing.T
	binary string
	nodes  []*node
	// restored reports whether the data directories come from backups.
	restored bool
	// variables has the values for the fixture's configurations. Any other variable is an address, such as
	// us-east-1.admin, which is reserved on first use.
	variables map[string]string
	clients   map[string]jetstream.JetStream // by user and region
}

type node struct {
	name, region string
	config       string // file
	nats, admin  string // URLs
	process      *testkit.Process
}

// newDeployment writes the configurations of a fixture's nodes, and does not start them. The users file is in the
// directory files, and the data directories are in data. A log that recovers waits for the other region for openWait.
func newDeployment(t *testing.T, binary, fixture, files, data string, openWait time.Duration) *deployment {
	t.Helper()
	d := &deployment{
		t:         t,
		binary:    binary,
		variables: map[string]string{"files": files, "data": data, "open_wait": openWait.String()},
		clients:   map[string]jetstream.JetStream{},
	}
	configs := t.TempDir()
	for _, template := range must.Get(filepath.Glob(filepath.Join(fixture, "*.yaml")))(t) {
		name := strings.TrimSuffix(filepath.Base(template), ".yaml")
		n := &node{name: name, region: name[:strings.LastIndex(name, "-")], config: filepath.Join(configs, name+".yaml")}
		text := os.Expand(string(must.Get(os.ReadFile(template))(t)), d.variable)
		must.NoError(t, os.WriteFile(n.config, []byte(text), 0o600))
		n.admin = "http://" + d.variable(name+".admin")
		n.nats = "nats://" + d.variable(name+".nats")
		if gateway, ok := d.variables[name+".gateway"]; ok {
			n.nats = "nats://" + gateway
		}
		d.nodes = append(d.nodes, n)
	}
	t.Cleanup(d.logOutput)
	return d
}

func (d *deployment) variable(name string) string {
	if _, ok := d.variables[name]; !ok {
		d.variables[name] = testkit.FreePort(d.t)
	}
	return d.variables[name]
}

func (d *deployment) nodesOf(region string) []*node {
	var nodes []*node
	for _, n := range d.nodes {
		if n.region == region {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// start starts the nodes of some regions, and waits until each region has a ready node.
func (d *deployment) start(regions ...string) {
	d.t.Helper()
	for _, region := range regions {
		for _, n := range d.nodesOf(region) {
			n.process = testkit.StartCommand(d.t, exec.Command(d.binary, "server", "-c", n.config))
		}
	}
	for _, region := range regions {
		d.await("start "+region, func(ctx context.Context) error {
			_, err := d.admin(ctx, region)
			return err
		})
	}
}

// end ends the nodes of a region at the same time, with Kill or Interrupt.
func (d *deployment) end(region string, how func(*lab.Process)) {
	var ending sync.WaitGroup
	for _, n := range d.nodesOf(region) {
		process := n.process.Process
		n.process = nil
		ending.Go(func() { how(process) })
	}
	ending.Wait()
}

// admin returns the admin URL of a ready node, which in a pair is the master.
func (d *deployment) admin(ctx context.Context, region string) (url string, err error) {
	for _, n := range d.nodesOf(region) {
		if _, err = lab.Get(ctx, http.DefaultClient, n.admin+"/readyz"); err == nil {
			return n.admin, nil
		}
	}
	return "", err
}

// await retries a condition until it holds. It stops the test if a node exits, or after waitLimit.
func (d *deployment) await(what string, condition func(context.Context) error) {
	d.t.Helper()
	began := time.Now()
	// A request is lost if its leader changes, so the first attempt is short. A slow machine needs the longer ones.
	attemptLimit := 5 * time.Second
	err := lab.Until(d.t.Context(), *waitLimit, func(ctx context.Context) error {
		for _, n := range d.nodes {
			if n.process != nil && n.process.Ended() {
				d.t.Fatalf("%s: %s exited with code %d", what, n.name, n.process.ExitCode())
			}
		}
		ctx, cancel := context.WithTimeout(ctx, attemptLimit)
		defer cancel()
		err := condition(ctx)
		if err != nil && ctx.Err() != nil {
			d.t.Logf("%s: an attempt timed out after %s: %v", what, attemptLimit, err)
			attemptLimit *= 2
		}
		return err
	})
	if err != nil {
		d.t.Fatalf("%s: %v", what, err)
	}
	if took := time.Since(began); took > 2*time.Second {
		d.t.Logf("%s took %s", what, took.Round(time.Second))
	}
}

// run runs a command that needs no node, and stops the test if it fails.
func (d *deployment) run(args ...string) {
	d.t.Helper()
	if out, err := exec.CommandContext(d.t.Context(), d.binary, args...).CombinedOutput(); err != nil {
		d.t.Fatalf("geomq %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

// command runs a command against a region, and returns its standard output. env has additional variables.
func (d *deployment) command(ctx context.Context, region, command string, env ...string) ([]byte, error) {
	admin, err := d.admin(ctx, region)
	if err != nil {
		return nil, err
	}
	// A command has its own timeouts for requests, so it may outlast an attempt of await.
	ctx, cancel := context.WithTimeout(d.t.Context(), *waitLimit)
	defer cancel()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, d.binary, append(strings.Fields(command), "--admin", admin)...)
	cmd.Env = append(os.Environ(), env...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("geomq %s in %s: %w\n%s%s", command, region, err, out, &stderr)
	}
	return out, nil
}

// query runs a command against a region, and decodes its JSON output.
func (d *deployment) query(ctx context.Context, region, command string, result any) error {
	out, err := d.command(ctx, region, command+" --json")
	if err != nil {
		return err
	}
	return json.Unmarshal(out, result)
}

// operate repeats an operation until it succeeds.
func (d *deployment) operate(command string) {
	d.t.Helper()
	d.await(command, func(ctx context.Context) error {
		_, err := d.command(ctx, east, command+" --yes")
		return err
	})
}

// verify waits until geomq verify finds all copies of all logs equal.
func (d *deployment) verify(flags ...string) {
	d.t.Helper()
	d.await("verify", func(ctx context.Context) error {
		_, err := d.command(ctx, east, "verify "+strings.Join(flags, " "))
		return err
	})
}

// client returns a connection to a region. It does not log in if user is empty.
func (d *deployment) client(region, user string) jetstream.JetStream {
	d.t.Helper()
	key := user + "@" + region
	if js, ok := d.clients[key]; ok {
		return js
	}
	var urls []string
	for _, n := range d.nodesOf(region) {
		urls = append(urls, n.nats)
	}
	options := []nats.Option{
		nats.RetryOnFailedConnect(true), nats.MaxReconnects(-1), nats.ReconnectWait(100 * time.Millisecond),
		nats.IgnoreAuthErrorAbort(), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}),
	}
	if user != "" {
		options = append(options, nats.UserInfo(user, password))
	}
	nc := must.Get(testkit.Connect(strings.Join(urls, ","), options...))(d.t)
	d.t.Cleanup(nc.Close)
	d.clients[key] = must.Get(testkit.JetStream(nc))(d.t)
	return d.clients[key]
}

// publish repeats a publish until it is acknowledged. The message must have an ID, so that it is stored once.
func (d *deployment) publish(region, user string, m *nats.Msg) (ack *jetstream.PubAck) {
	d.t.Helper()
	d.await("publish to "+m.Subject+" in "+region, func(ctx context.Context) (err error) {
		ack, err = d.client(region, user).PublishMsg(ctx, m)
		return err
	})
	return ack
}

// logOutput prints the last output of the nodes of a failed test.
func (d *deployment) logOutput() {
	for _, n := range d.nodes {
		if d.t.Failed() && n.process != nil {
			output := n.process.Output()
			d.t.Logf("last output of %s:\n%s", n.name, output[max(0, len(output)-8000):])
		}
	}
}
