package configs

// field is one field of a mapping. The tables below are the only place that
// knows keys: reading, writing, suggestions and Reference all walk them.
type field struct {
	key   string
	value value
	// derived says in words what an absent field means, where that is no constant.
	derived string
	text    string
}

// unlimited is what an absent limit means.
const unlimited = "no limit"

// section is a mapping with known fields.
type section []field

func (c *Config) fields() section {
	return section{
		{"region", textOf(&c.Region), "required", "The region this node stands in: a DNS label such as us-east."},
		{"node", textOf(&c.Node), "REGION-1", "The node's name, unique in its region."},
		{"regions", textsOf(&c.Regions), "[REGION]", "All regions of the deployment, the same list on every node; 64 at most."},
		{"role", textOf(&c.Role), "", "region: a node with logs; witness: one that only votes."},
		{"witnesses", textsOf(&c.Witnesses), "none", "Places of nodes that only vote, the same list on every node."},
		{"data", textOf(&c.Data), "required", "Folder of everything the node keeps."},
		{"insecure", flagOf(&c.Insecure), "", "Allow listeners beyond loopback at which anybody may connect."},
		{"users_file", textOf(&c.UsersFile), "none", "File that lists users, teams and their rights; read again whenever it changes. Counts from the folder of this file."},
		{"tls", c.TLS.fields(), "", ""},
		{"listen", c.Listen.fields(), "", ""},
		{"advertise", c.Advertise.fields(), "", ""},
		{"gossip", c.Gossip.fields(), "", ""},
		{"broker", c.Broker.fields(), "", ""},
		{"gateway", c.Gateway.fields(), "", ""},
		{"link", c.Link.fields(), "", ""},
		{"disk", c.Disk.fields(), "", ""},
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
		{"tolerance", spanOf(&s.Tolerance), "", "How far the best copy of a log may be behind while its region counts as safe to lose, 2s to 1h; 0 is not at all."},
	}
}

func (t *TLS) fields() section {
	return section{
		{"cert", textOf(&t.Cert), "none", "Certificate file of the node, for all hosts by which others reach it; everything is encrypted then."},
		{"key", textOf(&t.Key), "none", "Key file of cert."},
		{"ca", textOf(&t.CA), "none", "File of the authorities that sign certificates of nodes and clients; required with cert."},
		{"verify", flagOf(&t.Verify), "", "Whether clients, too, must show a certificate; else anybody may connect."},
		{"optional", flagOf(&t.Optional), "", "Speak TLS with those who do, and in clear with all others, while nodes are changed over one by one."},
	}
}

func (l *Listen) fields() section {
	return section{
		{"nats", textOf(&l.NATS), "", "Where clients and the links of other regions connect; port 0 picks a free one."},
		{"cluster", textOf(&l.Cluster), "", "Where the other brokers of the region connect; unused by a sole broker."},
		{"gossip", textOf(&l.Gossip), "", "Where nodes of all regions gossip, over TCP and UDP."},
		{"admin", textOf(&l.Admin), "", "Where the HTTP API, metrics and health checks are."},
		{"gateway", textOf(&l.Gateway), "none", "Where a gateway takes clients to whichever broker of the region serves."},
		{"leaf", textOf(&l.Leaf), "none", "Where other NATS servers attach as leaf nodes, e.g. 0.0.0.0:7422."},
		{"monitor", textOf(&l.Monitor), "none", "Where NATS's own monitoring of the broker is, for nats-top and exporters."},
	}
}

func (w *Way) fields() section {
	return section{
		{"elsewhere", flagOf(&w.Elsewhere), "", "Whether listen.gateway takes clients to other regions while this one does not serve."},
		{"prefer", textsOf(&w.Prefer), "by round trip", "The order of the other regions."},
		{"failback", textOf(&w.Failback), "", "auto: take clients back when this region is well again; manual: leave them."},
		{"home_after", spanOf(&w.HomeAfter), "", "How long it must have been well before that, 1s to 1h."},
	}
}

