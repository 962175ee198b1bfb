//go:build slow

package chaos

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/parallel"
)

// team is a team of the generated deployment. Both teams give their consumers the same name.
type team struct{ name, log, subject string }

var teams = []team{{"shop", "ORDERS", "orders.created"}, {"pay", "PAYMENTS", "payments.settled"}}

const (
	teamConsumer  = "worker"
	rocketMQGroup = "app"
)

// generated is a deployment that runs the files of `geomq init`: east with three brokers, west with one, a witness, a
// standalone gateway for each region, TLS, two teams and RocketMQ listeners. Only the gateways' admin addresses and the
// data directories differ from those files.
type generated struct {
	t             *testing.T
	dir           string
	subnet        string // the first three bytes of its loopback addresses
	servers       []*daemon
	binary        string            // that start runs
	terminatesTLS bool              // at the gateways
	passwords     map[string]string // by user
}

// daemon is a node or a gateway of a generated deployment.
type daemon struct {
	name, region, host string
	args               []string
	gateway            bool
	volume             *volume // of a node with logs; nil without root
	process            *testkit.Process
	earlier            []*testkit.Process
}

// generatedOptions are optional changes to a generated deployment.
type generatedOptions struct {
	edit       func(config string) string // is applied to the text of each node's file
	groups     []string                   // further groups of the team shop
	binary     string                     // of the servers, instead of this version
	gatewayTLS string                     // the value of --gateway-tls
	south      bool                       // a third region replaces the witness
}

// withTwoQueues is an edit that makes the RocketMQ log cheaper to run.
func withTwoQueues(config string) string { return strings.Replace(config, "queues: 8", "queues: 2", 1) }

// startGenerated generates the deployment, starts all servers, and waits until `geomq status` is satisfied.
func startGenerated(t *testing.T, options generatedOptions) *generated {
	testkit.NeedLoopbackRange(t)
	parallel.Deploy(t, 5)
	// Every server uses the default ports, so concurrent runs need different addresses even with the same seed.
	g := &generated{t: t, dir: t.TempDir(), subnet: fmt.Sprintf("127.%d.%d", 1+rand.N(250), rand.N(250)), passwords: map[string]string{}}
	g.binary = cmp.Or(options.binary, testkit.Binary(t))
	g.terminatesTLS = options.gatewayTLS == "terminate"
	g.writeUsers(options.groups)
	third, thirdFlag := "office", "--witness"
	if options.south {
		third, thirdFlag = "south", "--region"
	}
	g.mustRun("init", "--dir", "deployment", "--users", "users.yaml", "--rocketmq", "--gateway-tls", options.gatewayTLS,
		"--region", "east="+g.host(11)+","+g.host(12)+","+g.host(13), "--region", "west="+g.host(21), thirdFlag, third+"="+g.host(31),
		"--gateway", "east="+g.host(41), "--gateway", "west="+g.host(42), "--log", "ORDERS=orders.>", "--log", "PAYMENTS=payments.>")
	for _, team := range teams {
		g.mustRun("cert", team.name, "--dir", "deployment/authority")
	}

	g.addNode("east-1", "east", 11, options.edit)
	g.addNode("east-2", "east", 12, options.edit)
	g.addNode("east-3", "east", 13, options.edit)
	g.addNode("west-1", "west", 21, options.edit)
	g.addNode(third+"-1", third, 31, options.edit)
	g.addGateway("east", 41)
	g.addGateway("west", 42)
	for _, s := range g.servers {
		g.start(s)
	}
	t.Cleanup(g.dumpLogs)
	g.awaitHealthy()
	return g
}

func (g *generated) host(n int) string { return fmt.Sprintf("%s.%d", g.subnet, n) }

func (g *generated) path(names ...string) string {
	return filepath.Join(g.dir, "deployment", filepath.Join(names...))
}

func (g *generated) writeUsers(moreGroups []string) {
	groups := append([]string{teamConsumer, rocketMQGroup + "--push", rocketMQGroup + "--orderly"}, moreGroups...)
	g.mustRun("user", "team", "add", "shop", "--file", "users.yaml", "--create-groups",
		"--publish", "orders.>,rmq.>", "--read", "ORDERS,RMQ", "--group", strings.Join(groups, ","))
	g.mustRun("user", "team", "add", "pay", "--file", "users.yaml", "--create-groups",
		"--publish", "payments.>", "--read", "PAYMENTS", "--group", teamConsumer)
	g.mustRun("user", "add", "geomq-app", "--team", "shop", "--file", "users.yaml")
	for _, team := range teams {
		g.addUser(team.name, "--team", team.name)
	}
	g.addUser(drillUser, "--admin", "operate")
}

// drillUser runs drills. The operator's certificate cannot log in through a gateway that terminates TLS.
const drillUser = "drill"

// addUser adds a user with a password.
func (g *generated) addUser(name string, flags ...string) {
	add := exec.Command(testkit.Binary(g.t), slices.Concat([]string{"user", "add", name, "--file", "users.yaml"}, flags)...)
	add.Dir = g.dir
	password, err := add.Output()
	if err != nil {
		g.t.Fatalf("add the user %s: %v", name, err)
	}
	g.passwords[name] = strings.TrimSpace(string(password))
}

