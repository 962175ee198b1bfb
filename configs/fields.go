package configs

// field is one field of a mapping. The tables below define all keys, and drive decoding, encoding, suggestions and
// Reference.
type field struct {
	key   string
	value value
	// derived describes the default if it is not a constant.
	derived string
	text    string
}

// unlimited describes the default of a limit.
const unlimited = "no limit"

// section is a mapping with known fields.
type section []field

func (c *Config) fields() section {
	return section{
		{"region", textOf(&c.Region), "required", "The node's region: a DNS label such as us-east."},
		{"node", textOf(&c.Node), "REGION-1", "The node's name, unique in its region."},
		{"regions", textsOf(&c.Regions), "[REGION]", "All regions of the deployment, the same list on every node; 64 at most."},
		{"role", enumOf(&c.Role), "", "region: a node that holds logs; witness: a node that only votes."},
		{"witnesses", textsOf(&c.Witnesses), "none", "Sites whose nodes only vote, the same list on every node."},
		{"data", textOf(&c.Data), "required", "The node's data directory."},
		{"insecure", flagOf(&c.Insecure), "", "Allow unauthenticated listeners on non-loopback addresses."},
		{"users_file", textOf(&c.UsersFile), "none", "File with users, teams and their permissions; reloaded when it changes. Relative to this file."},
		{"tls", c.TLS.fields(), "", ""},
		{"listen", c.Listen.fields(), "", ""},
		{"advertise", c.Advertise.fields(), "", ""},
		{"gossip", c.Gossip.fields(), "", ""},
		{"broker", c.Broker.fields(), "", ""},
		{"gateway", c.Gateway.fields(), "", ""},
		{"rocketmq", c.RocketMQ.fields(), "", ""},
		{"link", c.Link.fields(), "", ""},
		{"disk", c.Disk.fields(), "", ""},
		{"memory", c.Memory.fields(), "", ""},
		{"scrub", c.Scrub.fields(), "", ""},
		{"failover", c.Failover.fields(), "", ""},
		{"own", c.Own.fields(), "", ""},
		{"status", c.Status.fields(), "", ""},
		{"alerts", c.Alerts.fields(), "", ""},
		{"logs", logsOf(&c.Logs), "", ""},
	}
}

func (s *Status) fields() section {
	return section{
		{"tolerance", spanOf(&s.Tolerance), "", "Maximum lag of a log's best replica at which its region is safe to lose, 2s to 1h; 0 tolerates no lag."},
	}
}

func (t *TLS) fields() section {
	return section{
		{"cert", textOf(&t.Cert), "none", "The node's certificate file, valid for all its advertised hosts; enables TLS on all connections."},
		{"key", textOf(&t.Key), "none", "Key file of cert."},
		{"ca", textOf(&t.CA), "none", "File of the CAs that sign node and client certificates; required with cert."},
		{"verify", flagOf(&t.Verify), "", "Whether clients must also present a certificate (mTLS); otherwise anyone may connect."},
		{"optional", flagOf(&t.Optional), "", "Accept both TLS and plaintext, for a rolling migration to TLS."},
	}
}

func (l *Listen) fields() section {
	return section{
		{"nats", textOf(&l.NATS), "", "Where clients and the links of other regions connect; port 0 picks a free one."},
		{"cluster", textOf(&l.Cluster), "", "Where the other brokers of the region connect; unused by a single broker."},
		{"gossip", textOf(&l.Gossip), "", "Where nodes of all regions gossip, over TCP and UDP."},
		{"admin", textOf(&l.Admin), "", "Address of the HTTP API, metrics and health checks."},
		{"gateway", textOf(&l.Gateway), "none", "Address of a gateway that proxies clients to an available broker of the region."},
		{"leaf", textOf(&l.Leaf), "none", "Where other NATS servers attach as leaf nodes, e.g. 0.0.0.0:7422."},
		{"rocketmq", textOf(&l.RocketMQ), "none", "Where RocketMQ clients connect, as name server and broker, e.g. 0.0.0.0:9876."},
		{"monitor", textOf(&l.Monitor), "none", "Address of the broker's NATS monitoring endpoint, for nats-top and exporters."},
	}
}

func (w *NodeGateway) fields() section {
	return section{
		{"elsewhere", flagOf(&w.Elsewhere), "", "Whether listen.gateway fails clients over to other regions while this one is unavailable."},
		{"prefer", textsOf(&w.Prefer), "the failover order", "The order in which other regions are tried. Regions that lack logs of this region come last."},
		{"failback", enumOf(&w.Failback), "", "auto: move clients back when this region is healthy again; manual: leave them."},
		{"home_after", spanOf(&w.HomeAfter), "", "How long the region must be healthy before failback, 1s to 1h."},
	}
}

