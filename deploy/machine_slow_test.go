//go:build slow && packaging

package deploy

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"geomq/internal/testkit"
)

// machine is a minimal Debian container with its own systemd and loopback.
type machine struct {
	root string
	// leader is the host's process id for its systemd.
	leader string
}

// cleanRoot optionally names a prepared Debian root directory to copy.
const cleanRoot = "GEOMQ_CLEAN_ROOT"

// boot starts a machine that lives as long as the test.
func boot(t *testing.T) *machine {
	t.Helper()
	needs(t, "systemd-nspawn", "mmdebstrap")
	m := &machine{root: filepath.Join(t.TempDir(), "root")}
	if made := os.Getenv(cleanRoot); made != "" {
		command(t, "cp", "-a", made, m.root)
	} else {
		command(t, "sh", "-c", `. /etc/os-release && mmdebstrap --quiet --variant=minbase --include=systemd,systemd-sysv "$VERSION_CODENAME" "$0"`, m.root)
	}
	console, err := os.Create(filepath.Join(t.TempDir(), "console"))
	if err != nil {
		t.Fatal(err)
	}
	nspawn := exec.Command("systemd-nspawn", "--quiet", "--register=no", "--keep-unit", "--private-network", "--console=pipe",
		fmt.Sprintf("--machine=geomq-test-%d", os.Getpid()), "-D", m.root, "-b")
	nspawn.Stdout, nspawn.Stderr = console, console
	if err := nspawn.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- nspawn.Wait() }()
	t.Cleanup(func() {
		nspawn.Process.Signal(syscall.SIGTERM) // it powers the machine off
		select {
		case <-ended:
		case <-time.After(time.Minute):
			nspawn.Process.Kill()
			t.Error("the machine doesn't power off")
		}
		if t.Failed() {
			text, _ := os.ReadFile(console.Name())
			t.Logf("the machine's console:\n%s", text)
		}
	})
	testkit.Await(t, time.Minute, func(context.Context) error {
		children, err := exec.Command("pgrep", "-P", fmt.Sprint(nspawn.Process.Pid)).Output()
		if m.leader, _, _ = strings.Cut(string(children), "\n"); err != nil {
			return errors.New("systemd-nspawn has started nothing")
		}
		if out, err := m.run("systemctl is-system-running"); err != nil && !strings.Contains(out, "degraded") {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
	return m
}

// run runs a shell command as root in the machine and returns its output.
func (m *machine) run(line string) (string, error) {
	out, err := exec.Command("nsenter", "-t", m.leader, "-a", "env", "-i", "HOME=/root", "PATH=/usr/sbin:/usr/bin:/sbin:/bin", "sh", "-c", line).CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

// mustRun runs a command that must succeed.
func (m *machine) mustRun(t *testing.T, line string) string {
	t.Helper()
	out, err := m.run(line)
	if err != nil {
		t.Fatalf("%s: %v\n%s\n%s", line, err, out, m.journal())
	}
	return out
}

// await retries a command until it succeeds and prints text.
func (m *machine) await(t *testing.T, line, text string) {
	t.Helper()
	testkit.Await(t, time.Minute, func(context.Context) error {
		if out, err := m.run(line); err != nil || !strings.Contains(out, text) {
			return fmt.Errorf("%s: %v\n%s\n%s", line, err, out, m.journal())
		}
		return nil
	})
}

func (m *machine) journal() string {
	out, _ := m.run("journalctl --no-pager -n 20 -u geomq")
	return out
}

// needs skips the test if a tool is missing. .ci/full installs them all.
func needs(t *testing.T, tools ...string) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	for _, tool := range tools {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip(err)
		}
	}
}

func command(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return strings.TrimSpace(string(out))
}
