package plan

import (
	"errors"
	"fmt"
	"math"
	"time"

	"geomq/configs"
	"geomq/geo"
)

// ErrLoad means that a Load is invalid.
var ErrLoad = errors.New("invalid workload")

// Load is a deployment's workload and outage requirements.
type Load struct {
	// Rate is the messages per second in each writing region. Size is the mean message size, including headers.
	Rate float64
	Size configs.Bytes
	// Regions is the number of regions that hold the log. Writers is the number with producers.
	Regions, Writers int
	// Copies is the replication factor within a region: 1, or 3 with mode sync.
	Copies int
	// Logs is the number of logs that share the Rate, and Queues that of each log. Zero means one.
	Logs, Queues int
	// Groups is the number of consumer groups, each of which reads one log.
	Groups int
	// RTT is the round trip between regions.
	RTT time.Duration
	// Loss is the fraction of packets that the paths lose at random.
	Loss float64
	// Outage is the longest region outage to survive without loss. CatchUp is the time allowed to catch up afterwards.
	Outage, CatchUp time.Duration
	// Retention is the minimum retention. Zero means just enough for the outage.
	Retention time.Duration
	// Compression is the link compression ratio. Zero uses the ratio measured with JSON events.
	Compression float64
	// Price is the egress cost per gigabyte (10^9 bytes).
	Price float64
	// Confirm is logs[].confirm.regions, or zero. RTT is then the round trip to the farthest of that many nearest regions.
	Confirm int
}

// Plan has the resources that a Load needs. Rates are bytes per second.
type Plan struct {
	// Link is the bandwidth from one writing region to one other region.
	Link Bandwidth
	// WithoutBBR is the most that one link reaches with cubic at the Load's packet loss, or zero if there is none.
	WithoutBBR float64
	// Out is a writing region's egress. In is the busiest region's ingress.
	Out, In Bandwidth
	// Disk is the file system size per broker, including the free space reserved by disk.stop_replicas. Region is the
	// total per region.
	Disk, Region configs.Bytes
	// CompressedDisk is like Disk, if the stored messages compress as expected.
	CompressedDisk configs.Bytes
	// Memory is the memory per broker in bytes.
	Memory float64
	// Idle is nil unless the brokers form a cluster.
	Idle *Idle
	// Rebuild is zero if there is no other region.
	Rebuild Rebuild
	// Retention is logs[].retention.max_age.
	Retention time.Duration
	// Credit is the bytes in flight that a link needs to catch up. If Set is true, it must be configured as
	// link.credit; otherwise geomq reaches it automatically.
	Credit configs.Bytes
	Set    bool
	// Lost is the number of messages lost with a region's disks. LostCutOff is the number if that happens at the end of
	// a network outage.
	Lost, LostCutOff float64
	// Confirm is nil unless Load.Confirm is set.
	Confirm *Confirmation
	// Month is the total egress in 30 days, in bytes, and Cost is its price.
	Month, Cost float64
	// Steady and Behind are the compression ratios in steady state and during catch-up.
	Steady, Behind float64
	// Warnings lists where the plan exceeds measured limits or cannot be met.
	Warnings []string
}

// Confirmation has the effects of the option confirm.
type Confirmation struct {
	// Latency is the least time that an acknowledgement takes.
	Latency time.Duration
	// InFlight is the number of unacknowledged messages that a region's producers need to reach the rate.
	InFlight float64
	// SpareRegions is the number of regions that can be down before the others refuse publishes.
	SpareRegions int
}

// Bandwidth is in bytes per second.
type Bandwidth struct{ Steady, CatchUp float64 }

