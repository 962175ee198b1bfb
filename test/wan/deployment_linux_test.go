//go:build slow

package wan

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"geomq/geo/certs"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/netlab"
	"geomq/internal/testkit/parallel"
)

func TestMain(m *testing.M) { parallel.Run(m, 2) }

// The regions, by their sites. Unless a test says otherwise, east is the origin and west the replica.
const (
	east = iota
	west
	south
)

var regionNames = []string{"east", "west", "south"}

// typical is the path of most tests.
var typical = netlab.Path{RoundTrip: 80 * time.Millisecond, Rate: 20 * netlab.Mbit}

func withLoss(p netlab.Path, loss float64) netlab.Path {
	p.Loss = loss
	return p
}

// withoutBBR is the option that makes links use cubic.
const withoutBBR = "link: {host_congestion: true}\n"

// gatewayPort is for a gateway on the first host of east.
const gatewayPort = 4221

// nobody is the user that runs the nodes.
const nobody = "65534"

// deployment has the logs LIVE, BULK and AUDIT, and PAY, which all other regions confirm.
type deployment struct {
	*netlab.Network
	t     *testing.T
	seed  uint64
	dir   string
	tls   *tls.Config
	nodes [][]*node // by region
}

type node struct {
	*netlab.Host
	name    string
	process *testkit.Process
	http    *http.Client
}

// deploy starts regions with the given numbers of brokers. options is added to each node's file.
func deploy(t *testing.T, path netlab.Path, options string, brokers ...int) *deployment {
	d := generate(t, options, brokers...)
	d.SetAll(path)
	d.startAll()
	return d
}

// generate creates the network and the files.
func generate(t *testing.T, options string, brokers ...int) *deployment {
	d := &deployment{t: t, seed: testkit.Seed(t), nodes: make([][]*node, len(brokers))}
	d.Network = netlab.New(t, d.seed, brokers...)
	var err error
	d.dir, err = os.MkdirTemp("/var/tmp", "geomq-wan") // other users cannot enter t.TempDir
	must.NoError(d.t, err)
	t.Cleanup(func() { os.RemoveAll(d.dir) })
	must.NoError(d.t, exec.Command("install", testkit.Binary(t), d.path("geomq")).Run())

	command := "./geomq init --dir files"
	for region, hosts := range d.Sites {
		var addresses []string
		for i, host := range hosts {
			addresses = append(addresses, host.Address.String())
			d.nodes[region] = append(d.nodes[region], &node{Host: host, name: fmt.Sprintf("%s-%d", regionNames[region], i+1)})
		}
		command += fmt.Sprintf(" --region %s=%s", regionNames[region], strings.Join(addresses, ","))
	}
	command += fmt.Sprintf(" --gateway east=%s:%d", d.Sites[east][0].Address, gatewayPort)
	d.Sites[east][0].Shell(t, fmt.Sprintf("cd %s; %s; chown -R %s .", d.dir, command, nobody))

	client := d.path("files", "client")
	identity, err := certs.Load(certs.Files{Cert: client + "/client.crt", Key: client + "/client.key", CA: client + "/ca.crt"})
	must.NoError(d.t, err)
	d.tls = identity.Client()
	logs := fmt.Sprintf(`logs:
  - {name: LIVE, topics: [LIVE.>]}
  - {name: BULK, topics: [BULK.>]}
  - {name: AUDIT, topics: [AUDIT.>]}
  - {name: PAY, topics: [PAY.>], confirm: {regions: %d}}
`, len(brokers)-1)
	for _, n := range slices.Concat(d.nodes...) {
		d.edit(d.config(n), func(text string) string {
			before, _, _ := strings.Cut(text, "\nlogs:")
			return before + "\n" + options + logs
		})
		dial := func(_ context.Context, network, address string) (net.Conn, error) { return n.Dial(network, address) }
		n.http = &http.Client{Timeout: testkit.RequestTimeout, Transport: &http.Transport{DialContext: dial, TLSClientConfig: d.tls}}
		t.Cleanup(n.http.CloseIdleConnections)
	}
	return d
}

func (d *deployment) path(names ...string) string {
	return filepath.Join(d.dir, filepath.Join(names...))
}

func (d *deployment) config(n *node) string { return d.path("files", n.name, "geomq.yaml") }

func (d *deployment) edit(file string, change func(string) string) {
	text, err := os.ReadFile(file)
	must.NoError(d.t, err)
	must.NoError(d.t, os.WriteFile(file, []byte(change(string(text))), 0))
}

func (d *deployment) startAll() {
	for _, n := range slices.Concat(d.nodes...) {
		d.start(n)
	}
	d.awaitHealthy(time.Minute)
}

func (d *deployment) start(n *node) {
	n.process = d.startServer(n, "server", "-c", d.config(n), "--data", d.path(n.name))
}

