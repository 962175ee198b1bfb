package embedded

import (
	"cmp"
	"fmt"
	"strings"

	"geomq/broker/access"
	"geomq/broker/log/logdef"
	"geomq/broker/server/datadir"
	"geomq/internal/sys"
)

// maxControlLine fits a producer's longest subject plus an ingest prefix and a batch reply subject.
const maxControlLine = 64 << 10

// unlimitedStore replaces the server's default limit, 75 % of the space that was free at its start. The node's disk
// thresholds apply instead. The disk's size would not do: a disk can be enlarged, and may compress its files.
const unlimitedStore = 1 << 60

// The server is configured from a file, because a reload discards options that were set in Go.

// serverConfig returns the text of the server's configuration file.
func serverConfig(c Config) (string, error) {
	host, port, err := hostPort(c.Listen)
	if err != nil {
		return "", err
	}
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	line("server_name: %q", c.Name)
	line("host: %q", host)
	line("port: %d", port)
	if c.ClientAdvertise != "" {
		line("client_advertise: %q", c.ClientAdvertise)
	}
	line("max_payload: %d", c.MaxPayload)
	line("max_pending: %d", max(64<<20, 8*c.MaxPayload))
	line("max_control_line: %d", maxControlLine)
	line("jetstream {")
	line("  store_dir: %q", c.Data)
	line("  domain: %q", c.Cluster)
	line("  max_file_store: %d", cmp.Or(max(c.MaxStore, 0), unlimitedStore))
	if c.SyncAlways {
		line("  sync_interval: always")
	}
	line("}")
	b.WriteString(access.Accounts(c.Secret, c.Cluster, c.Teams()))
	if c.LeafListen != "" {
		text, err := leafBlock(c)
		if err != nil {
			return "", err
		}
		b.WriteString(text)
	}
	if c.Clustered() {
		line("server_tags: [%q]", logdef.BrokerTag+c.Name)
		text, err := clusterBlock(c)
		if err != nil {
			return "", err
		}
		b.WriteString(text)
	}
	return b.String(), nil
}

// leafBlock returns the configuration for leaf nodes, which authenticate as clients do (package access).
func leafBlock(c Config) (string, error) {
	host, port, err := hostPort(c.LeafListen)
	if err != nil {
		return "", err
	}
	advertise := ""
	if c.LeafAdvertise != "" {
		advertise = fmt.Sprintf("  advertise: %q\n", c.LeafAdvertise)
	}
	return fmt.Sprintf("leafnodes {\n  host: %q\n  port: %d\n%s}\n", host, port, advertise), nil
}

// routePings closes the routes to a frozen or unreachable broker within 6 s, instead of the server's 90 s. Until then its
// subscriptions remain in every queue group, and their share of the requests gets no reply.
const routePings = "  ping_interval: \"2s\"\n  ping_max: 2\n"

func clusterBlock(c Config) (string, error) {
	host, port, err := hostPort(c.ClusterListen)
	if err != nil {
		return "", err
	}
	secret := access.Password(c.Shared, access.Route)
	routes := make([]string, len(c.Routes))
	for i, address := range c.Routes {
		routes[i] = "nats-route://" + access.Route + ":" + secret + "@" + address
	}
	advertise := ""
	if c.ClusterAdvertise != "" {
		advertise = fmt.Sprintf("  advertise: %q\n", c.ClusterAdvertise)
	}
	if c.NoAdvertise {
		advertise += "  no_advertise: true\n"
	}
	return fmt.Sprintf("cluster {\n  name: %q\n  host: %q\n  port: %d\n%s  authorization {user: %q, password: %q}\n  routes: %s\n%s}\n",
		c.Cluster, host, port, advertise, access.Route, secret, access.Quoted(routes), routePings), nil
}

// writeServerConfig writes the configuration, which contains passwords, to the data directory and returns its path.
func writeServerConfig(c Config) (string, error) {
	text, err := serverConfig(c)
	if err != nil {
		return "", err
	}
	path := datadir.ServerConfig(c.Data)
	return path, sys.ReplaceFile(path, []byte(text))
}
