package chaos

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"geomq/internal/testkit"
	"geomq/internal/testkit/parallel"
)

// Region holds the addresses of one region.
type Region struct {
	Name  string `json:"name"`
	NATS  string `json:"nats"`
	Admin string `json:"admin"`
	// Secure is the client TLS configuration, used if the region requires TLS.
	Secure *tls.Config `json:"-"`
}

// Dev runs `geomq dev` as a child process, on free ports that are stable across restarts.
type Dev struct {
	Process *testkit.Process
	Regions []Region

	data string
	args []string
}

// StartDev runs `geomq dev` with the given data directory and arguments, and waits until it is ready.
func StartDev(t testing.TB, data string, args ...string) *Dev {
	t.Helper()
	parallel.Deploy(t, 3)
	d := &Dev{data: data, args: append([]string{"dev", "--data", data, "--ports", "random"}, args...)}
	d.Restart(t)
	return d
}

// Restart starts the deployment again after its process has ended.
func (d *Dev) Restart(t testing.TB) {
	t.Helper()
	_ = os.Remove(filepath.Join(d.data, "dev.json")) // left by the previous run
	d.Process = testkit.Start(t, d.args...)
	testkit.Await(t, 90*time.Second, func(context.Context) error {
		select {
		case <-d.Process.Done():
			t.Fatalf("geomq dev exited with %d:\n%s", d.Process.ExitCode(), d.Process.Output())
		default:
		}
		text, err := os.ReadFile(filepath.Join(d.data, "dev.json"))
		if err != nil {
			return fmt.Errorf("%w; its output:\n%s", err, d.Process.Output())
		}
		return json.Unmarshal(text, d)
	})
}

// Region returns the region of that name.
func (d *Dev) Region(t testing.TB, name string) Region {
	t.Helper()
	for _, r := range d.Regions {
		if r.Name == name {
			return r
		}
	}
	t.Fatalf("no region %s in %v", name, d.Regions)
	return Region{}
}

// Verify runs `geomq verify` until it finds all holders equal.
func (d *Dev) Verify(t testing.TB, timeout time.Duration) {
	t.Helper()
	testkit.Await(t, timeout, func(context.Context) error {
		out, code := testkit.Run(t, "verify", "--admin", d.Regions[0].Admin)
		if code != 0 {
			return fmt.Errorf("geomq verify exits with %d:\n%s", code, out)
		}
		return nil
	})
}
