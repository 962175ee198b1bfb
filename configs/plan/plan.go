package plan

import (
	"errors"
	"fmt"
	"math"
	"time"

	"geomq/configs"
)

// ErrLoad goes to who asks for a plan for something that can't be: the text says what.
var ErrLoad = errors.New("no plan can be made")

// Load is what a deployment is to carry and to survive.
type Load struct {
	// Rate is how many messages a second producers publish in each region that has some, and Size how many
	// bytes one has on average, its own headers included.
	Rate float64
	Size configs.Bytes
	// Regions is how many have the log, and Writers in how many of them producers publish.
	Regions, Writers int
	// Copies is how many brokers of a region keep a message: 1, or 3 with mode sync.
	Copies int
	// RTT is the round trip between regions.
	RTT time.Duration
	// Outage is for how long a region may be away without missing anything, and CatchUp within which time it
	// has it all afterwards.
	Outage, CatchUp time.Duration
	// Retention is for how long messages are wanted at least; 0 is as long as an outage needs.
	Retention time.Duration
	// Compression is by how much links shrink messages; 0 is as measured with JSON events.
	Compression float64
	// Price is what a gigabyte (10^9 bytes) costs that leaves a region.
	Price float64
}

// Plan is what a Load needs. Rates are bytes a second.
type Plan struct {
	// Link is from one region with producers to one other: while it keeps up, and while it catches up.
	Link Bandwidth
	// Out leaves a region with producers, and In enters each region, the busiest one.
	Out, In Bandwidth
	// Disk is what each broker's file system needs, with the room at which replicas would stop. Region is that of
	// all brokers of a region.
	Disk, Region configs.Bytes
	// Retention is logs[].retention.max_age.
	Retention time.Duration
	// Credit is what a link needs under way while it catches up. Write it into link.credit where Set is true;
	// else geomq takes it by itself.
	Credit configs.Bytes
	Set    bool
	// Lost is how many messages a region takes with it whose disks are lost for good, and LostCutOff how many
	// if that happens at the end of an outage of its links.
	Lost, LostCutOff float64
	// Month is how many bytes leave all regions in 30 days, and Cost what they cost.
	Month, Cost float64
	// Steady and Behind are by how much links shrink messages while they keep up, and while they catch up.
	Steady, Behind float64
	// Doubts say where the plan goes beyond what has been measured, or can't be kept.
	Doubts []string
}

// Bandwidth is in bytes a second.
type Bandwidth struct{ Steady, CatchUp float64 }

const (
	// around is what an entry has on a link besides its body, before compression: subject, id, offset, time.
	// Measured: 480 to 510 bytes for events of 437.
	around = 60
	// stored is what it has in a stream's file: subject, headers with the id, and 34 bytes of the file's own.
	stored = 130
	// together is the time in which a link that keeps up gathers entries for a frame.
	together = 3 * time.Millisecond
	// behind is by how much links shrink JSON events while they catch up: 500 bytes to 64, see docs/tuning.md.
	behind = 7.8
	// used is the part of a credit that is on its way all the time: with 4 MiB a path of 80 ms carried 65 %
	// of what would go through at most, one of 200 ms 70 %; see docs/tuning.md.
	used = 0.65
	// arrives is how long after its acknowledgement an entry is in another region, besides the path:
	// p99 4.3 ms, see docs/performance.md.
	arrives = 5 * time.Millisecond
	// fastest is how many events a second a replica took from a link, 200 ms away; see docs/tuning.md.
	fastest = 90_000
	// acknowledged is what a region of one broker took in from one client, see docs/performance.md.
	acknowledged = 55_000
	// freePart is what disk.stop_replicas leaves free.
	freePart = 0.10
	month    = 30 * 24 * time.Hour
)

// alone are measured ratios of links that keep up, by how many entries a frame had: real events of 437
// bytes, published at 200, 1,000 and 5,000 a second.
var alone = []struct{ entries, ratio float64 }{{1, 1.6}, {2.5, 2.1}, {14, 4.4}, {350, 6.7}}

// keepingUp is the ratio of a link with that many entries a second.
func keepingUp(rate float64) float64 {
	entries := max(1, rate*together.Seconds())
	for i := 1; i < len(alone); i++ {
		if a, b := alone[i-1], alone[i]; entries <= b.entries {
			part := math.Log(entries/a.entries) / math.Log(b.entries/a.entries)
			return a.ratio + part*(b.ratio-a.ratio)
		}
	}
	return alone[len(alone)-1].ratio
}