const (
	// wireOverhead is the uncompressed size of an entry's subject, id, offset and time on a link. Measured: 480 to 510
	// bytes for events of 437.
	wireOverhead = 60
	// storeOverhead is what a log counts for a message besides its body: the subject, headers with the id, and 34 bytes.
	storeOverhead = 130
	// batchDelay is how long a link in steady state collects entries for a frame.
	batchDelay = 3 * time.Millisecond
	// minBatchedRate is the rate in entries per second below which each entry may have its own frame.
	minBatchedRate = 2000
	// catchUpRatio is the compression of JSON events during catch-up: 500 bytes to 64 in geomq bench tuning.
	catchUpRatio = 7.8
	// chunkRatio is the compression of JSON events in stored chunks: 505 bytes to 83. See docs/design/storage.md.
	chunkRatio = 6.1
	// A link is busy if its log fills a chunk within chunkLinger. It then waits for the stored chunks, and sends those.
	chunkBytes  = 256 << 10
	chunkLinger = 20 * time.Millisecond
	// creditUtilization is the share of the credit that is in flight. With 4 MiB, a link reached 65 % of the
	// theoretical maximum at 80 ms and 70 % at 200 ms in geomq bench tuning.
	creditUtilization = 0.65
	// replicationLatency excludes the network. The comparison "steady" in test/peers measures this p99, with a sync at each end.
	replicationLatency = 10 * time.Millisecond
	// maxLinkRate is the events per second of one link at 200 ms, measured with geomq bench tuning.
	maxLinkRate = 90_000
	// maxPublishRate is the measured rate of one client at one broker. See docs/performance.md.
	maxPublishRate = 85_000
	// slowConfirmation is half of the default confirm.timeout.
	slowConfirmation = time.Second
	// freePart is the share of the disk that disk.stop_replicas leaves free.
	freePart = 0.10
	month    = 30 * 24 * time.Hour
)

// steadyRatios are measured compression ratios by entries per frame, for real events of 437 bytes in a live stream
// (TestRealEventsAreSmallInLiveStream in package mirror).
var steadyRatios = []struct{ entries, ratio float64 }{{1, 3.3}, {3, 4.5}, {14, 5.9}, {350, 7.5}}

// steadyRatio interpolates the compression ratio for a rate in entries per second.
func steadyRatio(rate float64) float64 {
	entries := 1.0
	if rate > minBatchedRate {
		entries = rate * batchDelay.Seconds()
	}
	for i := 1; i < len(steadyRatios); i++ {
		if a, b := steadyRatios[i-1], steadyRatios[i]; entries <= b.entries {
			part := math.Log(entries/a.entries) / math.Log(b.entries/a.entries)
			return a.ratio + part*(b.ratio-a.ratio)
		}
	}
	return steadyRatios[len(steadyRatios)-1].ratio
}

