package chaos

import (
	"context"
	"fmt"
	"net"
	"regexp"
	"strings"
	"testing"
	"time"

	"geomq/internal/testkit"

	"geomq/internal/testkit/must"
)

func TestDevResumesAfterRestart(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	d := StartDev(t, data, "--regions", "north,south")
	if len(d.Regions) != 2 || d.Regions[0].Name != "north" || d.Regions[1].Name != "south" {
		t.Fatalf("dev.json has the regions %v", d.Regions)
	}
	testkit.Await(t, 10*time.Second, func(context.Context) error {
		if out := d.Process.Output(); !regexp.MustCompile(`up after \d+\.\d s\.`).MatchString(out) {
			return fmt.Errorf("the greeting is\n%s", out)
		}
		return nil
	})
	if out, code := testkit.Run(t, "pub", "orders.created.1", "before", "--admin", d.Regions[0].Admin, "--region", "north"); code != 0 {
		t.Fatalf("pub: %d %s", code, out)
	}
	d.Verify(t, 10*time.Second)

	began := time.Now()
	d.Process.Interrupt()
	if took := time.Since(began); took > must.Bound(5*time.Second) {
		t.Errorf("Ctrl-C took %s", took)
	}
	if code := d.Process.ExitCode(); code != 0 {
		t.Errorf("after Ctrl-C the exit code is %d:\n%s", code, d.Process.Output())
	}

	before := d.Regions[0].NATS
	d.Restart(t)
	if d.Regions[0].NATS != before {
		t.Errorf("the second start listens on %s, the first did on %s", d.Regions[0].NATS, before)
	}
	out, code := testkit.Run(t, "sub", "ORDERS", "--from", "beginning", "--count", "1", "--admin", d.Regions[1].Admin, "--region", "south")
	if code != 0 || !strings.Contains(out, "before") || !strings.Contains(out, "north") {
		t.Errorf("sub in south: %d\n%s", code, out)
	}
	d.Verify(t, 10*time.Second)
}

func TestDevAvoidsBusyDefaultPort(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:4222")
	if err == nil {
		defer l.Close()
	} // else another process holds it
	data := t.TempDir()
	d := &Dev{data: data, args: []string{"dev", "--data", data, "--regions", "solo"}}
	d.Restart(t)
	if strings.HasSuffix(d.Regions[0].NATS, ":4222") {
		if err != nil {
			t.Skip("another process released port 4222 during the test")
		}
		t.Errorf("listens on the busy port: %s", d.Regions[0].NATS)
	}
	if out := d.Process.Output(); !strings.Contains(out, "4222 is in use") {
		t.Errorf("the output does not mention the busy port:\n%s", out)
	}
}

func TestDevLocksDataDirectory(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	StartDev(t, data, "--regions", "solo")
	out, code := testkit.Run(t, "dev", "--data", data, "--ports", "random", "--regions", "solo")
	if code != 1 || !strings.Contains(out, data) {
		t.Errorf("a second geomq dev in the same directory: exit code %d\n%s", code, out)
	}
}
