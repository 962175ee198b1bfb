package configs

import (
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"geomq/geo"
)

// LargestPayload is the maximum of broker.max_payload.
const LargestPayload = 8 * mib

const (
	maxRegions = 64
	maxBrokers = 64
	maxLogs    = 1000
	// maxKeyToken bounds how many mappings a topic needs.
	maxKeyToken = 16
	// maxKeyHeader limits the length of the key header's name.
	maxKeyHeader = 64
	// maxNameLength limits names and topics before their parsers repeat them in a message. Topics need a limit anyway:
	// NATS rejects control lines over 4 KiB, and replicas add a prefix to the subject.
	maxNameLength = 255

	minPayload, maxPayload     = 64 * kib, LargestPayload
	minCredit, maxCredit       = mib, gib
	minFrame, maxFrame         = 64 * kib, 256 * kib
	minHeartbeat, maxHeartbeat = 100 * time.Millisecond, 10 * time.Second
	// minTolerance exceeds the apparent lag of a replica that is caught up.
	minTolerance         = 2 * time.Second
	minDedupe, maxDedupe = 100 * time.Millisecond, day
	minMaxAge            = time.Second
	maxOpenWait          = time.Hour
	maxDiskFree          = 50 // percent
)

// Validate returns all errors in c, whose defaults must be filled in. It does no I/O, so an unwritable directory or a
// port in use is detected only at startup. The problems have no line numbers.
func (c *Config) Validate() Problems {
	var ps Problems
	c.validateNames(&ps)
	c.validateData(&ps)
	c.Listen.validate(&ps, c.Insecure || c.TLS.RequiresClientCert())
	c.TLS.validate(&ps)
	c.Advertise.validate(&ps, c.Listen)
	c.Gossip.validate(&ps, c.Listen)
	if c.UsersFile != "" && c.Gossip.Key == "" && c.Gossip.KeyFile == "" {
		ps.add("gossip.key", "is required with a users_file: nodes authenticate with it, and without it anyone could impersonate a node; "+
			"generate one with: head -c 32 /dev/urandom | base64")
	}
	c.Broker.validate(&ps)
	c.validateGateway(&ps)
	c.validateRocketMQ(&ps)
	c.validateNodes(&ps)
	c.Link.validate(&ps)
	c.validateVia(&ps)
	c.Disk.validate(&ps)
	if c.Status.Tolerance != 0 {
		checkRange(&ps, "status.tolerance", Duration(c.Status.Tolerance), Duration(minTolerance), Duration(time.Hour))
	}
	if c.Memory.Limit < 0 {
		ps.add("memory.limit", "%v is negative; 0 sets no limit", c.Memory.Limit)
	}
	if c.Scrub.Rate < 0 {
		ps.add("scrub.rate", "%v is negative; 0 disables scrubbing", c.Scrub.Rate)
	}
	checkEnum(&ps, "own.flush", c.Own.Flush, FlushAsync, FlushSync)
	c.Failover.validate(&ps)
	c.Alerts.validate(&ps)
	c.validateLogs(&ps)
	return ps
}

// validateNames reports an invalid region once, and not again for names derived from it.
func (c *Config) validateNames(ps *Problems) {
	bad := badName(string(c.Region), geo.ParseRegion)
	switch {
	case c.Region == "":
		ps.add("region", "is required; name this node's region, e.g. us-east")
	case bad != "":
		ps.add("region", "%s", bad)
	}
	nodeIsDerived := c.Node == "" || c.Node == defaultNode(c.Region)
	if bad == "" || !nodeIsDerived {
		if bad := badName(c.Node, geo.ParseRegion); bad != "" {
			ps.add("node", "%s", strings.Replace(bad, geo.ErrRegion.Error(), "not a node name", 1))
		}
	}
	c.validateRegions(ps)
	c.validateWitnesses(ps)
}

