package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"geomq/configs/layout"
	"geomq/geo/ports"
	"geomq/geotest"
	"geomq/geotest/sidebyside"
)

// started is a deployment of `geomq init`, whose nodes run on addresses of loopback.
type started struct {
	*cli
	folder string
	nodes  []layout.Node
}

// startLayout runs `geomq init` with places such as "us-east=1,2", where numbers stand for machines, and
// then each node as its folder says.
func startLayout(t *testing.T, places ...string) *started {
	t.Helper()
	port := portOfNodes(t)
	var pairs []string
	for i := 1; i < 10; i++ {
		pairs = append(pairs, fmt.Sprintf("@%d", i), fmt.Sprintf("127.0.0.%d:%d", 20+i, port))
	}
	machines := strings.NewReplacer(pairs...)
	s := &started{folder: filepath.Join(t.TempDir(), "deployment")}
	args := []string{"init", "--json", "--dir", s.folder}
	for _, place := range places {
		args = append(args, machines.Replace(place))
	}
	made := newCLI(nil).run(t.Context(), args...)
	var told struct{ Nodes []layout.Node }
	if err := json.Unmarshal([]byte(made.out), &told); err != nil || made.code != exitOK {
		t.Fatalf("%v: %+v", err, made)
	}
	s.nodes = told.Nodes
	for _, n := range s.nodes {
		geotest.Start(t, "server", "-c", filepath.Join(s.folder, n.Name, "geomq.yaml"), "--data", filepath.Join(t.TempDir(), n.Name))
	}
	s.cli = newCLI(s.env(t))
	return s
}

// env is what a shell has that has read the deployment's file.
func (s *started) env(t *testing.T) map[string]string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(s.folder, layout.EnvFile))
	if err != nil {
		t.Fatal(err)
	}
	env := map[string]string{}
	for line := range strings.Lines(string(text)) {
		if name, value, ok := strings.Cut(strings.TrimPrefix(line, "export "), "="); ok {
			env[name] = strings.Trim(value, "'\n")
		}
	}
	return env
}

// await runs a command until it says what is expected.
func (s *started) await(t *testing.T, says string, args ...string) {
	t.Helper()
	geotest.Await(t, time.Minute, func(ctx context.Context) error {
		if r := s.run(ctx, args...); r.code != exitOK || !strings.Contains(r.out, says) {
			return fmt.Errorf("geomq %v: %+v", args, r)
		}
		return nil
	})
}

// portOfNodes is a port for NATS that is free with those which follow from it.
func portOfNodes(t *testing.T) int {
	t.Helper()
	geotest.NeedLoopbackRange(t)
	for range 100 {
		port, err := ports.Any()
		if err != nil {
			t.Fatal(err)
		}
		free := port < 28_000
		for _, beyond := range []int{1, 2000, 3724, 4078} {
			free = free && ports.Keep(port+beyond) == nil
		}
		if free {
			return port
		}
	}
	t.Fatal("no ports are free")
	return 0
}

// travels publishes in the first region, and reads it in each other one.
func (s *started) travels(t *testing.T) {
	t.Helper()
	first := string(s.nodes[0].Region)
	s.await(t, "", "pub", "orders.created.1", "hello", "--region", first)
	for _, n := range s.nodes {
		if n.Region != "office" {
			s.await(t, "hello", "sub", "ORDERS@"+first, "--region", string(n.Region), "--from", "beginning", "--count", "1")
		}
	}
}

// A master with its slave, another site and a witness: as it comes out of the command, with certificates.
func TestADeploymentOfInitStarts(t *testing.T) {
	sidebyside.SkipInShort(t)
	t.Parallel()
	s := startLayout(t, "--region", "us-east=@1,@2", "--region", "eu-west=@3", "--witness", "office=@4")
	s.travels(t)
	s.await(t, "", "status")
}

// Whoever has no flags is asked, and gets the line that says the same.
func TestInitAsks(t *testing.T) {
	t.Parallel()
	c := newCLI(nil)
	c.in = strings.NewReader("us-east EU\nus-east, eu-west\nus-east.example.com\nb1 b2\noffice=c\nORDERS=orders.>  PAYMENTS=payments.>\n")
	w := wanted{folder: defaultFolder}
	if err := c.askWanted(t.Context(), &w, nil); err != nil {
		t.Fatal(err)
	}
	const line = "geomq init --region 'us-east=us-east.example.com' --region 'eu-west=b1,b2' --witness 'office=c' --log 'ORDERS=orders.>' --log 'PAYMENTS=payments.>'\n"
	if said := c.errBuffer.take(); !strings.Contains(said, line) || !strings.Contains(said, "write eu") {
		t.Errorf("%s", said)
	}
	if err := c.askWanted(t.Context(), &w, nil); err == nil {
		t.Error("nobody answers, and it goes on")
	}
	if r := c.run(t.Context(), "init", "--dir", t.TempDir()); r.code != exitUsage || !strings.Contains(r.err, "--region us-east=host1") {
		t.Errorf("without a terminal: %+v", r)
	}
}

// A shell takes a > outside of quotes for itself.
func TestInitShowsLinesThatAShellTakes(t *testing.T) {
	t.Parallel()
	c := newCLI(nil)
	said := c.run(t.Context(), "init", "--help").out + c.run(t.Context(), "init", "--dir", t.TempDir()).err
	for _, line := range regexp.MustCompile(`geomq init --region .*`).FindAllString(said, -1) {
		if strings.Contains(regexp.MustCompile(`'[^']*'`).ReplaceAllString(line, ""), ">") {
			t.Error(line)
		}
	}
}

// Who runs the firewall gets each port with who connects to it.
func TestInitTellsPorts(t *testing.T) {
	t.Parallel()
	folder := filepath.Join(t.TempDir(), "new")
	r := newCLI(nil).run(t.Context(), "init", "--dry-run", "--json", "--dir", folder, "--region", "us-east=a,b,c", "--region", "eu-west=[2001:db8::1]:5222")
	var told struct {
		Ports  []layout.Rule
		Advice []string
	}
	if err := json.Unmarshal([]byte(r.out), &told); err != nil || len(told.Ports) != 3*5+4 || len(told.Advice) != 1 {
		t.Fatalf("%v: %+v", err, r)
	}
	if got := fmt.Sprint(told.Ports[1]); got != "{nodes of us-east [b c] us-east-1 a 6222 tcp brokers of one region}" {
		t.Error(got)
	}
	if got := fmt.Sprint(told.Ports[15]); got != "{clients, nodes [a b c] eu-west-1 2001:db8::1 5222 tcp clients, and links that copy logs (NATS)}" {
		t.Error(got)
	}
	if _, err := os.Stat(folder); err == nil {
		t.Error("a dry run writes")
	}
}
