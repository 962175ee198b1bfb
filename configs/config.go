package configs

import (
	"fmt"
	"slices"
	"time"

	"geomq/geo"
)

// Config is the configuration of one node. Addresses are host:port.
type Config struct {
	// Region is the node's region.
	Region geo.Region
	// Node is the node's name. It is unique in its region and has the syntax of a region name.
	Node string
	// Regions lists all regions of the deployment, including Region. It is the same on every node.
	Regions []geo.Region
	// Role selects whether the node holds logs or only votes.
	Role Role
	// Witnesses are sites whose nodes vote on region failover and hold only control logs. The list is the same on every
	// node.
	Witnesses []geo.Region
	// Data is the data directory. A relative path is relative to the working directory.
	Data string
	// Insecure allows unauthenticated listeners on non-loopback addresses.
	Insecure bool
	// UsersFile defines users and their permissions; see LoadUsers. If empty, no certificate has an admin role. Load
	// resolves it relative to the configuration file.
	UsersFile string
	TLS       TLS
	Listen    Listen
	Advertise Advertise
	Gossip    Gossip
	Broker    Broker
	Gateway   NodeGateway
	RocketMQ  RocketMQ
	Link      Link
	Disk      Disk
	Memory    Memory
	Scrub     Scrub
	Failover  Failover
	Own       Own
	Status    Status
	Alerts    Alerts
	Logs      []Log
}

// TLS configures encryption of all listeners and connections except gossip, which has its own key. It is disabled
// without Cert. Load resolves file names relative to the configuration file.
type TLS struct {
	// Cert and Key must be valid for all of the node's advertised hosts.
	Cert, Key string
	// CA verifies the certificates of nodes, and of clients if Verify is set.
	CA string
	// Verify requires client certificates (mTLS).
	Verify bool
	// Optional accepts both TLS and plaintext, for migrating a deployment. Verify then applies only to TLS connections.
	Optional bool
}

// On reports whether TLS is enabled.
func (t TLS) On() bool { return t.Cert != "" }

// RequiresClientCert reports whether every connection requires a client certificate.
func (t TLS) RequiresClientCert() bool { return t.On() && t.Verify && !t.Optional }

// Status configures the assessment of geomq status.
type Status struct {
	// Tolerance is the maximum lag of each log's best replica at which a region is safe to lose. Zero tolerates no lag.
	Tolerance time.Duration
}

// Own limits the JetStream resources that clients create themselves.
type Own struct {
	// Allow lets clients create streams, buckets and object stores.
	Allow bool
	// MaxBytes limits their total size in the region. Zero is a quarter of the disk, or of Broker.MaxStore if that is smaller.
	MaxBytes Bytes
	// Flush applies to all that JetStream stores, except for a stream with the persist mode async.
	Flush Flush
}

// Role is a node's role.
type Role string

const (
	// RoleRegion is a node that holds logs.
	RoleRegion Role = "region"
	// RoleWitness is a node that only votes. Its Region is one of Witnesses.
	RoleWitness Role = "witness"
)

// Sites returns all sites that have a control log: regions, then witnesses.
func (c *Config) Sites() []geo.Region { return append(slices.Clone(c.Regions), c.Witnesses...) }

// Listen has the node's listen addresses. Port 0 picks a free port.
type Listen struct {
	// NATS is for clients and for the links of other regions.
	NATS string
	// Cluster is for the other brokers of the region. A single broker does not use it.
	Cluster string
	// Gossip is for nodes of all regions, over TCP and UDP.
	Gossip string
	// Admin is for the HTTP API, metrics and health checks.
	Admin string
	// Gateway is for clients that are proxied to an available broker. Empty disables the gateway.
	Gateway string
	// Leaf is for NATS leaf nodes. Empty disables it.
	Leaf string
	// RocketMQ is for RocketMQ clients, as both name server and broker. Empty disables it.
	RocketMQ string
	// Monitor is for the broker's NATS HTTP monitoring endpoint. Empty disables it.
	Monitor string
}

// NodeGateway configures client failover for the node's gateway.
type NodeGateway struct {
	// Elsewhere lets clients fail over to other regions, where they write to those regions' logs.
	Elsewhere bool
	// Prefer ranks the other regions. Unlisted regions follow in the failover order.
	Prefer   []geo.Region
	Failback Failback
	// HomeAfter is how long the local region must be healthy before clients fail back.
	HomeAfter time.Duration
}

// Advertise has the addresses that others dial for each listener. An empty address means the listen address, which is
// known only after startup if its port is 0.
type Advertise struct {
	NATS     string
	Gossip   string
	Admin    string
	Leaf     string
	RocketMQ string
}