func (g *generated) addNode(name, region string, host int, edit func(string) string) {
	config, data := g.path(name, "geomq.yaml"), filepath.Join(g.dir, "data", name)
	if edit != nil {
		g.editFile(config, edit)
	}
	s := &daemon{name: name, region: region, host: g.host(host), args: []string{"server", "-c", config, "--data", data}}
	if region != "office" && runtime.GOOS == "linux" && os.Geteuid() == 0 {
		s.volume = newVolumeOfSize(g.t, data, 2<<30)
	}
	g.servers = append(g.servers, s)
}

func (g *generated) addGateway(region string, host int) {
	config := g.path("gateway."+g.host(host), "gateway.yaml")
	g.editFile(config, func(text string) string { return text + "admin: " + g.host(host) + ":8310\n" })
	if g.binary != testkit.Binary(g.t) { // the previous release does not have this option
		g.editFile(config, func(text string) string { return strings.Replace(text, "\nmetrics:", "\n# metrics:", 1) })
	}
	g.servers = append(g.servers, &daemon{name: "gateway-" + region, region: region, host: g.host(host), gateway: true, args: []string{"gateway", "-c", config}})
}

func (g *generated) editFile(path string, edit func(string) string) {
	text, err := os.ReadFile(path)
	if err == nil {
		err = os.WriteFile(path, []byte(edit(string(text))), 0o600)
	}
	if err != nil {
		g.t.Fatal(err)
	}
}

func (g *generated) start(s *daemon) {
	if s.process != nil {
		s.earlier = append(s.earlier, s.process)
	}
	s.process = testkit.StartCommand(g.t, exec.Command(g.binary, s.args...))
}

// nodes returns the nodes of a region or witness.
func (g *generated) nodes(region string) (nodes []*daemon) {
	for _, s := range g.servers {
		if s.region == region && !s.gateway {
			nodes = append(nodes, s)
		}
	}
	return nodes
}

func (g *generated) gateway(region string) *daemon {
	for _, s := range g.servers {
		if s.region == region && s.gateway {
			return s
		}
	}
	g.t.Fatalf("%s has no gateway", region)
	return nil
}

// address returns the address at which NATS clients connect.
func (s *daemon) address() string { return s.host + ":4222" }

// run runs a geomq command as the operator, whose shell has read the generated file env once it exists. With
// --json, the output is the JSON document alone.
func (g *generated) run(args ...string) (output string, code int) {
	const script = `[ ! -e deployment/env ] || . deployment/env; exec "$@"`
	ctx, cancel := context.WithTimeout(g.t.Context(), 4*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", append([]string{"-c", script, "sh", testkit.Binary(g.t)}, args...)...)
	cmd.Dir = g.dir
	if g.terminatesTLS && args[0] == "drill" {
		cmd.Env = append(os.Environ(), "GEOMQ_USER="+drillUser, "GEOMQ_PASSWORD="+g.passwords[drillUser])
	}
	var stdout, stderr strings.Builder
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Run(); cmd.ProcessState == nil {
		g.t.Fatal(err)
	}
	if slices.Contains(args, "--json") && stdout.Len() > 0 {
		return stdout.String(), cmd.ProcessState.ExitCode()
	}
	return stderr.String() + stdout.String(), cmd.ProcessState.ExitCode()
}

// try returns an error unless a command succeeds.
func (g *generated) try(args ...string) error {
	if out, code := g.run(args...); code != 0 {
		return fmt.Errorf("geomq %s exited with code %d:\n%s", strings.Join(args, " "), code, out)
	}
	return nil
}

func (g *generated) mustRun(args ...string) {
	g.t.Helper()
	if err := g.try(args...); err != nil {
		g.t.Fatal(err)
	}
}

// awaitHealthy waits until both regions serve and status reports no problem. It fails back a region that has recovered
// instead of waiting for failover.home_after, which doubles after each failure.
func (g *generated) awaitHealthy() {
	g.t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); ; time.Sleep(time.Second) { // each check starts a process
		err := g.checkHealth()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			g.t.Fatalf("timed out waiting for a healthy deployment: %v", err)
		}
	}
}

func (g *generated) checkHealth() error {
	out, code := g.run("status", "--json")
	var st api.Status
	if err := json.Unmarshal([]byte(out), &st); err != nil {
		return fmt.Errorf("geomq status exited with code %d:\n%s", code, out)
	}
	var errs []error
	for _, r := range st.Regions {
		if r.Standing.State.Away() {
			errs = append(errs, fmt.Errorf("%s", r.Standing), g.try("failback", string(r.Name), "--yes"))
		} else if r.Configured && (r.Standing.State != states.Up || r.Standing.Since.IsZero()) {
			errs = append(errs, fmt.Errorf("%s has not joined, or is not up: %s", r.Name, r.Standing))
		}
	}
	if len(st.Gateways) != 2 {
		errs = append(errs, fmt.Errorf("status lists the gateways %v", st.Gateways))
	}
	if code != 0 || len(st.Problems) > 0 {
		errs = append(errs, fmt.Errorf("geomq status exited with code %d: %v; %v; %v", code, st.Problems, st.Verdict.Troubles, st.Verdict.Regions))
	}
	return errors.Join(errs...)
}

// dumpLogs prints the servers' logs if the test has failed.
func (g *generated) dumpLogs() {
	if !g.t.Failed() {
		return
	}
	for _, s := range g.servers {
		logOutput(g.t, s.name, append(s.earlier, s.process))
	}
}