// New calculates a plan for l.
func New(l Load) (*Plan, error) {
	if err := l.problems(); err != nil {
		return nil, err
	}
	p := &Plan{Steady: l.Compression, Behind: l.Compression}
	raw := float64(l.Size) + wireOverhead
	busy := l.Confirm == 0 && l.Rate*raw*chunkLinger.Seconds() >= chunkBytes
	if l.Compression == 0 {
		p.Steady, p.Behind = steadyRatio(l.Rate), catchUpRatio
		if busy {
			p.Steady = min(p.Steady, chunkRatio)
		}
	}
	faster := 1 + l.Outage.Seconds()/l.CatchUp.Seconds() // the backlog plus new messages
	sent := raw / (1 - l.Loss)                           // with retransmissions
	p.Link = Bandwidth{l.Rate * sent / p.Steady, l.Rate * faster * sent / p.Behind}
	if l.Loss > 0 && l.RTT > 0 && l.Regions > 1 {
		p.WithoutBBR = cubicRate(l.RTT, l.Loss)
	}
	p.Link.CatchUp = max(p.Link.CatchUp, p.Link.Steady)
	others, sources := float64(l.Regions-1), float64(l.Writers)
	if l.Writers == l.Regions {
		sources-- // its own log is not replicated to it
	}
	p.Out = Bandwidth{p.Link.Steady * others, p.Link.Steady*(others-1) + p.Link.CatchUp}
	p.In = Bandwidth{p.Link.Steady * sources, p.Link.CatchUp * sources}
	p.Month = p.Out.Steady * float64(l.Writers) * month.Seconds()
	p.Cost = p.Month / 1e9 * l.Price

	p.Retention = max(l.Retention, retentionFor(l.Outage+l.CatchUp))
	kept := l.Rate * float64(l.Writers) * p.Retention.Seconds() * (float64(l.Size) + storeOverhead)
	p.Disk = configs.Bytes(math.Ceil(kept / (1 - freePart)))
	p.Region = p.Disk * configs.Bytes(l.Copies)
	storedRatio := max(p.Behind*chunkRatio/catchUpRatio, 1)
	p.CompressedDisk = configs.Bytes(math.Ceil(float64(p.Disk) / storedRatio))

	retained := l.Rate * p.Retention.Seconds()
	p.Memory = brokerMemory(l)
	p.Idle = idle(l)
	p.Rebuild = rebuild(l, retained, p.Behind)

	p.Credit, p.Set = credit(l.Rate * faster * raw * l.RTT.Seconds() / creditUtilization)
	lag := l.RTT/2 + replicationLatency
	if busy {
		lag += chunkLinger
	}
	p.Lost = l.Rate * lag.Seconds()
	p.LostCutOff = l.Rate * l.Outage.Seconds()
	if l.Regions == 1 { // no replication and no other copy
		p.Out, p.Link = Bandwidth{}, Bandwidth{}
		p.Lost = l.Rate * p.Retention.Seconds()
		p.LostCutOff = p.Lost
	}
	if l.Confirm > 0 {
		p.Confirm = &Confirmation{Latency: l.RTT, InFlight: math.Ceil(l.Rate * l.RTT.Seconds()), SpareRegions: l.Regions - 1 - l.Confirm}
		p.Lost = 0
		p.LostCutOff = 0 // a region that is cut off refuses publishes
	}
	p.addWarnings(l, faster)
	return p, nil
}

// cubicRate returns the bytes per second of a connection with cubic, whose mean window is the larger of Reno's and its own
// (RFC 9438).
func cubicRate(roundTrip time.Duration, loss float64) float64 {
	const segment = 1448
	reno := math.Sqrt(1.5 / loss)
	cubic := 1.054 * math.Pow(roundTrip.Seconds()/loss, 0.75)
	return segment * max(reno, cubic) / roundTrip.Seconds()
}

// retentionFor returns 1.5 times the maximum lag, rounded up to hours, or to days above two days.
func retentionFor(maxLag time.Duration) time.Duration {
	const day = 24 * time.Hour
	wanted, unit := maxLag+maxLag/2, time.Hour
	if wanted > 2*day {
		unit = day
	}
	return (wanted + unit - 1) / unit * unit
}

// credit returns the link.credit for that many bytes in flight, and whether it must be configured.
func credit(needed float64) (size configs.Bytes, set bool) {
	const mib = 1 << 20
	defaultCredit := configs.Defaults().Link.Credit
	size = defaultCredit
	for float64(size) < needed && size < 1024*mib {
		size *= 2
	}
	return size, needed > 3*float64(defaultCredit) // the default grows this far automatically
}

