//go:build slow && lint

package lint

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/compose-spec/compose-go/v2/cli"
	"github.com/compose-spec/compose-go/v2/types"
)

// project loads and validates the Compose file as Compose does.
func project(t *testing.T) *types.Project {
	t.Helper()
	options, err := cli.NewProjectOptions([]string{"../compose/compose.yaml"}, cli.WithInterpolation(true))
	if err != nil {
		t.Fatal(err)
	}
	p, err := options.LoadProject(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// machine simulates the container engine. It runs each service's command as a process, with loopback addresses as hosts
// and directories as volumes.
type machine struct {
	project *types.Project
	hosts   map[string]string // keyed by service
	volumes string            // directory that holds the volumes
	port    map[string]string // gateway ports, which are all published on localhost
}

func newMachine(t *testing.T) *machine {
	m := &machine{project: project(t), hosts: map[string]string{}, volumes: t.TempDir(), port: map[string]string{}}
	for _, name := range m.project.ServiceNames() {
		m.hosts[name] = fmt.Sprintf("127.0.9.%d", 10+len(m.hosts))
		if slices.Contains(m.project.Services[name].Command, "gateway") {
			free, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			m.port[name] = free.Addr().String()
			free.Close()
		}
	}
	return m
}

var host = regexp.MustCompile(`(^|[/,=@])([a-z]+-[a-z]+-\d)\b`)

// here rewrites a service's paths and hosts for this machine.
func (m *machine) here(s types.ServiceConfig, text string) string {
	for _, v := range s.Volumes {
		if rest, in := strings.CutPrefix(text, v.Target); in && (rest == "" || rest[0] == '/') {
			return filepath.Join(m.volumes, v.Source) + rest
		}
	}
	text = strings.ReplaceAll(text, "localhost", m.hosts[s.Name])
	if text == "0.0.0.0:4222" {
		return m.port[s.Name]
	}
	return host.ReplaceAllStringFunc(text, func(found string) string {
		parts := host.FindStringSubmatch(found)
		return parts[1] + m.hosts[parts[2]]
	})
}

// command returns a command that runs as if in the service's container.
func (m *machine) command(ctx context.Context, s types.ServiceConfig, args []string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program)
	for _, arg := range args {
		cmd.Args = append(cmd.Args, m.here(s, arg))
	}
	if s.Name == "init" || slices.Contains(args, "server") || len(args) == 0 {
		return cmd
	}
	cmd.Env = os.Environ()
	for name, value := range s.Environment {
		cmd.Env = append(cmd.Env, name+"="+m.here(s, *value))
	}
	return cmd
}

// TestSlowComposeVolumesStayWritable: Docker fills an empty volume from the image when it creates a container, and
// gives it the owner of the image's directory. Only /data belongs to the image's user.
func TestSlowComposeVolumesStayWritable(t *testing.T) {
	for name, s := range project(t).Services {
		for _, v := range s.Volumes {
			if v.Target != "/data" && (v.Volume == nil || !v.Volume.NoCopy) {
				t.Errorf("%s mounts %s at %s without nocopy, which gives the volume to root", name, v.Source, v.Target)
			}
		}
	}
}

// TestSlowGossipPortIsPublishedForUDP: without UDP a node joins, but fails probes.
func TestSlowGossipPortIsPublishedForUDP(t *testing.T) {
	for file, want := range map[string]string{"../../docs/install.md": "-p 7946:7946/udp", "../container/Containerfile": " 7946/udp"} {
		if !strings.Contains(read(t, file), want) {
			t.Errorf("%s does not contain %q", file, want)
		}
	}
}

// The services must form one deployment whose gateways accept clients.
func TestSlowComposeStarts(t *testing.T) {
	m := newMachine(t)
	first := m.project.Services["init"]
	for range 2 { // init runs on every start
		if out, err := m.command(t.Context(), first, first.Command).CombinedOutput(); err != nil {
			t.Fatalf("init: %v\n%s", err, out)
		}
	}
	for _, name := range m.project.ServiceNames() {
		if name != "init" {
			m.start(t, m.project.Services[name])
		}
	}
	for _, s := range m.project.Services {
		if s.HealthCheck != nil {
			m.until(t, s.Name, "", s.HealthCheck.Test[2:]) // after CMD and the program
		}
	}
	for name, at := range m.port { // a gateway fails over while its region is starting
		m.until(t, name, "ORDERS@"+name, []string{"pub", "orders.created." + name, "from " + name, "--nats", "nats://" + at})
	}
	for name := range m.port {
		m.until(t, "ap-south-1", "from "+name, []string{"sub", "ORDERS@" + name, "--region", "ap-south", "--from", "beginning", "--subject", "orders.created." + name, "--count", "1"})
	}
	m.until(t, "us-east-1", "", []string{"status"})
}

// start runs a service until the test ends.
func (m *machine) start(t *testing.T, s types.ServiceConfig) {
	t.Helper()
	if slices.Contains(s.Command, "server") {
		if out, err := geomq(t, "config", "check", m.here(s, s.Command[2])); err != nil {
			t.Errorf("%s: %s", s.Name, out)
		}
	}
	var log bytes.Buffer
	cmd := m.command(context.WithoutCancel(t.Context()), s, s.Command)
	cmd.Stderr = &log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Signal(syscall.SIGTERM)
		if err := cmd.Wait(); err != nil || t.Failed() {
			t.Errorf("%s ended: %v\n%s", s.Name, err, log.String()[max(0, log.Len()-3000):])
		}
	})
}

// until retries a geomq command in a service until it succeeds and prints want.
func (m *machine) until(t *testing.T, name, want string, args []string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	for {
		out, err := m.command(ctx, m.project.Services[name], args).CombinedOutput()
		if err == nil && strings.Contains(string(out), want) {
			return
		}
		if ctx.Err() != nil {
			t.Fatalf("%s: %v: %v\n%s", name, args, err, out)
		}
		time.Sleep(200 * time.Millisecond)
	}
}