// startServer runs geomq without privileges on a node's host.
func (d *deployment) startServer(n *node, args ...string) *testkit.Process {
	unprivileged := []string{"setpriv", "--reuid", nobody, "--regid", nobody, "--clear-groups", "--pdeathsig", "keep", d.path("geomq")}
	process := testkit.StartCommand(d.t, n.Command(append(unprivileged, args...)...))
	d.t.Cleanup(func() {
		if output := process.Output(); d.t.Failed() {
			d.t.Logf("the output of %s ends with:\n%s", n.name, output[max(0, len(output)-8<<10):])
		}
	})
	return process
}

// enableBBR removes withoutBBR from the files of a region, and reloads its nodes.
func (d *deployment) enableBBR(region int) {
	for _, n := range d.nodes[region] {
		d.edit(d.config(n), func(text string) string { return strings.Replace(text, withoutBBR, "", 1) })
		must.NoError(d.t, n.process.Cmd.Process.Signal(syscall.SIGHUP))
	}
}

// run runs an operator's command on the first host of a region, against that host's node.
func (d *deployment) run(region int, command string) (output string, err error) {
	n := d.nodes[region][0]
	script := fmt.Sprintf(". files/env; GEOMQ_ADMIN=https://%s:8300; PATH=$PWD:$PATH; exec timeout 120 %s", n.Address, command)
	cmd := n.Command("sh", "-c", script)
	cmd.Dir = d.dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", command, err, out)
	}
	return string(out), err
}

func (d *deployment) mustRun(region int, command string) string {
	d.t.Helper()
	output, err := d.run(region, command)
	must.NoError(d.t, err)
	return output
}

// awaitOutput repeats a command until its output contains a text, whatever its exit code.
func (d *deployment) awaitOutput(region int, command, text string) {
	d.t.Helper()
	d.await(time.Minute, func() error {
		if output, _ := d.run(region, command); !strings.Contains(output, text) {
			return fmt.Errorf("%s does not say %q:\n%s", command, text, output)
		}
		return nil
	})
}

// doctor returns the command that examines the first node of a region.
func (d *deployment) doctor(region int) string {
	n := d.nodes[region][0]
	return fmt.Sprintf("geomq doctor -c %s --data %s", d.config(n), d.path(n.name))
}

// await is testkit.Await at a pace that leaves the CPU to the network.
func (d *deployment) await(bound time.Duration, condition func() error) {
	d.t.Helper()
	testkit.Await(d.t, bound, func(context.Context) error {
		err := condition()
		if err != nil {
			time.Sleep(300 * time.Millisecond)
		}
		return err
	})
}

// get returns a response of a node's admin API.
func (n *node) get(path string) ([]byte, error) {
	response, err := n.http.Get(fmt.Sprintf("https://%s:8300%s", n.Address, path))
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	return io.ReadAll(response.Body)
}

func (n *node) status(scope api.Scope) (status api.Status, err error) {
	body, err := n.get("/api/v1/status?scope=" + string(scope))
	if err == nil {
		err = json.Unmarshal(body, &status)
	}
	return status, err
}

// awaitMetric waits until the metrics of west contain a text.
func (d *deployment) awaitMetric(text string) {
	d.t.Helper()
	d.await(30*time.Second, func() error {
		if metrics, err := d.nodes[west][0].get("/metrics"); !strings.Contains(string(metrics), text) {
			return fmt.Errorf("west has no metric %s: %v", text, err)
		}
		return nil
	})
}

// link returns the link of a log from east into west, which must have one broker.
func (d *deployment) link(log string) api.Link {
	d.t.Helper()
	status, err := d.nodes[west][0].status(api.ScopeLocal)
	must.NoError(d.t, err)
	i := slices.IndexFunc(status.Links, func(l api.Link) bool { return l.Stream == log+"@east" })
	if i < 0 {
		d.t.Fatalf("west has no link of %s", log)
	}
	return status.Links[i]
}

// awaitHealthy waits until all regions are up, every link pulls from its origin, and the status has no problem.
func (d *deployment) awaitHealthy(bound time.Duration) {
	d.t.Helper()
	d.await(bound, func() error {
		status, err := d.nodes[west][0].status(api.ScopeAll)
		if err != nil {
			return err
		}
		for _, l := range status.Links {
			if l.State != api.LinkStreaming || l.From != l.Origin {
				return fmt.Errorf("%s into %s is %s from %s: %s%s", l.Stream, l.To, l.State, l.From, l.Reason, l.NotOrigin)
			}
		}
		for _, r := range status.Regions {
			if r.Standing.State != states.Up || r.Standing.Since.IsZero() {
				return fmt.Errorf("%s has not joined, or is not up: %s", r.Name, r.Standing)
			}
		}
		if len(status.Problems) > 0 {
			return fmt.Errorf("the status has problems: %q", status.Problems)
		}
		_, err = d.run(west, "geomq status")
		return err
	})
}
