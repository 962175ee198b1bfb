package configs

import (
	"fmt"
	"slices"
	"time"

	"geomq/geo"
)

// Config is the configuration of one node. Addresses are host:port.
type Config struct {
	// Region is where the node stands.
	Region geo.Region
	// Node is the node's name, unique in its region and written like a region's.
	Node string
	// Regions are all regions of the deployment, Region included. Every node
	// carries the same list.
	Regions []geo.Region
	// Role says whether the node has logs, or only votes.
	Role Role
	// Witnesses are places whose nodes only vote: they count in decisions about
	// regions, and hold nothing but control logs. Every node carries the same list.
	Witnesses []geo.Region
	// Data is the folder of everything the node keeps. A relative path counts
	// from the working directory of the process.
	Data string
	// Insecure allows listeners beyond loopback at which anybody may connect.
	Insecure bool
	// UsersFile lists who may do what, see LoadUsers; empty: anybody who connects has the same
	// rights. Load makes its name count from the folder of the configuration.
	UsersFile string
	TLS       TLS
	Listen    Listen
	Advertise Advertise
	Gossip    Gossip
	Broker    Broker
	Gateway   Way
	Link      Link
	Disk      Disk
	Scrub     Scrub
	Failover  Failover
	Own       Own
	Status    Status
	Alerts    Alerts
	Logs      []Log
}

// TLS says how the node's listeners and connections are encrypted, those for gossip apart,
// which has a key. Without Cert they aren't. Load makes the names of files count from the
// folder of the configuration.
type TLS struct {
	// Cert and Key are for all hosts by which others reach the node.
	Cert, Key string
	// CA signs the certificates of nodes, and of clients where Verify is set.
	CA string
	// Verify lets nobody in without a certificate.
	Verify bool
	// Optional has the node speak TLS with those who do, and in clear with all others, while
	// a deployment is changed over. Verify is for the first then.
	Optional bool
}

// On tells whether connections are encrypted.
func (t TLS) On() bool { return t.Cert != "" }

// Proves tells whether everybody who connects has to show a certificate.
func (t TLS) Proves() bool { return t.On() && t.Verify && !t.Optional }

// Status says how geomq status judges.
type Status struct {
	// Tolerance is how far the best copy of each of a region's logs may be behind while the
	// region counts as safe to lose; 0 is not at all.
	Tolerance time.Duration
}

// Own says what clients may have beside the logs.
type Own struct {
	// Allow lets them make streams, buckets and object stores of their own.
	Allow bool
	// MaxBytes is what these may keep together in the region; 0 is as much as the disk has.
	MaxBytes Bytes
}

// Role is what a node is there for.
type Role string

const (
	// RoleRegion is a node of a region, with logs.
	RoleRegion Role = "region"
	// RoleWitness is a node that only votes. Its Region is one of Witnesses.
	RoleWitness Role = "witness"
)

// Parties are all places with a control log of their own: regions, then witnesses.
func (c *Config) Parties() []geo.Region { return append(slices.Clone(c.Regions), c.Witnesses...) }

// Listen says where the node accepts connections. Port 0 picks a free port.
type Listen struct {
	// NATS is for clients and for the links of other regions.
	NATS string
	// Cluster is for the other brokers of the region; unused by a sole broker.
	Cluster string
	// Gossip is for nodes of all regions, over TCP and UDP.
	Gossip string
	// Admin is for the HTTP API, metrics and health checks.
	Admin string
	// Gateway is for clients that are to be taken to whichever broker of the region
	// serves; empty starts no gateway.
	Gateway string
	// Leaf is for other NATS servers, which attach as leaf nodes; empty: none may.
	Leaf string
	// Monitor is for NATS's own monitoring of the broker, over HTTP; empty: there is none.
	Monitor string
}

// Way says where the node's gateway takes clients while their own region doesn't
// serve.
type Way struct {
	// Elsewhere lets them go to other regions. There they write those regions' logs.
	Elsewhere bool
	// Prefer orders the other regions; those it doesn't name follow by round trip.
	Prefer   []geo.Region
	Failback Failback
	// HomeAfter is for how long the own region must have been well before clients are
	// taken back to it.
	HomeAfter time.Duration
}

