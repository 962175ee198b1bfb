package group

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"geomq/geo"
	"geomq/geo/states"
)

var simulatedRegions = []geo.Region{"a", "b", "c"}

// orderedPart is a region's state for one origin's log.
type orderedPart struct {
	known Progress
	end   geo.Offset // of its copy
	// running and limit are the state of its consumer. They change only in a round.
	running bool
	limit   geo.Offset
}

// orderedDeployment simulates one key of an ordered group. Each region has its own positions and replicas, and members
// process messages between the rounds of their region.
type orderedDeployment struct {
	t        *rapid.T
	random   *rand.Rand
	table    states.Table
	members  []geo.Region
	producer geo.Region
	logs     map[geo.Region][]int
	parts    map[geo.Region]map[geo.Region]*orderedPart // keyed by region and origin
	total    int
	worked   []int
}

func newOrderedDeployment(t *rapid.T, members []geo.Region) *orderedDeployment {
	d := &orderedDeployment{t: t, table: states.Table{}, members: members, producer: "a"}
	d.random = rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))
	d.logs = map[geo.Region][]int{}
	d.parts = map[geo.Region]map[geo.Region]*orderedPart{}
	for _, region := range simulatedRegions {
		d.parts[region] = map[geo.Region]*orderedPart{}
		for _, origin := range simulatedRegions {
			d.parts[region][origin] = &orderedPart{known: Begin(Start{Life: 1}, origin)}
		}
	}
	return d
}

func (d *orderedDeployment) publish() {
	d.total++
	d.logs[d.producer] = append(d.logs[d.producer], d.total)
	d.parts[d.producer][d.producer].end++
}

func (d *orderedDeployment) replicate(region, origin geo.Region) {
	d.parts[region][origin].end = geo.Offset(len(d.logs[origin]))
}

func (d *orderedDeployment) sync(from, to geo.Region) {
	for origin, p := range d.parts[to] {
		p.known = p.known.Merge(d.parts[from][origin].known)
	}
}

// servedMembers returns the regions with members. Those of a region that is away have moved to its failover region.
func (d *orderedDeployment) servedMembers() (regions []geo.Region) {
	for _, region := range d.members {
		regions = append(regions, d.table.Of(region).StandIn)
	}
	return regions
}

func (d *orderedDeployment) lines(region geo.Region) (lines Lines) {
	for _, origin := range simulatedRegions {
		p, decision := d.parts[region][origin], d.table.Of(origin)
		draining := decision.State == states.Draining
		lines = append(lines, Line{
			Origin: origin, StandIn: decision.StandIn, Term: decision.Term, Draining: draining, Growing: draining,
			Progress: p.known, Last: p.end, End: p.end,
		})
	}
	return lines
}

// round does what a region's worker does for one log.
func (d *orderedDeployment) round(region, origin geo.Region) {
	p, lines := d.parts[region][origin], d.lines(region)
	if lines.AtHome() {
		lines = nil
	} else {
		own, producers := lines.Of(origin), Returning
		if _, resumed := own.FailingBack(); resumed {
			producers = Returned
		}
		p.known.Failovers = lines.Observe(origin, region, producers)
		own.Progress = p.known
	}
	team := Team{Self: region, Origin: origin, Regions: simulatedRegions, Holder: p.known.Turn.Region, Members: d.servedMembers(), States: d.table}
	if worker, _ := team.Worker(); team.Holder == region && worker != region {
		p.known = p.known.HandOver(worker, p.known.Done)
	}
	p.running = p.known.Turn.Region == region && lines.First(origin) == ""
	p.limit = lines.Limit(origin)
}

// work lets a member process one message, if its consumer delivers one.
func (d *orderedDeployment) work(region, origin geo.Region) {
	p := d.parts[region][origin]
	next := p.known.Done.Floor() + 1
	if p.running && next <= p.end && (p.limit == 0 || next <= p.limit) && slices.Contains(d.servedMembers(), region) {
		d.worked = append(d.worked, d.logs[origin][next-1])
		p.known.Done = UpTo(next)
	}
}