func (a *Advertise) fields() section {
	const derived = "the listen address"
	return section{
		{"nats", textOf(&a.NATS), derived, "The address that others dial for listen.nats; required with 0.0.0.0 or [::]."},
		{"gossip", textOf(&a.Gossip), derived, "The address that others dial for listen.gossip; required with 0.0.0.0 or [::]."},
		{"admin", textOf(&a.Admin), derived, "The address that others dial for listen.admin; required with 0.0.0.0 or [::]."},
		{"leaf", textOf(&a.Leaf), derived, "The address that leaf nodes dial for listen.leaf; required with 0.0.0.0 or [::]."},
		{"rocketmq", textOf(&a.RocketMQ), derived, "The address that RocketMQ clients dial for listen.rocketmq; required with 0.0.0.0 or [::]."},
	}
}

func (g *Gossip) fields() section {
	return section{
		{"join", textsOf(&g.Join), "none", "Seed nodes in any region; one reachable node is enough."},
		{"key", textOf(&g.Key), "none", "Base64 of 16, 24 or 32 bytes, the same on every node; required on non-loopback addresses."},
		{"key_file", textOf(&g.KeyFile), "none", "File that holds the key, instead of key; relative to this file."},
		{"other_keys", textsOf(&g.OtherKeys), "none", "Additional keys that are accepted during a rolling key rotation."},
	}
}

func (b *Broker) fields() section {
	return section{
		{"routes", textsOf(&b.Routes), "none", "Cluster addresses of other brokers in this region."},
		{"brokers", integerOf(&b.Brokers), "", "How many brokers the region has: one, or 3 to 64."},
		{"nodes", textsOf(&b.Nodes), "none", "For a master and slaves: the region's nodes, the preferred master first; the same list on each."},
		{"witness", witnessName{textOf(&b.Witness)}, "none", "For a master and slaves: a node of another region that votes when the nodes elect their master."},
		{"no_advertise", optionalFlagOf(&b.NoAdvertise), "false", "Whether a cluster hides its brokers' addresses from clients; required behind a gateway that passes TLS through."},
		{"max_payload", sizeOf(&b.MaxPayload), "", "The largest message, 64KiB to 8MiB."},
		{"max_store", sizeOf(&b.MaxStore), "", "Limit on the size of the broker's messages before compression; 0 is unlimited."},
		{"open_wait", spanOf(&b.OpenWait), "", "How long a log that may have lost its newest entries waits for regions that could have them, up to 1h."},
	}
}

func (d *Disk) fields() section {
	return section{
		{"stop_replicas", integerOf(&d.StopReplicas), "", "Percent of free disk space at which replication to the node stops, 1 to 50."},
		{"fence_origins", integerOf(&d.FenceOrigins), "", "Percent of free disk space at which producers are refused, below stop_replicas."},
	}
}

func (m *Memory) fields() section {
	return section{
		{"limit", optionalSizeOf(&m.Limit), "0", "The node's memory budget; 0 sets none. A lower limit of the cgroup or in GOMEMLIMIT takes precedence."},
	}
}

func (s *Scrub) fields() section {
	return section{
		{"rate", sizeOf(&s.Rate), "", "Bytes per second that are verified against their seals in the background; 0 disables it."},
	}
}

func (f *Failover) fields() section {
	return section{
		{"takeover", enumOf(&f.Takeover), "", "auto: fail over when a majority declares a region down; manual: an operator decides."},
		{"on_silence", enumOf(&f.OnSilence), "", "For two regions without a witness: wait for an operator, or takeover even though both may be running."},
		{"down_after", spanOf(&f.DownAfter), "", "How long a region must be unreachable to be declared down, 2s to 1h."},
		{"failback", enumOf(&f.Failback), "", "auto: fail back when the region is healthy again; manual: an operator decides."},
		{"home_after", spanOf(&f.HomeAfter), "", "How long a region must be healthy before failback, 1s to 1d."},
	}
}

func (o *Own) fields() section {
	return section{
		{"allow", flagOf(&o.Allow), "", "Whether clients may create their own streams, buckets and object stores, which are not replicated to other regions."},
		{"max_bytes", sizeOf(&o.MaxBytes), "", "Limit on their total size; 0 is a quarter of the disk, or of broker.max_store if that is smaller."},
		{"flush", enumOf(&o.Flush), "", "For those streams and their consumers. async: acknowledge from the page cache, as plain NATS does; sync: after fsync."},
	}
}