// Gossip configures node discovery.
type Gossip struct {
	// Join lists seed nodes in any region. One reachable node is enough.
	Join []string
	// Key encrypts gossip. It may be empty only on loopback.
	Key GossipKey
	// KeyFile is where Load reads Key from. Load then empties it, so at most one
	// of the two is set.
	KeyFile string
	// OtherKeys are also accepted, for rolling key rotation.
	OtherKeys []GossipKey
}

// Keys returns all accepted keys, starting with Key. It returns none if Key is not set.
func (g *Gossip) Keys() (keys [][]byte, err error) {
	for i, k := range append([]GossipKey{g.Key}, g.OtherKeys...) {
		key, err := k.Bytes()
		if err != nil {
			return nil, fmt.Errorf("gossip key %d: %w", i+1, err)
		}
		if key != nil {
			keys = append(keys, key)
		}
	}
	return keys, nil
}

// Broker describes the brokers of the node's region.
type Broker struct {
	// Routes are the cluster addresses of the region's other brokers.
	Routes []string
	// Brokers is how many brokers the region's cluster has.
	Brokers int
	// Nodes lists the nodes of a master-slave region, preferred master first; see ModeAsync and ModeSync. It is empty if the region
	// is one cluster.
	Nodes []string
	// Witness optionally names a node of another region that votes in master elections.
	Witness string
	// NoAdvertise keeps a cluster from announcing its brokers' addresses to clients, which would otherwise reconnect to
	// them directly instead of through a gateway that passes TLS through.
	NoAdvertise bool
	// MaxPayload is the largest message that clients may publish.
	MaxPayload Bytes
	// MaxStore limits the broker's disk usage. Zero is unlimited.
	MaxStore Bytes
	// OpenWait is how long the recovery of a log that may have lost its newest entries waits for unreachable regions
	// before it proceeds without them.
	OpenWait time.Duration
}

// Clustered reports whether the region's brokers form a cluster.
func (b *Broker) Clustered() bool { return b.Brokers > 1 }

// Elects reports whether the region is master-slave and elects its master.
func (b *Broker) Elects() bool { return len(b.Nodes) > 0 }

// Copies returns the default replication factor for mode sync.
func (b *Broker) Copies() int {
	if b.Brokers >= maxCopies {
		return maxCopies
	}
	return syncBrokers
}

// Disk sets the free-space thresholds, in percent of the data directory's file system, at which a node stops writing.
type Disk struct {
	// StopReplicas is the threshold at which replication to the node stops.
	StopReplicas int
	// FenceOrigins is the threshold at which producers are rejected.
	FenceOrigins int
}

// Memory configures the memory budget of a node.
type Memory struct {
	// Limit is the budget, unless the cgroup or GOMEMLIMIT has a lower limit. Zero sets none.
	Limit Bytes
}

// Scrub configures background verification of sealed entries.
type Scrub struct {
	// Rate is the maximum bytes read per second. Zero disables scrubbing.
	Rate Bytes
}

// Failover configures region failover and failback.
type Failover struct {
	// Takeover selects automatic or manual failover.
	Takeover Takeover
	// OnSilence applies to two regions without a witness, which cannot distinguish a failure from a partition.
	OnSilence OnSilence
	// DownAfter is how long a region must be unreachable before a voter considers it down.
	DownAfter time.Duration
	// Failback selects automatic or manual failback.
	Failback Failback
	// HomeAfter is how long a region must be healthy before automatic failback.
	HomeAfter time.Duration
}

// Takeover is the failover policy.
type Takeover string

const (
	// TakeoverAuto lets a majority decide.
	TakeoverAuto Takeover = "auto"
	// TakeoverManual requires an operator.
	TakeoverManual Takeover = "manual"
)

// OnSilence is what one of two voters does when the other is unreachable.
type OnSilence string

const (
	// SilenceWait waits for an operator.
	SilenceWait OnSilence = "wait"
	// SilenceTakeover fails over, although both regions may still be running.
	SilenceTakeover OnSilence = "takeover"
)

// Link configures the links that replicate other regions' logs to this node.
type Link struct {
	// Credit limits a link's bytes in memory and in flight.
	Credit Bytes
	// Frame is the uncompressed size of a frame.
	Frame Bytes
	// Compression is the algorithm requested from the source.
	Compression Compression
	// AlwaysZstd is set if the file names zstd explicitly. Otherwise a link with CompressionZstd sends stored chunks
	// while its path has room.
	AlwaysZstd bool
	// HostCongestion keeps the host's TCP congestion control for links, instead of selecting BBR.
	HostCongestion bool
	// Heartbeat is how often an idle link reports its head.
	Heartbeat time.Duration
	// Via overrides the advertised addresses of other regions and witnesses, for example with a tunnel or proxy.
	Via map[geo.Region]string
}

