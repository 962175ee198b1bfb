package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"geomq/configs"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// hangup sends SIGHUP and waits for its delivery. If it arrived later, with no handler installed, it would kill the
// tests.
func hangup(t *testing.T) {
	t.Helper()
	received := make(chan os.Signal, 1)
	signal.Notify(received, syscall.SIGHUP)
	defer signal.Stop(received)
	if err := syscall.Kill(os.Getpid(), syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	<-received
}

func rewrite(t *testing.T, file, text string) {
	t.Helper()
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// The node keeps running even if the file is invalid.
func TestSIGHUPReloadsANodesConfiguration(t *testing.T) {
	c, file := newCLI(nil), writeConfig(t, validConfig)
	c.serve = func(_ context.Context, _ string, _ *configs.Config, again <-chan reloadResult, _ *slog.Logger, _ func(string, string)) error {
		rewrite(t, file, validConfig+"scrub: {rate: 1MiB}\n")
		hangup(t)
		if r := <-again; r.err != nil || r.cfg.Scrub.Rate != 1<<20 {
			t.Errorf("%+v, %v", r.cfg, r.err)
		}
		rewrite(t, file, "region:\n\tus-east\n")
		hangup(t)
		if r := <-again; r.err == nil || !strings.Contains(r.err.Error(), "line 2") {
			t.Errorf("%v", r.err)
		}
		hangup(t) // the result is never received
		return nil
	}
	if r := c.run(t.Context(), "server", "-c", file); r.code != exitOK {
		t.Errorf("exit code %d: %s", r.code, r.err)
	}
}

func TestSIGHUPStopsDevCleanly(t *testing.T) {
	c := newCLI(nil)
	c.runDev = func(ctx context.Context, _ devRequest) error {
		hangup(t)
		<-ctx.Done()
		return nil
	}
	r := c.run(t.Context(), "dev")
	if r.code != exitOK {
		t.Errorf("exit code %d", r.code)
	}
	contains(t, r.err, "SIGHUP", "shutting down")
}

// An invalid file is reported in the gateway's status.
func TestSIGHUPReloadsAGatewaysBackends(t *testing.T) {
	one, two, listen, admin := fakeNATSServer(t), fakeNATSServer(t), testkit.FreePort(t), testkit.FreePort(t)
	file := filepath.Join(t.TempDir(), "gateway.yaml")
	write := func(server, more string) {
		rewrite(t, file, fmt.Sprintf("listen: %s\nadmin: %s\n%sbackends:\n- {server: 'nats://%s', region: us-east, name: b}\n", listen, admin, more, server))
	}
	shows := func(texts ...string) {
		t.Helper()
		must.Eventually(t, testkit.RequestTimeout, func() error {
			r := newCLI(nil).run(t.Context(), "gateway", "status", "--admin", "http://"+admin, "--json")
			for _, text := range texts {
				if !strings.Contains(r.out, text) {
					return errors.New(r.out + r.err)
				}
			}
			return nil
		})
	}
	write(one, "")
	stop := startGateway(t, "-c", file)
	shows(one, `"up"`)
	write(two, "max_connections: 7\n")
	hangup(t)
	shows(two, `"up"`, "a restart is needed to apply the changes to max_connections")
	rewrite(t, file, "region:\n\tus-east\n")
	hangup(t)
	shows(two, "the previous one is still in use", "use spaces")
	write(two, "")
	hangup(t)
	must.Eventually(t, testkit.RequestTimeout, func() error {
		if r := newCLI(nil).run(t.Context(), "gateway", "status", "--admin", "http://"+admin, "--json"); strings.Contains(r.out, "remark") {
			return errors.New(r.out)
		}
		return nil
	})
	if r := stop(); r.code != exitOK {
		t.Errorf("exit code %d: %s", r.code, r.err)
	}
}

// With "| head", SIGPIPE must not kill a benchmark and leave its nodes running.
func TestBrokenPipeCancelsTheCommand(t *testing.T) {
	read, write, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer write.Close()
	a := newCLI(nil).app
	a.err.Writer = write
	ctx, stop := a.cancelOnHangup(t.Context())
	defer stop()
	a.notice("one region is up")
	if ctx.Err() != nil {
		t.Fatal("cancelled while the pipe was open")
	}
	read.Close()
	a.notice("all regions are up")
	select {
	case <-ctx.Done():
	case <-time.After(testkit.RequestTimeout):
		t.Error("not cancelled after the pipe was closed")
	}
}