func (d *orderedDeployment) forEachPair(do func(a, b geo.Region)) {
	for _, a := range simulatedRegions {
		for _, b := range simulatedRegions {
			do(a, b)
		}
	}
}

// converge gives the regions time to exchange their messages and positions, while members process nothing.
func (d *orderedDeployment) converge() {
	d.forEachPair(d.replicate)
	d.forEachPair(d.round)
	d.forEachPair(d.sync)
}

// decide changes the state of region a. The workers of all regions react before the producer does.
func (d *orderedDeployment) decide(state states.State, standIn geo.Region) {
	d.converge()
	d.table["a"] = states.Decision{Region: "a", State: state, StandIn: standIn, Term: d.table.Of("a").Term + 1}
	d.forEachPair(d.round)
}

// run takes random steps. With few chances to work, members leave a backlog.
func (d *orderedDeployment) run() {
	for range d.random.IntN(15) {
		a := simulatedRegions[d.random.IntN(3)]
		b := simulatedRegions[d.random.IntN(3)]
		switch d.random.IntN(7) {
		case 0, 6:
			d.publish()
		case 1:
			d.replicate(a, b)
		case 2:
			d.sync(a, b)
		case 3:
			d.round(a, b)
		case 4:
			d.forEachPair(d.work)
		case 5:
			d.converge()
		}
	}
}

// finish requires that all messages are processed, in order.
func (d *orderedDeployment) finish() {
	for i := 0; i < 4*d.total+10 && len(d.worked) < d.total; i++ {
		d.converge()
		d.forEachPair(d.work)
		d.forEachPair(d.work)
	}
	if len(d.worked) != d.total || !slices.IsSorted(d.worked) {
		d.t.Fatalf("of the messages %v, the group processed %v", d.logs, d.worked)
	}
}

// The producer leaves region a during its drain, or after its failure, and returns some time after the failback. The
// backlog of one failover may last into the next ones.
func TestOrderHoldsWhereverMembersAre(t *testing.T) {
	for _, members := range [][]geo.Region{{"a"}, {"b"}, {"c"}, {"a", "b"}, {"a", "c"}, {"b", "c"}, {"a", "b", "c"}} {
		t.Run(fmt.Sprint(members), rapid.MakeCheck(func(t *rapid.T) {
			d := newOrderedDeployment(t, members)
			for range 1 + d.random.IntN(3) {
				d.run()
				if planned := d.random.IntN(2) == 0; planned {
					d.decide(states.Draining, "a")
					d.run()
					d.producer = "b"
					d.run()
				}
				d.decide(states.Drained, "b")
				d.producer = "b"
				d.run()
				d.decide(states.Up, "a")
				d.run()
				d.producer = "a"
			}
			d.run()
			d.finish()
		}))
	}
}

// The assigned region ends a failover if the failover region does not.
func TestFailoverEndsWithoutItsStandIn(t *testing.T) {
	progress := Progress{Turn: Turn{Region: "c"}, Done: UpTo(5), Failovers: Failovers{{Term: 1, StandIn: "b", From: 5}}}
	home := Line{Origin: "a", StandIn: "a", Term: 2, Progress: progress, Last: 6, End: 6}
	standIn := Line{Origin: "b", StandIn: "b", Last: 9, End: 9, Progress: Progress{Done: UpTo(9)}}
	down := standIn
	down.StandIn = "c"
	for name, c := range map[string]struct {
		lines     Lines
		producers Failback
		waits     bool
	}{
		"it has time left":    {Lines{home, standIn}, Returned, true},
		"it does not respond": {Lines{home, standIn}, Overdue, false},
		"it is down":          {Lines{home, down}, Returning, false},
		"it was removed":      {Lines{home}, Returning, false},
	} {
		c.lines[0].Progress.Failovers = c.lines.Observe("a", "c", c.producers)
		if waits := c.lines.First("a") != ""; waits != c.waits {
			t.Errorf("%s: waits is %t, and the failovers are %+v", name, waits, c.lines[0].Progress.Failovers)
		}
	}
}