func (c *Config) validateRegions(ps *Problems) {
	if len(c.Regions) > maxRegions {
		ps.add("regions", "lists %d regions, the limit is %d", len(c.Regions), maxRegions)
		return
	}
	if c.Region != "" && c.Role != RoleWitness && !slices.Contains(c.Regions, c.Region) {
		ps.add("regions", "does not include this node's own region %s; add it", quote(string(c.Region)))
	}
	for i, r := range c.Regions {
		at := index("regions", i)
		if bad := badName(string(r), geo.ParseRegion); bad != "" && r != c.Region {
			ps.add(at, "%s", bad)
		}
		if slices.Index(c.Regions, r) < i {
			ps.add(at, "%s is a duplicate; keep one", quote(string(r)))
		}
	}
}

func (c *Config) validateData(ps *Problems) {
	switch {
	case c.Data == "":
		ps.add("data", "is required; name the node's data directory, e.g. /var/lib/geomq")
	case !utf8.ValidString(c.Data) || strings.ContainsRune(c.Data, 0):
		ps.add("data", "%s is not a valid directory name", quote(c.Data))
	case c.Data == "~" || strings.HasPrefix(c.Data, "~/"):
		ps.add("data", "%s begins with ~, which only a shell expands; write the full path", quote(c.Data))
	}
}

func (b *Broker) validate(ps *Problems) {
	checkRange(ps, "broker.brokers", b.Brokers, 1, maxBrokers)
	checkRange(ps, "broker.max_payload", b.MaxPayload, minPayload, maxPayload)
	checkRange(ps, "broker.open_wait", Duration(b.OpenWait), 0, Duration(maxOpenWait))
	if b.MaxStore < 0 {
		ps.add("broker.max_store", "%v is negative; 0 is unlimited", b.MaxStore)
	}
	if b.Brokers == 2 && len(b.Nodes) == 0 {
		ps.add("broker.brokers", "is 2, but a cluster needs %d brokers or more for a quorum; use 1, add a broker, or see broker.nodes for two machines", syncBrokers)
	}
	if b.Brokers > 1 && len(b.Routes) == 0 {
		ps.add("broker.routes", "is required with %d brokers; name the cluster address of another one", b.Brokers)
	}
	if b.Brokers == 1 && len(b.Routes) > 0 {
		ps.add("broker.routes", "names other brokers, but broker.brokers is 1; set it to how many the region has")
	}
	for i, route := range b.Routes {
		checkDialled(ps, index("broker.routes", i), route)
	}
}

func (d *Disk) validate(ps *Problems) {
	checkRange(ps, "disk.stop_replicas", d.StopReplicas, 1, maxDiskFree)
	checkRange(ps, "disk.fence_origins", d.FenceOrigins, 0, maxDiskFree)
	if d.FenceOrigins >= d.StopReplicas {
		ps.add("disk.fence_origins", "%d is not below disk.stop_replicas (%d); replicas can be fetched again, so they must stop first", d.FenceOrigins, d.StopReplicas)
	}
}

func (l *Link) validate(ps *Problems) {
	checkRange(ps, "link.credit", l.Credit, minCredit, maxCredit)
	checkRange(ps, "link.frame", l.Frame, minFrame, maxFrame)
	if l.Frame > l.Credit/2 {
		ps.add("link.frame", "%v is more than half of link.credit (%v); a link needs two frames in flight", l.Frame, l.Credit)
	}
	checkRange(ps, "link.heartbeat", Duration(l.Heartbeat), Duration(minHeartbeat), Duration(maxHeartbeat))
	checkEnum(ps, "link.compression", l.Compression, CompressionZstd, CompressionS2, CompressionNone)
}

// badName returns why parse rejects text, or "".
func badName[T any](text string, parse func(string) (T, error)) string {
	if len(text) > maxNameLength {
		return fmt.Sprintf("%s has %d characters, which is too long", quote(text), len(text))
	}
	if _, err := parse(text); err != nil {
		return err.Error()
	}
	return ""
}

func checkRange[T int | Bytes | Duration](ps *Problems, path string, v, least, limit T) {
	if v < least || v > limit {
		ps.add(path, "%v is out of range; allowed values are %v to %v", v, least, limit)
	}
}

func checkEnum[T ~string](ps *Problems, path string, word T, known ...T) {
	if !slices.Contains(known, word) {
		ps.add(path, "%s is unknown; valid values are %s", quote(string(word)), list(known))
	}
}