func (a *Advertise) fields() section {
	const derived = "what is listened on"
	return section{
		{"nats", textOf(&a.NATS), derived, "What others dial for listen.nats; required behind 0.0.0.0 or [::]."},
		{"gossip", textOf(&a.Gossip), derived, "What others dial for listen.gossip; required behind 0.0.0.0 or [::]."},
		{"admin", textOf(&a.Admin), derived, "What others dial for listen.admin; required behind 0.0.0.0 or [::]."},
		{"leaf", textOf(&a.Leaf), derived, "What leaf nodes dial for listen.leaf; required behind 0.0.0.0 or [::]."},
	}
}

func (g *Gossip) fields() section {
	return section{
		{"join", textsOf(&g.Join), "none", "Members of any region to join by; one that answers is enough."},
		{"key", textOf(&g.Key), "none", "Base64 of 16, 24 or 32 bytes, the same on every node; needed beyond loopback."},
		{"key_file", textOf(&g.KeyFile), "none", "File that holds the key, instead of key; counts from the folder of this file."},
		{"other_keys", textsOf(&g.OtherKeys), "none", "Further keys that are understood while the key is changed on one node after the other."},
	}
}

func (b *Broker) fields() section {
	return section{
		{"routes", textsOf(&b.Routes), "none", "Cluster addresses of other brokers in this region."},
		{"brokers", wholeOf(&b.Brokers), "", "How many brokers the region has: one, or 3 to 64."},
		{"nodes", textsOf(&b.Nodes), "none", "For mode async: the region's nodes, the preferred master first; the same list on each."},
		{"witness", textOf(&b.Witness), "none", "For mode async: a node of another region that votes when the nodes elect their master."},
		{"max_payload", sizeOf(&b.MaxPayload), "", "The largest message, 64KiB to 8MiB."},
		{"max_store", sizeOf(&b.MaxStore), "", "What the broker may keep on disk; 0 is as much as the disk has."},
		{"open_wait", spanOf(&b.OpenWait), "", "How long a log that may have lost its newest entries waits for regions that could have them, up to 1h."},
	}
}

func (d *Disk) fields() section {
	return section{
		{"stop_replicas", wholeOf(&d.StopReplicas), "", "Percent of free disk at which links stop pulling, 1 to 50."},
		{"fence_origins", wholeOf(&d.FenceOrigins), "", "Percent of free disk at which producers are refused, below stop_replicas."},
	}
}

func (s *Scrub) fields() section {
	return section{
		{"rate", sizeOf(&s.Rate), "", "Bytes a second read again in the background to compare them with their seals; 0 is none."},
	}
}

func (f *Failover) fields() section {
	return section{
		{"takeover", textOf(&f.Takeover), "", "auto: when a majority has lost a region, the next one does its work; manual: a person decides."},
		{"on_silence", textOf(&f.OnSilence), "", "For two regions without a witness: wait for a person, or takeover, though both may run."},
		{"down_after", spanOf(&f.DownAfter), "", "Silence after which a region counts as lost, 2s to 1h."},
		{"failback", textOf(&f.Failback), "", "auto: work goes home when its region is well again; manual: a person decides."},
		{"home_after", spanOf(&f.HomeAfter), "", "How long a region must have been well before that, 1s to 1d."},
	}
}

func (o *Own) fields() section {
	return section{
		{"allow", flagOf(&o.Allow), "", "Whether clients may make streams, buckets and object stores of their own, which live in this region alone."},
		{"max_bytes", sizeOf(&o.MaxBytes), "", "What these may keep together; 0 is as much as the disk has."},
	}
}