func (p *Plan) addWarnings(l Load, faster float64) {
	add := func(format string, args ...any) { p.Warnings = append(p.Warnings, fmt.Sprintf(format, args...)) }
	catchingUp := l.Rate * faster
	inFlight := catchingUp * (float64(l.Size) + wireOverhead) * l.RTT.Seconds() / creditUtilization
	switch {
	case l.Regions == 1:
		add("a single region has no replica: losing its disks loses everything")
	case catchingUp > maxLinkRate:
		add("catching up needs %.0f messages per second on each link, and the measured maximum is %d: add queues, which have their own links, or allow more time", catchingUp, maxLinkRate)
	case inFlight > float64(p.Credit):
		add("no credit is large enough for one link on this path: give the log more queues, which have links of their own")
	}
	if p.WithoutBBR > 0 && p.Link.CatchUp > p.WithoutBBR {
		add("with this packet loss, links need BBR: check the hosts with geomq doctor")
	}
	if l.Regions > 1 && l.Retention > 0 && p.Retention > l.Retention {
		add("a retention of %s is too short for this outage: messages would be removed before the region returns", configs.Duration(l.Retention))
	}
	if p.Confirm != nil && p.Confirm.SpareRegions == 0 {
		add("the log refuses all publishes while any region is down: add a region, or accept asynchronous operation then, with confirm.fallback: async or geomq log admit")
	}
	if p.Confirm != nil && l.RTT >= slowConfirmation {
		add("a round trip of %s leaves little time for a confirmation: raise confirm.timeout and the producers' timeouts", l.RTT)
	}
	for _, w := range sizeWarnings(l.parts(), l.Regions, l.Copies, l.cursors()) {
		add("%s", w.Text)
	}
	if l.Rate > maxPublishRate {
		add("%.0f messages per second exceeds what one broker reached on two cores (%d): spread the log over several brokers, and measure with geomq bench mirror", l.Rate, maxPublishRate)
	}
	if limit := configs.Defaults().Broker.MaxPayload; l.Size > limit {
		add("messages of more than %s need a larger broker.max_payload on all nodes", limit)
	}
}

// problems returns all invalid fields as one error.
func (l Load) problems() error {
	var all []error
	check := func(ok bool, format string, args ...any) {
		if !ok {
			all = append(all, fmt.Errorf("%w: "+format, append([]any{ErrLoad}, args...)...))
		}
	}
	const maxDuration = 10 * 365 * 24 * time.Hour
	check(l.Rate > 0 && l.Rate <= 1e9, "the rate is %g messages per second; it must be above 0 and at most 1,000,000,000", l.Rate)
	check(l.Size > 0 && l.Size <= configs.LargestPayload, "the message size is %s; it must be from 1 B to %s", l.Size, configs.LargestPayload)
	check(l.Regions >= 1 && l.Regions <= 64, "there are %d regions; there must be from 1 to 64", l.Regions)
	check(l.Writers >= 1 && l.Writers <= l.Regions, "producers publish in %d of %d regions; it must be from 1 to all of them", l.Writers, l.Regions)
	check(l.Confirm >= 0 && l.Confirm < max(l.Regions, 1), "%d other regions must confirm each message; with %d regions it must be from 0 to %d", l.Confirm, l.Regions, l.Regions-1)
	check(l.Copies >= 1 && l.Copies <= 7, "the number of copies per region is %d; it must be from 1 to 7", l.Copies)
	check(l.Logs >= 0 && l.Logs <= 1000, "there are %d logs; there must be from 0 to 1,000", l.Logs)
	check(l.Queues >= 0 && l.Queues <= geo.MaxQueues, "a log has %d queues; it must have from 0 to %d", l.Queues, geo.MaxQueues)
	check(l.Groups >= 0 && l.Groups <= 100_000, "there are %d groups; there must be from 0 to 100,000", l.Groups)
	check(l.RTT >= 0 && l.RTT <= 10*time.Second, "the round trip is %s; it must be from 0 to 10s", l.RTT)
	check(l.Loss == 0 || (l.Loss >= 1e-8 && l.Loss <= 0.1), "the packet loss is %g %%; it must be 0, or from 0.000001 to 10 %%", 100*l.Loss)
	check(l.Outage >= 0 && l.Outage <= maxDuration, "the outage is %s; it must be from 0 to 10 years", configs.Duration(l.Outage))
	check(l.CatchUp >= time.Second && l.CatchUp <= maxDuration, "the time to catch up is %s; it must be at least a second", configs.Duration(l.CatchUp))
	check(l.Retention >= 0 && l.Retention <= maxDuration, "the retention is %s; it must be at most 10 years", configs.Duration(l.Retention))
	check(l.Compression == 0 || (l.Compression >= 1 && l.Compression <= 1000), "the compression ratio is %g; it must be from 1 (none) to 1,000", l.Compression)
	check(l.Price >= 0 && l.Price <= 1e6, "the price per gigabyte is %g; it must be from 0 to 1,000,000", l.Price)
	return errors.Join(all...)
}
