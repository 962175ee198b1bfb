package main

import (
	"cmp"
	"net"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"geomq/configs"
)

// nodeConfigEnv names the configuration of the node in whose container a command runs. The image and the Helm chart set
// it, because a container without a shell cannot set variables for a single command.
const nodeConfigEnv = "GEOMQ_NODE_CONFIG"

// localNode returns the configuration that nodeConfigEnv names, or nil if there is no valid one. The image sets the
// variable also for containers that run no node.
func (a *app) localNode() *configs.Config {
	path, _ := a.lookup(nodeConfigEnv)
	if path == "" {
		return nil
	}
	node, err := configs.Load(path)
	if err != nil {
		return nil
	}
	return node
}

// localAdmin returns the admin URL of the local node, or the default address.
func (a *app) localAdmin() string {
	node := a.localNode()
	if node == nil {
		return defaultAdmin
	}
	address := cmp.Or(node.Advertise.Admin, node.Listen.Admin)
	host, port, _ := net.SplitHostPort(node.Listen.Admin) // validated with the configuration
	if host == "" || net.ParseIP(host).IsUnspecified() {
		address = net.JoinHostPort("localhost", port)
	}
	if node.TLS.On() {
		return "https://" + address
	}
	return "http://" + address
}

// withNodeLogin lets cmd authenticate as the local node unless GEOMQ_USER is set. The requests of nodes are not
// audited, so commands with which an operator changes something must not use it.
func (a *app) withNodeLogin(cmd *cobra.Command) *cobra.Command {
	cmd.PreRun = func(*cobra.Command, []string) { a.nodeLogin = true }
	return cmd
}

// nodeSecret returns a function that returns the local node's current secret, or nil if that node needs no login.
// The function follows a rotation of the gossip key, and keeps the last secret while the configuration is invalid.
func (a *app) nodeSecret() func() []byte {
	node := a.localNode()
	if node == nil || (node.UsersFile == "" && !node.TLS.On()) {
		return nil
	}
	var mu sync.Mutex
	loaded := time.Now()
	return func() []byte {
		mu.Lock()
		defer mu.Unlock()
		if time.Since(loaded) >= watchInterval {
			node = cmp.Or(a.localNode(), node)
			loaded = time.Now()
		}
		secret, _ := node.Gossip.Key.Derived() // validated with the configuration
		return secret
	}
}