func (l *Link) fields() section {
	return section{
		{"credit", sizeOf(&l.Credit), "", "What a link may hold in memory, 1MiB to 1GiB. Unless you change it, a long path takes up to three times as much."},
		{"frame", sizeOf(&l.Frame), "", "What a frame holds before compression, 64KiB to 256KiB."},
		{"compression", textOf(&l.Compression), "", "zstd, s2 or none. zstd packs strongly where the path is the limit."},
		{"heartbeat", spanOf(&l.Heartbeat), "", "How often an idle link reports, 100ms to 10s."},
		{"via", detoursOf(&l.Via), "none", "REGION: host:port to dial for a region's links instead of what its nodes advertise, such as a tunnel."},
	}
}

func (l *Log) fields() section {
	return section{
		{"name", textOf(&l.Name), "required", "The log's name: letters, digits, '_' and '-', such as ORDERS."},
		{"topics", textsOf(&l.Topics), "required", "Subjects that the log takes, such as orders.>; no two logs may overlap."},
		{"aliases", aliasesOf(&l.Aliases), "none", "Additional stream names of the log, for applications that choose their own. Each is a name, or {name: NAME, topics: [...]} for some of the log's topics."},
		{"regions", textsOf(&l.Regions), "all regions", "Which regions have the log. Others get nothing of it, whatever their configuration says."},
		{"mode", textOf(&l.Mode), "async with broker.nodes, sync with 3 brokers or more, else single", "single: one broker keeps an entry; multi-master: the same, each queue on another broker; async: a master, and slaves that copy it; sync: a majority of 3 or 5."},
		{"copies", wholeOf(&l.Copies), "5 with 5 brokers or more, else 3", "For mode sync: how many brokers keep an entry, 3 or 5. With more brokers than that, each keeps some of the queues."},
		{"flush", textOf(&l.Flush), string(FlushAsync), "async: acknowledge from the page cache; sync: after fsync."},
		{"retention", l.Retention.fields(), "", ""},
		{"dedupe_window", positiveSpanOf(&l.DedupeWindow), "2m, or retention.max_age if less", "How long message ids are remembered, 100ms to 24h."},
		{"later", positiveSpanOf(&l.Later), "none", "How long producers may have a message wait before it comes, 1s to 366d; allows transactions, too."},
		{"view", flagOf(&l.View), "", "Whether each region has NAME@all, too: the entries of all origins, each key once."},
		{"broadcast", optionalFlagOf(&l.Broadcast), "false", "Whether core NATS subscribers receive the new messages of all regions, at most once. Messages older than 5s are skipped."},
		{"slave_reads", flagOf(&l.SlaveReads), "", "For mode async: whether clients may read the log at slaves, too, which are a little behind."},
		{"max_unreplicated", l.MaxUnreplicated.fields(), "", ""},
		{"queues", wholeOf(&l.Queues), "1", "How many queues each region has of the log, 64 at most; entries of one key stay in order."},
		{"key", l.Key.fields(), "", ""},
	}
}

func (m *MaxUnreplicated) fields() section {
	return section{
		{"entries", wholeOf(&m.Entries), unlimited, "How many entries may be in fewer other regions than the next field says."},
		{"regions", wholeOf(&m.Regions), "1", "How many other regions an entry should be in."},
		{"action", textOf(&m.Action), string(ActionWarn), "warn: say so in the status; slow: also have gateways hold producers back, from half of the limit on; refuse: also refuse producers until links have caught up."},
	}
}

func (k *Key) fields() section {
	return section{
		{"token", wholeOf(&k.Token), "the whole subject", "Which token of the subject is the key, counted from 1; entries without it go to any queue."},
		{"header", textOf(&k.Header), "none", "Header that is the key, in place of the subject; it costs a hop in the broker. Entries without it go to any queue."},
	}
}

func (r *Retention) fields() section {
	return section{
		{"max_age", spanOf(&r.MaxAge), unlimited, "Age at which entries go, such as 7d; 1s at least."},
		{"max_bytes", sizeOf(&r.MaxBytes), unlimited, "How much one CommitLog of the log may hold."},
		{"max_entries", wholeOf(&r.MaxEntries), unlimited, "How many entries one CommitLog of the log may hold."},
	}
}
