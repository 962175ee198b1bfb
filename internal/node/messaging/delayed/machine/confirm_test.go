package machine

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"geomq/geo"
	"geomq/geo/schedule"
)

// dropRace is a deployment in which every region tries to deliver one message, while clients drop it. Any request may be lost.
type dropRace struct {
	rng       *rand.Rand
	quorum    Quorum
	logs      map[geo.Region][]Record
	machines  map[geo.Region]*Machine
	copies    []Position
	delivered bool
	confirmed bool
}

func (d *dropRace) read(at, log geo.Region, end geo.Offset) {
	for m := d.machines[at]; m.Read(log) < end; {
		m.Take(log, m.Read(log)+1, d.logs[log][m.Read(log)])
	}
}

func (d *dropRace) apply(at geo.Region, r Record) geo.Offset {
	r.At = noon
	d.logs[at] = append(d.logs[at], r)
	d.read(at, at, geo.Offset(len(d.logs[at])))
	return d.machines[at].Read(at)
}

// deliver returns the steps by which a region publishes a message.
func (d *dropRace) deliver(at geo.Region, p Position) (steps []func()) {
	var claim, intent geo.Offset
	witnesses := []geo.Region{at}
	if at != p.Origin {
		steps = append(steps, func() { claim = d.apply(at, NewRecord(schedule.Claim)) })
		for _, witness := range d.quorum.Regions {
			if witness == at || d.rng.IntN(2) == 0 {
				continue
			}
			steps = append(steps, func() {
				d.apply(witness, NewRecord(schedule.Claim, Position{at, claim}))
				for _, log := range d.quorum.Regions {
					d.read(at, log, d.machines[witness].Read(log))
				}
				witnesses = append(witnesses, witness)
			})
		}
	}
	return append(steps,
		func() {
			if at == p.Origin || d.quorum.Claimed(witnesses) {
				intent = d.apply(at, Intent(p))
			}
		},
		func() {
			if _, pending := d.machines[at].Find(p); intent == 0 || !pending || d.rng.IntN(3) == 0 {
				d.apply(at, Withdrawal(intent, p))
			} else if d.delivered = true; d.rng.IntN(2) == 0 { // otherwise it crashes first
				d.apply(at, NewRecord(schedule.Sent, p))
			}
		},
		func() { d.apply(at, NewRecord(schedule.Release)) })
}

// drop returns the steps of one confirmation.
func (d *dropRace) drop(p Position) (steps []func()) {
	reports := map[geo.Region]Report{}
	for _, i := range d.rng.Perm(len(d.quorum.Regions)) {
		if at := d.quorum.Regions[i]; d.rng.IntN(4) > 0 {
			steps = append(steps, func() {
				d.machines[at].Identify(p, 1, noon)
				d.apply(at, NewRecord(schedule.Cancelled, p))
				reports[at] = d.machines[at].Report(p)
			})
		}
	}
	return append(steps, func() {
		outcome, _ := d.quorum.Confirm(reports, len(d.copies) > 1)
		d.confirmed = d.confirmed || outcome == schedule.Dropped
	})
}

func TestConfirmedDropIsNeverDelivered(t *testing.T) {
	confirmed, delivered := 0, 0
	for seed := range uint64(4000) {
		all := []geo.Region{"a", "b", "c", "d", "e"}[:2+seed%4]
		d := &dropRace{rng: rand.New(rand.NewPCG(seed, 0)), quorum: Quorum{Regions: all}, logs: map[geo.Region][]Record{}, machines: map[geo.Region]*Machine{}}
		for _, r := range all {
			d.machines[r] = &Machine{}
		}
		for _, origin := range all[:1+d.rng.IntN(2)] {
			d.copies = append(d.copies, Position{origin, d.apply(origin, Record{Kind: schedule.Hold, Fingerprint: 1})})
		}
		actors := [][]func(){d.drop(d.copies[0]), d.drop(d.copies[0])}
		for _, r := range all {
			if d.rng.IntN(2) == 0 {
				actors = append(actors, d.deliver(r, d.copies[d.rng.IntN(len(d.copies))]))
			}
		}
		for len(actors) > 0 {
			log := all[d.rng.IntN(len(all))]
			d.read(all[d.rng.IntN(len(all))], log, geo.Offset(d.rng.IntN(len(d.logs[log])+1)))
			i := d.rng.IntN(len(actors))
			actors[i][0]()
			if actors[i] = actors[i][1:]; len(actors[i]) == 0 {
				actors = slices.Delete(actors, i, i+1)
			}
		}
		switch {
		case d.confirmed && d.delivered:
			t.Fatalf("I11: seed %d: a confirmed drop was delivered; logs: %+v", seed, d.logs)
		case d.confirmed:
			confirmed++
		case d.delivered:
			delivered++
		}
	}
	if confirmed < 400 || delivered < 400 {
		t.Errorf("only %d confirmed drops and %d deliveries", confirmed, delivered)
	}
}

