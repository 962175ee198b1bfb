// Package natsgo runs the tests that nats.go has of itself against geomq's nodes.
//
//	go test -timeout 50m .
//
// They ask a service for servers. Here that service starts a region of geomq for each, with one node or
// several, in processes of their own. differs.txt and virtual.txt name the tests that don't pass, each with the reason.
// The module is one of its own, so that geomq doesn't depend on what only these tests need.
package natsgo

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"sync"

	"github.com/synadia-io/orbit.go/ntf/backend"
)

// errConfigured is for tests that give the server a configuration of their own.
var errConfigured = errors.New("geomq's nodes have no file of nats-server's configuration")

// regions starts each instance that is asked for as a region.
type regions struct {
	program string // geomq
	folder  string
	logs    string // of each node, in YAML
	ports   ports

	mu      sync.Mutex // guards what follows
	nodes   map[string][]*node
	refused map[string]bool // tests that gave a configuration
}

func (r *regions) Capabilities() []backend.Capability {
	return []backend.Capability{backend.CapabilityKill}
}

func (r *regions) DefaultVersion() string { return "geomq" }

func (r *regions) Placement(_ context.Context, instance string) (backend.Placement, error) {
	return place{r, filepath.Join(r.folder, instance)}, nil
}

func (r *regions) Provision(ctx context.Context, plan *backend.InstancePlan) ([]backend.Node, error) {
	if plan.Kind == "super-cluster" || len(plan.Files) > 0 || hasFiles(plan.Nodes) {
		r.mu.Lock()
		defer r.mu.Unlock()
		test, _, _ := strings.Cut(plan.Description, "/")
		r.refused[test] = true
		return nil, errConfigured
	}
	nodes := r.lay(plan)
	r.mu.Lock()
	r.nodes[plan.ID] = nodes
	r.mu.Unlock()
	all := make([]backend.Node, len(nodes))
	for i, n := range nodes {
		if err := n.write(nodes); err != nil {
			return nil, err
		}
		if err := n.launch(); err != nil {
			return nil, err
		}
		all[i] = n
	}
	for _, n := range nodes {
		if err := n.await(ctx); err != nil {
			return nil, err
		}
	}
	return all, nil
}

func hasFiles(nodes []*backend.NodePlan) bool {
	for _, n := range nodes {
		if len(n.Files) > 0 {
			return true
		}
	}
	return false
}

// lay gives each node of a plan its ports and folder.
func (r *regions) lay(plan *backend.InstancePlan) (nodes []*node) {
	for _, planned := range plan.Nodes {
		n := &node{program: r.program, logs: r.logs, name: planned.Name, folder: filepath.Join(r.folder, plan.ID, planned.Dir), plan: planned}
		for _, l := range planned.Listeners {
			if l.Name == "client" {
				n.nats = l.Endpoint
			}
		}
		n.cluster, n.gossip, n.admin = r.ports.next(), r.ports.next(), r.ports.next()
		nodes = append(nodes, n)
	}
	return nodes
}

func (r *regions) Teardown(ctx context.Context, instance string) error {
	r.mu.Lock()
	nodes := r.nodes[instance]
	delete(r.nodes, instance)
	r.mu.Unlock()
	var all []error
	for _, n := range nodes {
		all = append(all, n.Kill(ctx))
	}
	return errors.Join(all...)
}

func (r *regions) Close() error { return nil }

// place is where the nodes of an instance listen and store.
type place struct {
	of     *regions
	folder string
}

func (p place) ListenerAddress(_, listener string) (backend.Listener, error) {
	return backend.Listener{Name: listener, Endpoint: p.of.ports.next()}, nil
}

func (p place) ProxyAddress(string, string) (backend.Endpoint, error) {
	return backend.Endpoint{}, backend.ErrUnsupported
}

func (p place) InstanceDir() string { return p.folder }

func (p place) StoreDir(dir string) string { return filepath.Join(p.folder, dir) }

// ports are below those that systems give to outgoing connections, so that a node that starts again finds
// its own free.
type ports struct {
	mu   sync.Mutex
	last int
}

func (p *ports) next() backend.Endpoint {
	p.mu.Lock()
	defer p.mu.Unlock()
	for {
		p.last = max(p.last, 20000) + 1
		if l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", p.last)); err == nil {
			l.Close()
			return backend.Endpoint{Host: "127.0.0.1", Port: p.last}
		}
	}
}
