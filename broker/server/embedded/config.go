package embedded

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strconv"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/logdef"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/geo/certs"
)

// Config describes a server of a region's cluster. See broker.Config for the undocumented fields.
type Config struct {
	Name, Cluster, Data, Listen, ClientAdvertise string

	Brokers                         int
	ClusterListen, ClusterAdvertise string
	Routes                          []string
	NoAdvertise                     bool
	LeafListen, LeafAdvertise       string

	MaxPayload, MaxStore int64
	SyncAlways           bool
	// Passwords are derived from Secret for this process's connections, from Shared for routes, and from PresentedKey for
	// connections to other servers.
	Secret, Shared, PresentedKey []byte
	Identity                     *certs.Identity
	Verify, Optional             bool
	Users                        bool // clients may be listed users, who can always present certificates
	Log                          *slog.Logger

	// Keys, if set, returns the current keys that endorse the certificates of routes, primary first. The default is Shared.
	Keys func() [][]byte
	// SharingKey, if set, returns the key with which Shared is encrypted for new brokers, or nil if it must not be sent yet.
	SharingKey func() []byte
	// Converting is set for a server whose Before may turn JetStream off.
	Converting bool
	// Outdated, if set, is called when a peer is refused because it runs 0.5.0 or an earlier release.
	Outdated func()
	// CanSkipElection, if set, reports whether a start may complete while JetStream's cluster has no meta leader.
	CanSkipElection func() bool
	// Parts is that of jsapi.Config.
	Parts jsapi.Parts
	// Failing, if set, returns another reason why the server must be restarted.
	Failing func() error
	// Teams returns the team accounts, which have JetStream enabled.
	Teams func() []string
	// Before may modify the options before each server is created.
	Before func(*server.Options) error
	// Install hooks the gate into each server before it starts, and calls use to make it the current server.
	Install func(s *server.Server, use func()) error
	// Recovered, if set, is called when a server has recovered its streams, before it accepts connections.
	Recovered func()
	// Leading, if set, is called when a server of a cluster has been elected leader of a stream in any account,
	// before it accepts publishes.
	Leading func(s *server.Server, account, stream string)
}

// Clustered reports whether the server is part of a cluster.
func (c Config) Clustered() bool { return c.Brokers > 1 }

// Validate reports every problem at once; the error wraps ErrConfig.
func (c Config) Validate() error {
	var all []error
	addErr := func(format string, args ...any) { all = append(all, fmt.Errorf(format, args...)) }
	if c.Name == "" {
		addErr("the server has no name")
	}
	if _, err := geo.ParseRegion(c.Cluster); err != nil {
		addErr("cluster: %w", err)
	}
	if c.Data == "" {
		addErr("no data directory is set")
	}
	if len(c.Secret) == 0 {
		addErr("no secret is set to derive passwords from")
	}
	if c.MaxPayload <= logdef.Reserve {
		addErr("max payload %d does not exceed the %d bytes reserved for replicas", c.MaxPayload, logdef.Reserve)
	}
	if _, _, err := hostPort(c.Listen); err != nil {
		addErr("client address: %w", err)
	}
	if c.LeafListen != "" {
		if _, _, err := hostPort(c.LeafListen); err != nil {
			addErr("address for leaf nodes: %w", err)
		}
	}
	if c.Clustered() {
		if _, _, err := hostPort(c.ClusterListen); err != nil {
			addErr("cluster address: %w", err)
		}
		if len(c.Routes) == 0 {
			addErr("a cluster of %d brokers needs routes", c.Brokers)
		}
	}
	if len(all) > 0 {
		return fmt.Errorf("%w: %w", ErrConfig, errors.Join(all...))
	}
	return nil
}

// hostPort splits an address. Port 0 becomes -1, with which the server selects a free port.
func hostPort(address string) (host string, port int, err error) {
	host, text, err := net.SplitHostPort(address)
	if err != nil {
		return "", 0, err
	}
	port, err = strconv.Atoi(text)
	if err != nil || port < 0 || port > 65535 {
		return "", 0, fmt.Errorf("%q is not a port", text)
	}
	if port == 0 {
		port = -1
	}
	return host, port, nil
}