func TestDropQuorum(t *testing.T) {
	two, three := []geo.Region{"a", "b"}, []geo.Region{"a", "b", "c"}
	ofA := Report{Senders: []geo.Region{"a"}}
	for _, c := range []struct {
		quorum  Quorum
		reports map[geo.Region]Report
		want    schedule.Kind
	}{
		{Quorum{Regions: three}, map[geo.Region]Report{"a": ofA, "b": ofA}, schedule.Dropped},
		{Quorum{Regions: three}, map[geo.Region]Report{"b": ofA, "c": ofA}, ""},
		{Quorum{Regions: three}, map[geo.Region]Report{"b": {Sent: true}}, schedule.Sent},
		{Quorum{Regions: three, Abandoned: []geo.Region{"a"}}, map[geo.Region]Report{"b": ofA, "c": ofA}, schedule.Dropped},
		{Quorum{Regions: two}, map[geo.Region]Report{"a": ofA}, ""},
		{Quorum{Regions: two, Manual: true}, map[geo.Region]Report{"a": ofA}, schedule.Dropped},
	} {
		if got, _ := c.quorum.Confirm(c.reports, false); got != c.want {
			t.Errorf("%+v with reports of %v: outcome %q, want %q", c.quorum, slices.Sorted(maps.Keys(c.reports)), got, c.want)
		}
	}
}

func TestMessageInFlightCannotBeDropped(t *testing.T) {
	r := &reader{t: t}
	p := r.hold(0, false)
	r.Take("eu-west", 1, Intent(p)) // its outcome is unknown
	r.Take("eu-west", 2, Intent(p))
	r.Take("eu-west", 3, Withdrawal(2, p))
	r.Take("eu-west", 4, Withdrawal(2, p))
	r.write(0, schedule.Drop, p)
	r.due(0, Task{p, schedule.Sent})
	r.Retry(p)
	r.Take("eu-west", 5, Withdrawal(1, p))
	r.due(0, Task{p, schedule.Dropped})
}

func TestOnlyRecentMessagesOfOtherRegionsAreCopies(t *testing.T) {
	var m Machine
	m.Take("a", 1, Record{Kind: schedule.Hold, Fingerprint: 1, At: noon})
	m.Take("a", 2, NewRecord(schedule.Dropped, Position{"a", 1}))
	m.Take("b", 1, Record{Kind: schedule.Hold, Fingerprint: 1, At: noon.Add(time.Minute)})
	m.Take("b", 2, Record{Kind: schedule.Hold, Fingerprint: 2, At: noon.Add(time.Minute)})
	m.Take("c", 1, Record{Kind: schedule.Hold, Fingerprint: 1, At: noon.Add(time.Hour)})
	for p, want := range map[Position]bool{{"b", 1}: false, {"b", 2}: true, {"c", 1}: true} {
		if _, pending := m.Find(p); pending != want {
			t.Errorf("%s: pending is %t", p, pending)
		}
	}
}

func TestOriginAdoptsForeignOutcomes(t *testing.T) {
	r := &reader{t: t}
	expired, own, foreign, pending := r.hold(0, false), r.hold(0, false), r.hold(0, false), r.hold(0, false)
	r.Trim("us-east", own.Offset)
	r.Take("eu-west", 1, NewRecord(schedule.Sent, expired, own, foreign))
	r.write(0, schedule.Sent, own)
	if got, want := r.Foreign("us-east", 9), []Task{{foreign, schedule.Sent}}; !slices.Equal(got, want) {
		t.Errorf("Foreign = %v, want %v", got, want)
	}
	if got := r.FirstNeeded("us-east"); got != pending.Offset {
		t.Errorf("FirstNeeded = %d, want %d", got, pending.Offset)
	}
}
