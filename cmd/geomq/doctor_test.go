package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"geomq/internal/testkit"
	"geomq/internal/testkit/parallel"
	"geomq/internal/tool/doctor"
)

// TestDoctor checks a node that is about to join a running region. Its files come from `geomq init`. The test
// introduces one fault after another, and finally starts the node.
func TestDoctor(t *testing.T) {
	parallel.SkipInShort(t)
	t.Parallel()
	port, dir, data := freeNodePort(t), filepath.Join(t.TempDir(), "deployment"), filepath.Join(t.TempDir(), "data")
	c := newCLI(nil)
	if r := c.run(t.Context(), "init", "--dir", dir, "--region", fmt.Sprintf("us-east=127.0.0.21:%d", port), "--region", fmt.Sprintf("eu-west=127.0.0.22:%d", port)); r.code != exitOK {
		t.Fatal(r.err)
	}
	file := filepath.Join(dir, "us-east-1", "geomq.yaml")
	expect := func(code int, want ...string) {
		t.Helper()
		r := c.run(t.Context(), "doctor", file, "--data", data)
		if r.code != code {
			t.Errorf("exit code %d, not %d", r.code, code)
		}
		contains(t, r.out+r.err, want...)
	}
	withEdit := func(path, old, now string, code int, want ...string) {
		t.Helper()
		text, err := os.ReadFile(path)
		if err != nil || !strings.Contains(string(text), old) {
			t.Fatalf("%v: %q is not in %s", err, old, path)
		}
		defer os.WriteFile(path, text, 0o600)
		if err := os.WriteFile(path, []byte(strings.Replace(string(text), old, now, 1)), 0o600); err != nil {
			t.Fatal(err)
		}
		expect(code, want...)
	}
	expect(exitOK, "no gossip response from 127.0.0.22", "run this again when one has started")

	testkit.Start(t, "server", "-c", filepath.Join(dir, "eu-west-1", "geomq.yaml"), "--data", filepath.Join(t.TempDir(), "eu-west-1"))
	both := "eu-west/eu-west-1 and this node reach each other on all ports"
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		if r := c.run(ctx, "doctor", file, "--data", data); !strings.Contains(r.out, both) {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
	expect(exitOK, "the node is not running, and 127.0.0.21", "the configurations of all reachable nodes agree")
	withEdit(file, "orders.>", "orders.created.>", exitOK, "node configurations differ in logs[ORDERS].topics")
	withEdit(file, "region: us-east", "region: us-west", exitFailed, "problem  configuration  region")

	taken, err := net.Listen("tcp", fmt.Sprintf("127.0.0.21:%d", port))
	if err != nil {
		t.Fatal(err)
	}
	expect(exitFailed, "(listen.nats) is in use by another process: find it with ss", "untried  others         could not check whether eu-west/eu-west-1 reaches this node: listen for NATS")
	taken.Close()

	testkit.Start(t, "server", "-c", file, "--data", data)
	testkit.Await(t, time.Minute, func(ctx context.Context) error { // wait first, or doctor would bind the node's ports
		conn, err := net.Dial("tcp", fmt.Sprintf("127.0.0.21:%d", port+4078))
		if err == nil {
			conn.Close()
		}
		return err
	})
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		r := c.run(ctx, "doctor", "-c", file, "--data", data, "--json")
		var reported struct {
			OK     bool
			Checks []doctor.Finding
		}
		if err := json.Unmarshal([]byte(r.out), &reported); err != nil || !reported.OK || r.code != exitOK ||
			!strings.Contains(r.out, "the node is running, and listens at 127.0.0.21") || !strings.Contains(r.out, both) {
			return fmt.Errorf("%w: %+v", err, r)
		}
		return nil
	})
}

func TestDoctorRequiresAConfiguration(t *testing.T) {
	for _, args := range [][]string{{"doctor"}, {"doctor", "a.yaml", "-c", "b.yaml"}} {
		if r := newCLI(nil).run(t.Context(), args...); r.code != exitUsage {
			t.Errorf("%v: exit code %d", args, r.code)
		}
	}
	if r := newCLI(nil).run(t.Context(), "doctor", filepath.Join(t.TempDir(), "none.yaml")); r.code != exitFailed || !strings.Contains(r.err, "none.yaml") {
		t.Errorf("%+v", r)
	}
}
