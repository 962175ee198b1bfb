package embedded

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strconv"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/streams"
	"geomq/geo"
	"geomq/geo/certs"
)

// Config describes a server of a region's cluster. Fields that aren't explained are as in
// broker.Config.
type Config struct {
	Name, Cluster, Data, Listen, ClientAdvertise string

	Brokers                         int
	ClusterListen, ClusterAdvertise string
	Routes                          []string
	LeafListen, LeafAdvertise       string

	MaxPayload, MaxStore int64
	SyncAlways           bool
	// Passwords follow from secrets: from Secret those of this process, from Shared those of the cluster's servers
	// among each other, and from Shown what others are asked with.
	Secret, Shared, Shown []byte
	Identity              *certs.Identity
	Verify, Optional      bool
	Users                 bool // clients may be users, who can show certificates in any case
	Log                   *slog.Logger

	// Teams are accounts that have a JetStream of their own.
	Teams func() []string
	// Before may change the options of each server before it is made.
	Before func(*server.Options) error
	// Install brings to each server, before it starts, what stands before clients, and calls use
	// when it is to be the one that runs.
	Install func(s *server.Server, use func()) error
}

// Clustered tells whether the server is one of several.
func (c Config) Clustered() bool { return c.Brokers > 1 }

// Validate reports every problem at once; the error wraps ErrConfig.
func (c Config) Validate() error {
	var all []error
	complain := func(format string, args ...any) { all = append(all, fmt.Errorf(format, args...)) }
	if c.Name == "" {
		complain("the server has no name")
	}
	if _, err := geo.ParseRegion(c.Cluster); err != nil {
		complain("cluster: %w", err)
	}
	if c.Data == "" {
		complain("there is no data folder")
	}
	if len(c.Secret) == 0 {
		complain("there is no secret to derive passwords from")
	}
	if c.MaxPayload <= streams.Reserve {
		complain("max payload %d does not exceed the %d bytes kept free for replicas", c.MaxPayload, streams.Reserve)
	}
	if _, _, err := hostPort(c.Listen); err != nil {
		complain("client address: %w", err)
	}
	if c.LeafListen != "" {
		if _, _, err := hostPort(c.LeafListen); err != nil {
			complain("address for leaf nodes: %w", err)
		}
	}
	if c.Clustered() {
		if _, _, err := hostPort(c.ClusterListen); err != nil {
			complain("cluster address: %w", err)
		}
		if len(c.Routes) == 0 {
			complain("a cluster of %d brokers needs routes", c.Brokers)
		}
	}
	if len(all) > 0 {
		return fmt.Errorf("%w: %w", ErrConfig, errors.Join(all...))
	}
	return nil
}

// hostPort takes an address apart; port 0 becomes -1, the server's word for a
// free one.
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