// Advertise says what others dial to reach the listener of the same name. An
// empty address stands for the one listened on, which is not known before the
// start where its port is 0.
type Advertise struct {
	NATS   string
	Gossip string
	Admin  string
	Leaf   string
}

// Gossip says how nodes find each other.
type Gossip struct {
	// Join names members of any region; one that answers is enough.
	Join []string
	// Key encrypts gossip; empty means none, which only loopback may do.
	Key GossipKey
	// KeyFile is where Load reads Key from. Load then empties it, so at most one
	// of the two is set.
	KeyFile string
	// OtherKeys are understood, too, while the key is changed on one node after the other.
	OtherKeys []GossipKey
}

// Keys are all that are understood; the first one is Key. There are none without it.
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
	// Routes are cluster addresses of other brokers in the region; empty for a
	// sole broker.
	Routes []string
	// Brokers is how many brokers the region's cluster has.
	Brokers int
	// Nodes are the region's nodes where each has a broker and copies of its own, the
	// preferred master first; see ModeAsync. Empty where the region is one cluster.
	Nodes []string
	// Witness is a node of another region that has a vote when Nodes elect their master;
	// empty: none.
	Witness string
	// MaxPayload is the largest message that clients may publish.
	MaxPayload Bytes
	// MaxStore bounds what the broker keeps on disk; 0 is as much as fits.
	MaxStore Bytes
	// OpenWait is how long a log whose newest entries this node may have lost
	// waits for the regions that could still have them, before it opens without.
	OpenWait time.Duration
}

// Clustered tells whether the region's brokers are one cluster.
func (b *Broker) Clustered() bool { return b.Brokers > 1 }

// Elects tells whether the region's nodes have brokers of their own, and elect their master.
func (b *Broker) Elects() bool { return len(b.Nodes) > 0 }

// Copies is how many of the region's brokers keep what waits for a majority, unless a
// log says otherwise.
func (b *Broker) Copies() int {
	if b.Brokers >= mostCopies {
		return mostCopies
	}
	return syncBrokers
}

// Disk says at how little free space, in percent of the data folder's file
// system, a node stops writing before the disk is full.
type Disk struct {
	// StopReplicas is where links stop pulling.
	StopReplicas int
	// FenceOrigins is where producers are refused.
	FenceOrigins int
}

// Scrub says how sealed entries are read again in the background.
type Scrub struct {
	// Rate is how many bytes a second are read at most; 0 turns it off.
	Rate Bytes
}

// Failover says what happens when a region is lost, and when it returns.
type Failover struct {
	// Takeover says whether another region stands in by itself.
	Takeover Takeover
	// OnSilence is for two regions without a witness, where neither can tell whether
	// the other one is dead or cut off.
	OnSilence OnSilence
	// DownAfter is the silence after which a voter counts a region as lost.
	DownAfter time.Duration
	// Failback says whether work comes home by itself.
	Failback Failback
	// HomeAfter is for how long a region must have been well before that.
	HomeAfter time.Duration
}

// Takeover says who decides that another region does a lost one's work.
type Takeover string

const (
	// TakeoverAuto lets a majority decide.
	TakeoverAuto Takeover = "auto"
	// TakeoverManual leaves it to a person.
	TakeoverManual Takeover = "manual"
)

// OnSilence is what one of two voters does when the other one is silent.
type OnSilence string

const (
	// SilenceWait waits for a person.
	SilenceWait OnSilence = "wait"
	// SilenceTakeover stands in, though both may run.
	SilenceTakeover OnSilence = "takeover"
)

