package configs

import (
	"cmp"
	"slices"
	"time"

	"geomq/geo"
)

const (
	defaultDedupeWindow = 2 * time.Minute
	// syncBrokers is the smallest Raft group of mode sync.
	syncBrokers = 3
	// maxCopies is the largest Raft group of mode sync.
	maxCopies = 5
)

// Defaults returns a Config with all constant defaults. Set Region, Data, Logs and any other fields, then call
// FillDefaults.
func Defaults() Config {
	return Config{
		Role: RoleRegion,
		Listen: Listen{
			NATS:    "127.0.0.1:4222",
			Cluster: "127.0.0.1:6222",
			Gossip:  "127.0.0.1:7946",
			Admin:   "127.0.0.1:8300",
		},
		TLS:     TLS{Verify: true},
		Broker:  Broker{Brokers: 1, MaxPayload: mib, OpenWait: 30 * time.Second},
		Gateway: NodeGateway{Elsewhere: true, Failback: FailbackAuto, HomeAfter: 30 * time.Second},
		Link: Link{
			Credit:      16 * mib,
			Frame:       256 * kib,
			Compression: CompressionZstd,
			Heartbeat:   time.Second,
		},
		Disk:  Disk{StopReplicas: 10, FenceOrigins: 5},
		Scrub: Scrub{Rate: 8 * mib},
		Failover: Failover{
			Takeover: TakeoverAuto, OnSilence: SilenceWait, DownAfter: 3 * time.Second,
			Failback: FailbackAuto, HomeAfter: 30 * time.Second,
		},
		Own:    Own{Allow: true, Flush: FlushSync},
		Status: Status{Tolerance: 5 * time.Second},
	}
}

// FillDefaults sets the unset fields whose defaults depend on other fields. It is idempotent.
//
// Node defaults to REGION-1, Regions to Region alone (except on a witness), and Advertise to Listen if that has a
// dialable host and port. For each log:
//
//   - Regions: all of Config.Regions.
//   - Mode: async with Broker.Nodes, sync with 3 or more brokers, and otherwise single.
//   - Flush: sync.
//   - MaxUnreplicated: one other region, with a warning.
//   - Confirm, if it is enabled: a timeout of 2 seconds, and FallbackRefuse.
//   - Queues: 1.
func (c *Config) FillDefaults() {
	if c.Region != "" {
		c.Node = cmp.Or(c.Node, defaultNode(c.Region))
		if c.Regions == nil && c.Role != RoleWitness {
			c.Regions = []geo.Region{c.Region}
		}
	}
	c.Advertise.NATS = cmp.Or(c.Advertise.NATS, dialable(c.Listen.NATS))
	c.Advertise.Gossip = cmp.Or(c.Advertise.Gossip, dialable(c.Listen.Gossip))
	c.Advertise.Admin = cmp.Or(c.Advertise.Admin, dialable(c.Listen.Admin))
	c.Advertise.Leaf = cmp.Or(c.Advertise.Leaf, dialable(c.Listen.Leaf))
	c.Advertise.RocketMQ = cmp.Or(c.Advertise.RocketMQ, dialable(c.Listen.RocketMQ))
	for i := range c.Logs {
		c.fillLog(&c.Logs[i])
	}
}

func defaultNode(r geo.Region) string { return string(r) + "-1" }

func (c *Config) fillLog(l *Log) {
	if l.Regions == nil && len(c.Regions) <= maxRegions { // a longer list is invalid, and copying it for every log could exhaust memory
		l.Regions = slices.Clone(c.Regions)
	}
	mode := ModeSingle
	switch {
	case len(c.Broker.Nodes) > 0:
		mode = ModeAsync
	case c.Broker.Brokers >= syncBrokers:
		mode = ModeSync
	}
	l.Mode = cmp.Or(l.Mode, mode)
	l.Flush = cmp.Or(l.Flush, FlushSync)
	l.MaxUnreplicated.Regions = cmp.Or(l.MaxUnreplicated.Regions, 1)
	l.MaxUnreplicated.Action = cmp.Or(l.MaxUnreplicated.Action, ActionWarn)
	l.Confirm.fillDefaults()
	l.Queues = cmp.Or(l.Queues, 1)
}

// EffectiveDedupeWindow returns DedupeWindow or its default: 2 minutes, capped at Retention.MaxAge as the broker requires.
func (l *Log) EffectiveDedupeWindow() time.Duration {
	window := defaultDedupeWindow
	if age := l.Retention.MaxAge; age >= minMaxAge {
		window = min(window, age)
	}
	return cmp.Or(l.DedupeWindow, window)
}

// dialable returns listen if others can dial it, or "" for a wildcard host or port 0.
func dialable(listen string) string {
	a, err := parseAddress(listen)
	if err != nil || a.unspecified() || a.port == 0 {
		return ""
	}
	return listen
}
