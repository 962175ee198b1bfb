//go:build unix

package lease

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"
)

// stoppedChild makes the test binary run as the child of TestLeaseExpiresWhileProcessIsStopped.
const stoppedChild = "LEASE_TEST_CHILD"

func TestMain(m *testing.M) {
	if os.Getenv(stoppedChild) != "" {
		serveUntilLapsed()
		return
	}
	os.Exit(m.Run())
}

// serveUntilLapsed polls the clock without renewing its lease, and prints whether a long time passed between the last valid check
// and the first invalid one.
func serveUntilLapsed() {
	c := BootClock()
	until := c.Now() + 200*time.Millisecond
	last, now := c.Now(), c.Now()
	fmt.Println("serving")
	for ; c.Now() < until; now = c.Now() {
		last = now
	}
	fmt.Println(c.Now()-last > 250*time.Millisecond)
}

// TestLeaseExpiresWhileProcessIsStopped stops a process for longer than its lease. Its first check afterwards must
// fail.
func TestLeaseExpiresWhileProcessIsStopped(t *testing.T) {
	child := exec.Command(os.Args[0])
	child.Env = append(os.Environ(), stoppedChild+"=1")
	out, err := child.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = child.Process.Kill(); _ = child.Wait() }()
	lines := bufio.NewReader(out)
	if line, err := lines.ReadString('\n'); err != nil || strings.TrimSpace(line) != "serving" {
		t.Fatalf("%q, %v", line, err)
	}
	if err := child.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	<-time.NewTimer(600 * time.Millisecond).C
	if err := child.Process.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	if line, err := lines.ReadString('\n'); err != nil || strings.TrimSpace(line) != "true" {
		t.Errorf("the process kept serving after it resumed: %q, %v", line, err)
	}
}
