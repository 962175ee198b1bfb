package broker

import (
	"log/slog"
	"net"
	"time"

	"geomq/broker/consume/virtual"
	"geomq/broker/server/embedded"
	"geomq/broker/store/publish"
	"geomq/broker/upgrade"
	"geomq/geo"
	"geomq/geo/certs"
	"geomq/geo/users"
	"geomq/internal/sys/membudget"
)

// DefaultMaxPayload is the default of Config.MaxPayload.
const DefaultMaxPayload = 1 << 20

// Config describes one server of a region's cluster.
type Config struct {
	// Name is the server name, unique in the cluster, such as "us-east-1".
	Name string
	// Cluster is the region name. It is also the name of the cluster and the JetStream domain.
	Cluster string
	// Data is the directory for the logs, JetStream's streams, the server configuration and the lock file. It is created if
	// missing.
	Data string
	// Listen is host:port for clients. Port 0 selects a free port.
	Listen string
	// ClientAdvertise is the address advertised to clients, if it differs from Listen.
	ClientAdvertise string
	// NoAdvertise keeps the server from announcing the addresses of the cluster to clients.
	NoAdvertise bool

	// Brokers is the number of servers in the cluster. With 0 or 1 the server is standalone and the next two fields
	// are unused. Routes are the ClusterListen addresses of the other servers.
	Brokers       int
	ClusterListen string
	Routes        []string

	// LeafListen is host:port for leaf nodes, or empty to disable them. LeafAdvertise is the address advertised to
	// them, if it differs.
	LeafListen, LeafAdvertise string

	// MaxPayload is the largest message, headers and body together, in bytes;
	// default DefaultMaxPayload.
	MaxPayload int64
	// MaxStore limits the bytes in JetStream's streams; 0 is no limit. The caller applies it to their sum with the logs; see Broker.Stored.
	MaxStore int64
	// Memory, if not nil, bounds the buffers for publishes and deliveries.
	Memory *membudget.Budget
	// Lazy, if not nil, reports whether a log with one copy may acknowledge entries before they are synced.
	Lazy func(geo.CommitLog) bool
	// Compressed, if not nil, reports whether a log's chunks are compressed, as they are by default. A change applies when the log is opened.
	Compressed func(geo.CommitLog) bool
	// SyncStreams makes JetStream sync its streams, consumers and Raft logs before it acknowledges. It does not affect logs.
	SyncStreams bool
	// SkipElection lets Open and Restart return while an existing cluster has no meta leader. Logs do not need one.
	SkipElection bool
	// PublishLatency, if not nil, returns the function that receives samples of the time from a message's arrival at an
	// origin until the reply to its producer. That function must not block.
	PublishLatency func(geo.CommitLog) func(time.Duration)
	// Confirmer, if not nil, returns the Confirmer of a log that this region writes, or nil. It must return the same one for
	// as long as the log exists, and may be called before Open returns.
	Confirmer func(geo.CommitLog) publish.Confirmer
	// Reserved, if not nil, reports whether a producer's message may have the offset next in a log of a standalone server.
	// If not, the message waits for a while, and Reserved is called again. It must not block.
	Reserved func(id geo.CommitLog, next geo.Offset) bool
	// Ceiling, if not nil, takes the place of Reserved for the logs with one copy. The function that it returns
	// reports the last offset that a producer's message may have. That is called for each message, and must not block.
	Ceiling func(geo.CommitLog) func() geo.Offset
	// MaxAge, if not nil, returns the age at which the entries of a log with one copy expire, or 0 for never. The limit that is stored
	// with the log may be outdated after a start.
	MaxAge func(id geo.CommitLog, stored time.Duration) time.Duration
	// PermitTrim, if not nil, returns the first offset that retention must keep, given that a log's limits would remove the entries before
	// about due. It is called several times a second while they are exceeded, and must not block.
	PermitTrim func(id geo.CommitLog, due geo.Offset) geo.Offset
	// TailLost, if not nil, is called before a server starts if a log with a single copy has lost its newest entries. It must
	// durably record that the log needs recovery. An error prevents the start.
	TailLost func(geo.CommitLog) error
	// Conversion configures the conversion of a directory that an earlier release has written.
	Conversion upgrade.Conversion
	// Shut lists the topics that are blocked from the start until gate.Gate.Admit. See Broker.Block.
	Shut []geo.Topic
	// HeldReads lists the streams that clients cannot read until gate.Gate.ReleaseReads.
	HeldReads []string
	// Copied means that Data may be an older copy of itself, as after a restore. Set it at each start until Open has succeeded.
	Copied bool
	// LinkConnected, if not nil, receives each connection that has logged in as LinkUser, with the server's ID for it. It may
	// set and read socket options, and must not block.
	LinkConnected func(id uint64, conn *net.TCPConn)
	// Permit is called when Admit or Spread is about to unblock clients. An error keeps them blocked. It must not call
	// the Broker. A nil function always permits.
	Permit func() error
	// Stalled reports whether writes to Data block. The other brokers of a cluster then take over this broker's
	// leaderships, and treat it as disconnected. It must not block, and may be nil.
	Stalled func() bool
	// NoOwn, if not empty, is the reason why clients may not create streams.
	NoOwn string
	// Users lists who may connect. If it is nil, anyone may connect, with equal permissions. See Broker.SetUsers.
	Users *users.Directory
	// Groups lists the consumer groups whose members wait for admission. See gate.Gate.HoldMembers.
	Groups []string
	// Protected are the groups that are protected from the start: see gate.Gate.Protect. IsGroup
	// reports whether the consumer of such a name on a stream belongs to the group.
	Protected []string
	IsGroup   func(stream, name string) bool
	// Catalog provides the virtual streams; nil: there are none.
	Catalog virtual.Catalog
	// Secret is the input from which passwords and the subjects of queues are derived. It is the same on all servers in all
	// regions.
	Secret []byte
	// Keys are the secrets with which other nodes may connect. This node presents the first. Broker.SetKeys rotates
	// them. If Keys is empty, Secret is the only key and cannot be rotated.
	Keys [][]byte
	// Identity, if set, enables TLS on all connections. Verify also requires certificates from clients. Other servers
	// of the cluster always need one.
	Identity *certs.Identity
	Verify   bool
	// Optional also accepts plaintext connections from clients and servers.
	Optional bool
	// Log receives the server's log. By default it is discarded.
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

// embedded returns the settings of the server itself.
func (c Config) embedded() embedded.Config {
	return embedded.Config{
		Name: c.Name, Cluster: c.Cluster, Data: c.Data, Listen: c.Listen, ClientAdvertise: c.ClientAdvertise, NoAdvertise: c.NoAdvertise,
		Brokers: c.Brokers, ClusterListen: c.ClusterListen, Routes: c.Routes,
		LeafListen: c.LeafListen, LeafAdvertise: c.LeafAdvertise,
		MaxPayload: c.MaxPayload, MaxStore: c.MaxStore, SyncAlways: c.SyncStreams,
		Secret: c.Secret, Shared: c.Secret, PresentedKey: c.Secret, Identity: c.Identity, Verify: c.Verify, Optional: c.Optional, Log: c.Log,
		Users: c.Users != nil, Outdated: c.Conversion.ReportOutdated,
	}
}
