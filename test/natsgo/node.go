package natsgo

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/synadia-io/orbit.go/ntf/backend"
)

// node is a geomq process.
type node struct {
	program, name, dir, logs     string
	plan                         *backend.NodePlan
	nats, cluster, gossip, admin backend.Endpoint

	mu      sync.Mutex // guards the fields below
	process *exec.Cmd  // nil if not running
	ended   chan struct{}
}

// write writes the node's configuration file.
func (n *node) write(all []*node) error {
	var b strings.Builder
	fmt.Fprintf(&b, "region: us-east\nnode: %s\ndata: %s\n", strings.ToLower(n.name), filepath.Join(n.dir, "data"))
	fmt.Fprintf(&b, "listen: {nats: %q, cluster: %q, gossip: %q, admin: %q}\n", n.nats, n.cluster, n.gossip, n.admin)
	if len(all) > 1 {
		var routes []string
		for _, other := range all {
			routes = append(routes, fmt.Sprintf("%q", other.cluster))
		}
		fmt.Fprintf(&b, "gossip: {join: [%q]}\nbroker: {brokers: %d, routes: [%s]}\n", all[0].gossip, len(all), strings.Join(routes, ", "))
	}
	fmt.Fprintf(&b, "logs: %s\n", n.logs)
	if err := os.MkdirAll(n.dir, 0o700); err != nil {
		return err
	}
	return os.WriteFile(n.config(), []byte(b.String()), 0o600)
}

func (n *node) config() string { return filepath.Join(n.dir, "geomq.yaml") }

func (n *node) launch() error {
	output, err := os.OpenFile(filepath.Join(n.dir, "said"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer output.Close()
	process, ended := exec.Command(n.program, "server", "-c", n.config()), make(chan struct{})
	process.Stdout, process.Stderr = output, output
	if err := process.Start(); err != nil {
		return err
	}
	go func() {
		_ = process.Wait() // the test detects an unexpected exit
		close(ended)
	}()
	n.mu.Lock()
	defer n.mu.Unlock()
	n.process, n.ended = process, ended
	return nil
}

// await waits until the node is ready.
func (n *node) await(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		response, err := http.Get("http://" + n.admin.String() + "/readyz")
		if err == nil {
			response.Body.Close()
			if response.StatusCode == http.StatusOK {
				return nil
			}
		}
		select {
		case <-n.ended:
			output, _ := os.ReadFile(filepath.Join(n.dir, "said"))
			return fmt.Errorf("node %s ended:\n%s", n.name, output)
		case <-ctx.Done():
			return fmt.Errorf("node %s is not ready: %w", n.name, ctx.Err())
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// end sends a signal and waits for the process to exit.
func (n *node) end(by os.Signal) error {
	n.mu.Lock()
	process, ended := n.process, n.ended
	n.process = nil
	n.mu.Unlock()
	if process == nil {
		return nil
	}
	if err := process.Process.Signal(by); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	<-ended
	return nil
}

func (n *node) Name() string { return n.name }

func (n *node) Addresses() (all []backend.Address) {
	for _, l := range n.plan.Listeners {
		all = append(all, backend.Address{Name: l.Name, Internal: l.Endpoint, External: l.Endpoint})
	}
	return all
}

func (n *node) Status(context.Context) (backend.NodeStatus, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return backend.NodeStatus{ServerName: n.name, Cluster: n.plan.Cluster, Running: n.process != nil, ClusterPort: n.cluster.Port, Version: n.plan.Version}, nil
}

func (n *node) Start(ctx context.Context) error {
	if err := n.launch(); err != nil {
		return err
	}
	return n.await(ctx)
}

func (n *node) Stop(context.Context) error { return n.end(syscall.SIGTERM) }
func (n *node) Kill(context.Context) error { return n.end(syscall.SIGKILL) }

func (n *node) Reload(context.Context) error                   { return backend.ErrUnsupported }
func (n *node) Apply(context.Context, *backend.NodePlan) error { return backend.ErrUnsupported }
func (n *node) Pause(context.Context) error                    { return backend.ErrUnsupported }
func (n *node) Resume(context.Context) error                   { return backend.ErrUnsupported }