// Log is a named set of topics with one policy. Each of its Regions is an origin
// of its own CommitLog, NAME@REGION, and holds a replica of all the others.
type Log struct {
	Name geo.LogName
	// Topics must not overlap any other topic of any log.
	Topics []geo.Topic
	// Aliases are additional stream names of the log. Logs derived from it do not inherit them.
	Aliases []Alias
	// Regions is the subset of Config.Regions that holds the log.
	Regions []geo.Region
	Mode    Mode
	// Copies is the replication factor for ModeSync, 3 or 5. Zero means Broker.Copies.
	Copies int
	Flush  Flush
	// ConfirmsSynced is set if the file names flush: sync explicitly. Only replicas that sync then count for Confirm. The default does
	// not demand that, because a region of 0.5.0 does not sync by default.
	ConfirmsSynced bool
	Retention      Retention
	// DedupeWindow is how long a broker remembers Nats-Msg-Id values. It stays zero if it is not set, because only a value that
	// is set also limits the time in which groups compare copies. See EffectiveDedupeWindow.
	DedupeWindow time.Duration
	// Later is the maximum delay of delayed messages. Zero disables them.
	Later time.Duration
	// View merges all origins into NAME@all, each key once, in every region.
	View bool
	// Broadcast delivers the new entries of all origins to core NATS subscribers. Logs derived from this one do not inherit it.
	Broadcast bool
	// Uncompressed stores the log's new chunks raw in this region. The file says compress: false.
	Uncompressed bool
	// HoldOrphans leaves the log's orphaned messages in the ledger until an operator republishes or discards them. It also applies
	// to its dead letters and delayed messages.
	HoldOrphans bool
	// SlaveReads lets clients read the log at a region's slaves, too.
	SlaveReads      bool
	MaxUnreplicated MaxUnreplicated
	Confirm         Confirm
	// Queues is the number of CommitLogs per origin.
	Queues int
	// Key selects an entry's queue.
	Key Key
	// Home is the only region that writes the log, and History is the number of entries kept per subject. They apply
	// only to the logs of KV buckets, which are created by operations and not in the file.
	Home    geo.Region
	History int
}

// Origins returns the regions that write the log.
func (l *Log) Origins() []geo.Region {
	if l.Home != "" {
		return []geo.Region{l.Home}
	}
	return l.Regions
}

// Key is the partition key. Entries with the same key go to the same queue and stay in order.
type Key struct {
	// Token is the 1-based subject token to use. Zero means the whole subject. Entries without that token go to any
	// queue.
	Token int
	// Header names a header to use instead of the subject. Entries without it go to any queue.
	Header string
}

// Spread returns the log's partitioning.
func (l *Log) Spread() geo.Spread {
	if l.Queues <= 1 {
		return geo.Spread{}
	}
	return geo.Spread{Queues: l.Queues, Key: l.Key.Token, Header: l.Key.Header}
}

// CommitLogs lists the log's CommitLogs that origin writes.
func (l *Log) CommitLogs(origin geo.Region) []geo.CommitLog {
	return l.Spread().CommitLogs(l.Name, origin)
}

// MaxUnreplicated limits the data lost if the origin's region fails.
type MaxUnreplicated struct {
	// Entries limits the entries that are in fewer than Regions other regions. Zero is unlimited.
	Entries int64
	Regions int
	// Action applies when the limit is exceeded.
	Action Action
}

// Action is the response to exceeding MaxUnreplicated.
type Action string

const (
	// ActionWarn reports a problem in the status.
	ActionWarn Action = "warn"
	// ActionSlow also makes gateways apply backpressure, starting at half the limit.
	ActionSlow Action = "slow"
	// ActionRefuse also rejects producers until links have caught up.
	ActionRefuse Action = "refuse"
)

// Retention limits a log's size and age. Zero fields are unlimited.
type Retention struct {
	MaxAge     time.Duration
	MaxBytes   Bytes
	MaxEntries int64
	// Hard applies the limits even to messages that a group or a region still needs.
	Hard bool
}

// Mode selects how a region's brokers store an entry before acknowledging it.
type Mode string

const (
	// ModeSingle stores it on one broker.
	ModeSingle Mode = "single"
	// ModeMultiMaster stores it on one broker and spreads a log's queues across brokers.
	ModeMultiMaster Mode = "multi-master"
	// ModeAsync stores it on the master of Broker.Nodes. Slaves replicate asynchronously and elect a new master if it
	// fails.
	ModeAsync Mode = "async"
	// ModeSync stores it on a Raft quorum of 3 or 5 brokers, or on the master and the only slave of Broker.Nodes.
	ModeSync Mode = "sync"
)

// Flush says whether an entry reaches the disk before it is acknowledged.
type Flush string

const (
	// FlushAsync acknowledges from the page cache.
	FlushAsync Flush = "async"
	// FlushSync acknowledges after fsync.
	FlushSync Flush = "sync"
)

// Compression is a frame compression algorithm.
type Compression string

const (
	CompressionZstd Compression = "zstd"
	CompressionS2   Compression = "s2"
	CompressionNone Compression = "none"
)