func (l *Link) fields() section {
	return section{
		{"credit", sizeOf(&l.Credit), "", "Bytes that a link may have in flight and in memory, 1MiB to 1GiB. The default shrinks to fit a memory budget, and grows up to 48MiB on high-latency paths."},
		{"frame", sizeOf(&l.Frame), "", "Uncompressed size of a frame, 64KiB to 256KiB."},
		{"compression", linkCompression{l}, "zstd", "zstd, s2 or none. If it is not set, a link sends stored chunks while its path has room."},
		{"host_congestion", optionalFlagOf(&l.HostCongestion), "false", "Keep the host's TCP congestion control for new link connections, instead of selecting BBR."},
		{"heartbeat", spanOf(&l.Heartbeat), "", "Heartbeat interval of an idle link, 100ms to 10s."},
		{"via", addressOverridesOf(&l.Via), "none", "REGION: host:port to dial for a region's links instead of its advertised addresses, such as a tunnel."},
	}
}

func (l *Log) fields() section {
	return section{
		{"name", textOf(&l.Name), "required", "The log's name: letters, digits, '_' and '-', such as ORDERS."},
		{"topics", textsOf(&l.Topics), "required", "Subjects that the log stores, such as orders.>; no two logs may overlap."},
		{"aliases", aliasesOf(&l.Aliases), "none", "Additional stream names of the log, for applications that choose their own. Each is a name, or {name: NAME, topics: [...]} for some of the log's topics."},
		{"regions", textsOf(&l.Regions), "all regions", "The regions that hold the log. Others receive none of it, regardless of their configuration."},
		{"mode", enumOf(&l.Mode), "async with broker.nodes, sync with 3 brokers or more, otherwise single", "single: one broker stores a message; multi-master: the same, with queues spread across brokers; async: a master with asynchronous slaves; sync: a quorum of 3 or 5 brokers, or a master and its only slave (double write)."},
		{"copies", integerOf(&l.Copies), "5 with 5 brokers or more, otherwise 3", "For mode sync in a cluster: the replication factor, 3 or 5. With more brokers than that, each holds some of the queues."},
		{"flush", logFlush{l}, string(FlushSync), "async: acknowledge up to 200 ms before the fsync; sync: after it. A log with several copies in a cluster always syncs."},
		{"retention", l.Retention.fields(), "", ""},
		{"dedupe_window", positiveSpanOf(&l.DedupeWindow), "2m, or retention.max_age if less", "How long message ids are remembered, 100ms to 24h. If it is set below 10m, groups also skip copies from other regions only within it."},
		{"later", positiveSpanOf(&l.Later), "none", "Maximum delay of delayed messages, 1s to 366d; also enables transactions."},
		{"view", flagOf(&l.View), "", "Whether each region also has NAME@all: the messages of all origins, deduplicated by key."},
		{"broadcast", optionalFlagOf(&l.Broadcast), "false", "Whether core NATS subscribers receive the new messages of all regions, at most once. Messages older than 5s are skipped."},
		{"compress", negatedFlagOf(&l.Uncompressed), "true", "Whether this region compresses the log on disk. A change applies to new data."},
		{"hold_orphans", optionalFlagOf(&l.HoldOrphans), "false", "Whether orphaned messages wait in the ledger for an operator, instead of being republished automatically."},
		{"slave_reads", flagOf(&l.SlaveReads), "", "For a master and slaves: whether clients may also read the log from slaves, which lag slightly."},
		{"confirm", l.Confirm.fields(), "", ""},
		{"max_unreplicated", l.MaxUnreplicated.fields(), "", ""},
		{"queues", integerOf(&l.Queues), "1", "Queues (partitions) per region, 64 at most; messages with the same key stay in order."},
		{"key", l.Key.fields(), "", ""},
	}
}

func (m *MaxUnreplicated) fields() section {
	return section{
		{"entries", integerOf(&m.Entries), unlimited, "How many messages may be replicated to fewer regions than the next field requires."},
		{"regions", integerOf(&m.Regions), "1", "How many other regions should have each message."},
		{"action", enumOf(&m.Action), string(ActionWarn), "warn: report it in the status; slow: also apply backpressure at gateways, starting at half the limit; refuse: also refuse producers until links have caught up."},
	}
}

func (k *Key) fields() section {
	return section{
		{"token", integerOf(&k.Token), "the whole subject", "The subject token to use as the key, counted from 1; messages without it go to any queue."},
		{"header", textOf(&k.Header), "none", "Header to use as the key instead of the subject; adds a hop in the broker. Messages without it go to any queue."},
	}
}

func (r *Retention) fields() section {
	return section{
		{"max_age", spanOf(&r.MaxAge), unlimited, "Age at which messages are removed, such as 7d; 1s at least."},
		{"max_bytes", sizeOf(&r.MaxBytes), unlimited, "Maximum size of each CommitLog of the log, before compression."},
		{"max_entries", integerOf(&r.MaxEntries), unlimited, "Maximum number of messages in each CommitLog of the log."},
		{"hard", optionalFlagOf(&r.Hard), "false", "Whether the limits also remove open dead letters, and messages that a group has not processed or a region has not replicated."},
	}
}