// New calculates a plan for l.
func New(l Load) (*Plan, error) {
	if err := l.problems(); err != nil {
		return nil, err
	}
	p := &Plan{Steady: l.Compression, Behind: l.Compression}
	if l.Compression == 0 {
		p.Steady, p.Behind = keepingUp(l.Rate), behind
	}
	raw := float64(l.Size) + around
	faster := 1 + l.Outage.Seconds()/l.CatchUp.Seconds() // what has been missed, and what comes meanwhile
	p.Link = Bandwidth{l.Rate * raw / p.Steady, l.Rate * faster * raw / p.Behind}
	p.Link.CatchUp = max(p.Link.CatchUp, p.Link.Steady)
	others, sources := float64(l.Regions-1), float64(l.Writers)
	if l.Writers == l.Regions {
		sources-- // its own log comes from nowhere
	}
	p.Out = Bandwidth{p.Link.Steady * others, p.Link.Steady*(others-1) + p.Link.CatchUp}
	p.In = Bandwidth{p.Link.Steady * sources, p.Link.CatchUp * sources}
	p.Month = p.Out.Steady * float64(l.Writers) * month.Seconds()
	p.Cost = p.Month / 1e9 * l.Price

	p.Retention = max(l.Retention, retentionFor(l.Outage+l.CatchUp))
	kept := l.Rate * float64(l.Writers) * p.Retention.Seconds() * (float64(l.Size) + stored)
	p.Disk = configs.Bytes(math.Ceil(kept / (1 - freePart)))
	p.Region = p.Disk * configs.Bytes(l.Copies)

	p.Credit, p.Set = credit(l.Rate * faster * raw * l.RTT.Seconds() / used)
	p.Lost = l.Rate * (l.RTT/2 + arrives).Seconds()
	p.LostCutOff = l.Rate * l.Outage.Seconds()
	if l.Regions == 1 { // there is nobody to send to, and no copy elsewhere
		p.Out, p.Link = Bandwidth{}, Bandwidth{}
		p.Lost = l.Rate * p.Retention.Seconds()
		p.LostCutOff = p.Lost
	}
	p.doubt(l, faster)
	return p, nil
}

// retentionFor is half as much again as a region may lack, in whole hours, and from two days on in whole days.
func retentionFor(lacks time.Duration) time.Duration {
	const day = 24 * time.Hour
	wanted, unit := lacks+lacks/2, time.Hour
	if wanted > 2*day {
		unit = day
	}
	return (wanted + unit - 1) / unit * unit
}

// credit is what link.credit has to be for that many bytes under way, and whether it has to be set.
func credit(needed float64) (size configs.Bytes, set bool) {
	const mib = 1 << 20
	usual := configs.Defaults().Link.Credit
	size = usual
	for float64(size) < needed && size < 1024*mib {
		size *= 2
	}
	return size, needed > 3*float64(usual) // so much a link takes by itself
}

func (p *Plan) doubt(l Load, faster float64) {
	add := func(format string, args ...any) { p.Doubts = append(p.Doubts, fmt.Sprintf(format, args...)) }
	catchingUp := l.Rate * faster
	way := catchingUp * (float64(l.Size) + around) * l.RTT.Seconds() / used
	switch {
	case l.Regions == 1:
		add("one region has no copy elsewhere: with its disks everything is lost")
	case catchingUp > fastest:
		add("to catch up takes %.0f messages a second on each link, and %d were measured: give the log more queues, which have links of their own, or a region more time", catchingUp, fastest)
	case way > float64(p.Credit):
		add("no credit is large enough for one link on this path: give the log more queues, which have links of their own")
	}
	if l.Regions > 1 && l.Retention > 0 && p.Retention > l.Retention {
		add("a retention of %s is too short for this outage: a region that is away would miss what has been removed meanwhile", configs.Duration(l.Retention))
	}
	if l.Rate > acknowledged {
		add("%.0f messages a second were not reached on one broker of two cores (%d were): spread the log over several brokers, and measure with geomq bench publish", l.Rate, acknowledged)
	}
	if limit := configs.Defaults().Broker.MaxPayload; l.Size > limit {
		add("messages of more than %s need a larger broker.max_payload on all nodes", limit)
	}
}

// problems names all that can't be.
func (l Load) problems() error {
	var all []error
	check := func(ok bool, format string, args ...any) {
		if !ok {
			all = append(all, fmt.Errorf("%w: "+format, append([]any{ErrLoad}, args...)...))
		}
	}
	const longest = 10 * 365 * 24 * time.Hour
	check(l.Rate > 0 && l.Rate <= 1e9, "the rate is %g messages a second; it is more than 0, and 1,000,000,000 at most", l.Rate)
	check(l.Size > 0 && l.Size <= configs.LargestPayload, "a message has %s; it has 1 B at least, and %s at most", l.Size, configs.LargestPayload)
	check(l.Regions >= 1 && l.Regions <= 64, "there are %d regions; 1 to 64 are possible", l.Regions)
	check(l.Writers >= 1 && l.Writers <= l.Regions, "producers publish in %d of %d regions; they do in 1 at least, and in all at most", l.Writers, l.Regions)
	check(l.Copies >= 1 && l.Copies <= 7, "%d brokers of a region keep a message; 1 to 7 can", l.Copies)
	check(l.RTT >= 0 && l.RTT <= 10*time.Second, "the round trip takes %s; it takes 0 to 10s", l.RTT)
	check(l.Outage >= 0 && l.Outage <= longest, "the outage takes %s; it takes 0 to 10 years", configs.Duration(l.Outage))
	check(l.CatchUp >= time.Second && l.CatchUp <= longest, "%s to catch up; it takes a second at least", configs.Duration(l.CatchUp))
	check(l.Retention >= 0 && l.Retention <= longest, "messages are kept for %s; they are for 10 years at most", configs.Duration(l.Retention))
	check(l.Compression == 0 || l.Compression >= 1 && l.Compression <= 1000, "links shrink messages by %g; 1 is not at all", l.Compression)
	check(l.Price >= 0 && l.Price <= 1e6, "a gigabyte costs %g; that is 0 at least", l.Price)
	return errors.Join(all...)
}