// Link holds the terms of the links by which this node pulls other regions' logs.
type Link struct {
	// Credit is what a link may hold in memory and on the way.
	Credit Bytes
	// Frame is how much one frame holds before compression.
	Frame Bytes
	// Compression is asked of the source.
	Compression Compression
	// Heartbeat is how often a link that carries nothing reports its head.
	Heartbeat time.Duration
	// Via is where links into a region are dialled instead of the addresses that
	// its nodes advertise: a tunnel or proxy between sites. It names other regions
	// and witnesses only; those it doesn't name are dialled as advertised.
	Via map[geo.Region]string
}

// Log is a named set of topics with one policy. Each of its Regions is an origin
// of its own CommitLog, NAME@REGION, and holds a replica of all the others.
type Log struct {
	Name geo.LogName
	// Topics overlap with no other topic of any log.
	Topics []geo.Topic
	// Aliases are additional stream names of the log. Logs derived from it do not inherit them.
	Aliases []Alias
	// Regions have the log: a subset of Config.Regions.
	Regions []geo.Region
	Mode    Mode
	// Copies is how many brokers of a region keep an entry in ModeSync, 3 or 5; 0 is
	// Broker.Copies.
	Copies    int
	Flush     Flush
	Retention Retention
	// DedupeWindow is how long a broker remembers Nats-Msg-Id values.
	DedupeWindow time.Duration
	// Later is how long messages may wait for their time before they come into the log; 0: none does.
	Later time.Duration
	// View merges all origins into NAME@all, each key once, in every region.
	View bool
	// Broadcast delivers the new entries of all origins to core NATS subscribers. Logs derived from this one do not inherit it.
	Broadcast bool
	// SlaveReads lets clients read the log at a region's slaves, too.
	SlaveReads      bool
	MaxUnreplicated MaxUnreplicated
	// Queues is how many CommitLogs each origin has of the log.
	Queues int
	// Key says which of them an entry goes to.
	Key Key
	// Home is the only region that writes the log, and History how many of the newest entries of each
	// subject it keeps. Only logs of KV buckets have them, which orders make and no file.
	Home    geo.Region
	History int
}

// Origins are the regions that write the log.
func (l *Log) Origins() []geo.Region {
	if l.Home != "" {
		return []geo.Region{l.Home}
	}
	return l.Regions
}

// Key is what entries have in common that stay in one queue, and so in order.
type Key struct {
	// Token is which token of the subject it is, counted from 1; 0 is the whole
	// subject. Entries without that token go to any queue.
	Token int
	// Header names the header that it is instead; empty: the subject tells. Entries
	// without that header go to any queue.
	Header string
}

// Spread says how the log's entries are spread over its queues.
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

// MaxUnreplicated bounds what the loss of the origin's region would take.
type MaxUnreplicated struct {
	// Entries is how many may be in fewer than Regions other regions; 0 is no limit.
	Entries int64
	Regions int
	// Action is what happens beyond.
	Action Action
}

// Action is what a region does when more entries than allowed are nowhere else.
type Action string

const (
	// ActionWarn says so in the status.
	ActionWarn Action = "warn"
	// ActionSlow has gateways hold producers back as well, from half of the limit on.
	ActionSlow Action = "slow"
	// ActionRefuse refuses producers as well, until links have caught up.
	ActionRefuse Action = "refuse"
)

// Retention says when the oldest entries go; a zero field sets no limit.
type Retention struct {
	MaxAge     time.Duration
	MaxBytes   Bytes
	MaxEntries int64
}

// Mode is how many brokers of a region keep an entry before it is acknowledged.
type Mode string

const (
	// ModeSingle keeps it on one broker.
	ModeSingle Mode = "single"
	// ModeMultiMaster keeps it on one broker, each queue of a log on another one.
	ModeMultiMaster Mode = "multi-master"
	// ModeAsync keeps it on the master of Broker.Nodes; the others copy it, and one of
	// them is elected master when that one dies.
	ModeAsync Mode = "async"
	// ModeSync keeps it on a majority of 3 or 5 brokers, by Raft.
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

// Compression is how frames are packed.
type Compression string

const (
	CompressionZstd Compression = "zstd"
	CompressionS2   Compression = "s2"
	CompressionNone Compression = "none"
)
