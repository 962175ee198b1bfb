package broker

import (
	"log/slog"

	"geomq/broker/embedded"
	"geomq/broker/streams"
	"geomq/geo"
	"geomq/geo/certs"
	"geomq/geo/users"
)

// DefaultMaxPayload is the largest message of a Broker whose Config names none.
const DefaultMaxPayload = 1 << 20

const (
	// Reserve is what an origin keeps free of the server's max_payload, for the
	// lines a replica adds to an entry.
	Reserve = streams.Reserve
	// LeastReserve is what those lines may take at most. Entries that geomq itself makes of
	// others, with more headers, may use the rest.
	LeastReserve = streams.LeastReserve
)

// Config describes one server of a region's cluster.
type Config struct {
	// Name is the server's, unique in the cluster, e.g. "us-east-1".
	Name string
	// Cluster is the region's name; cluster and JetStream domain are called so.
	Cluster string
	// Data is the folder for the JetStream store, the server's configuration and
	// a lock; it is created if missing.
	Data string
	// Listen is host:port for clients; port 0 takes a free one.
	Listen string
	// ClientAdvertise is the address told to clients, if it isn't Listen.
	ClientAdvertise string

	// Brokers is the number of servers in the cluster; 1 or 0 stands alone and
	// needs none of the other three. Routes are host:port of the others'
	// ClusterListen.
	Brokers          int
	ClusterListen    string
	ClusterAdvertise string
	Routes           []string

	// LeafListen is host:port for NATS servers that attach to this one as leaf nodes; empty: none may.
	// LeafAdvertise is the address told to them, if it isn't LeafListen.
	LeafListen, LeafAdvertise string

	// MaxPayload is the largest message, headers and body together, in bytes;
	// default DefaultMaxPayload.
	MaxPayload int64
	// MaxStore bounds the JetStream store, in bytes; 0 is no limit.
	MaxStore int64
	// SyncAlways makes every acknowledged entry wait for the disk. A server that stands alone
	// leaves out the logs that Lazy names; nil: none.
	SyncAlways bool
	Lazy       func(geo.CommitLog) bool
	// Shut are topics that clients can't publish to from the very start, until
	// Broker.Admit; see Broker.Shut.
	Shut []geo.Topic
	// Strange says that Data may lack what the cluster has this server keep alone: it is
	// new, a copy, or was not written to the end. Open then asks the cluster, before
	// clients of other servers can write here; that takes a start of the server more.
	Strange bool
	// Noted is set where the newest entries that this server had acknowledged with others
	// may be gone, as after a loss of power. Open then closes the logs of several copies
	// that have no leader without it: see CommitLog.Doubt. Noted tells how far a log had
	// come, and what nothing acknowledged had passed.
	Noted func(geo.CommitLog) (seen, ceiling geo.Offset)
	// Permit is asked at the moment at which Admit or Spread would let clients in; its error
	// keeps them out. It must not call the Broker. nil always permits.
	Permit func() error
	// Plain tells whether all who read what this server stores of other regions know the
	// plain form (entry.Entry.Stored), in which readers can publish it on as it is; empty says
	// that the log has no entries yet. nil: they do.
	Plain func(empty bool) bool
	// NoOwn is why clients may have no streams of their own; empty: they may.
	NoOwn string
	// Users are who may connect; nil: everybody, with the same rights. See Broker.SetUsers.
	Users *users.Directory
	// Groups are consumer groups that take turns: see Broker.TakeTurns.
	Groups []string
	// Protected are the groups that are protected from the start: see Broker.ProtectGroup. IsGroup
	// reports whether the consumer of such a name on a stream belongs to the group.
	Protected []string
	IsGroup   func(stream, name string) bool
	// Catalog provides the virtual streams; nil: there are none.
	Catalog Catalog
	// Secret is what passwords and ingest subjects are derived from, the same in
	// every server and region.
	Secret []byte
	// Keys are secrets, too: those by which other nodes may connect, of which this one shows the first. Broker.SetKeys
	// changes them. None: that is Secret, for good.
	Keys [][]byte
	// Identity, if set, encrypts every connection to the server. Verify refuses clients, too,
	// that show no certificate; the cluster's other servers have to in any case.
	Identity *certs.Identity
	Verify   bool
	// Optional has it speak in clear, too, with clients and servers that do so.
	Optional bool
	// Log gets the server's lines; default: discard.
	Log *slog.Logger
}

func (c Config) withDefaults() Config {
	if c.MaxPayload == 0 {
		c.MaxPayload = DefaultMaxPayload
	}
	if c.Catalog == nil {
		c.Catalog = emptyCatalog{}
	}
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	return c
}

func (c Config) clustered() bool { return c.Brokers > 1 }

// embedded is what the server itself has to know.
func (c Config) embedded() embedded.Config {
	return embedded.Config{
		Name: c.Name, Cluster: c.Cluster, Data: c.Data, Listen: c.Listen, ClientAdvertise: c.ClientAdvertise,
		Brokers: c.Brokers, ClusterListen: c.ClusterListen, ClusterAdvertise: c.ClusterAdvertise, Routes: c.Routes,
		LeafListen: c.LeafListen, LeafAdvertise: c.LeafAdvertise,
		MaxPayload: c.MaxPayload, MaxStore: c.MaxStore, SyncAlways: c.SyncAlways,
		Secret: c.Secret, Shared: c.Secret, Shown: c.Secret, Identity: c.Identity, Verify: c.Verify, Optional: c.Optional, Log: c.Log,
		Users: c.Users != nil,
	}
}
