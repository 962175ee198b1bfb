package chaos

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/admin"
	"geomq/bench/children"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/geo/sleep"
	"geomq/geotest"
)

// known is how old an acknowledgement must be for all regions to know of it.
const known = time.Second

// labour is a consumer group over the logs of all regions, and what its members did
// with each entry.
type labour struct {
	group   string
	regions []Region
	// pending is how many entries of a log may be under way to members; hands how many
	// members each region has for a log.
	pending, hands int
	// exact says that members have next to nothing under way, as those of client.Work: what they
	// did shortly before a region was lost counts as acknowledged then.
	exact bool
	node  *admin.Client // of the second region: the first one is what tests lose
	// takes is how long members work on an entry, in nanoseconds.
	takes atomic.Int64

	mu   sync.Mutex
	done map[place][]delivery
}

// place is where an entry stands.
type place struct {
	stream string
	offset uint64
}

// delivery is one member's work on an entry.
type delivery struct {
	region string
	began  time.Time
	acked  time.Time // when the broker had confirmed that it is done; zero: it has not
	asked  time.Time // when the member asked for it and others, if that is known
}

// late tells whether a member did what it had got before somebody else finished it: its
// region was lost meanwhile, and nobody could tell it.
func (s delivery) late(finished time.Time) bool {
	return s.acked.IsZero() && !s.asked.IsZero() && s.asked.Before(finished)
}

// through tells whether a member had got the entry before its region was lost, and did it when
// that was back.
func (s delivery) through(away spell) bool {
	return !s.asked.IsZero() && s.asked.Before(away.to) && s.began.After(away.to)
}

// startLabour makes a group of scope once that has no members yet.
func startLabour(t *testing.T, r *Regions, ackWait time.Duration) *labour {
	t.Helper()
	return boundedLabour(t, r, ackWait, 1000)
}

// boundedLabour does so for a group that may have so many entries of a log under way.
func boundedLabour(t *testing.T, r *Regions, ackWait time.Duration, pending int) *labour {
	t.Helper()
	l := &labour{group: "BILLING", regions: r.All(), pending: pending, hands: 1, done: map[place][]delivery{}}
	var err error
	if l.node, err = admin.NewClient(l.regions[1].Admin); err != nil {
		t.Fatal(err)
	}
	order := admin.CreateGroupOrder{Name: l.group, Topic: Topic, Scope: group.Once, AckWait: ackWait, MaxAckPending: l.pending}
	if _, err := l.node.Do(t.Context(), order, nil); err != nil {
		t.Fatal(err)
	}
	return l
}

// atWork is a group with members in each region.
func atWork(t *testing.T, r *Regions) *labour {
	t.Helper()
	l := boundedLabour(t, r, 5*time.Second, 200)
	l.hire(t, r)
	return l
}

// hire has members in each region work on the logs of all origins until the test ends.
func (l *labour) hire(t *testing.T, _ *Regions) {
	t.Helper()
	l.employ(t, l.regions)
}

// employ has members in some regions do so.
func (l *labour) employ(t *testing.T, regions []Region) {
	t.Helper()
	for _, at := range regions {
		js := connect(t, at)
		for i := range l.hands * len(l.regions) {
			log := stream(l.regions[i%len(l.regions)].Name)
			go func() {
				for t.Context().Err() == nil {
					l.work(t.Context(), js, at.Name, log)
				}
			}()
		}
	}
}

// employOnPlainName starts members in each region that know only the log's plain name, and fetch all origins through it.
func (l *labour) employOnPlainName(t *testing.T) {
	t.Helper()
	for _, at := range l.regions {
		js := connect(t, at)
		for range l.hands * len(l.regions) {
			go func() {
				for sleep.For(t.Context(), breath) {
					l.work(t.Context(), js, at.Name, Log)
				}
			}()
		}
	}
}

// work fetches until something fails.
func (l *labour) work(ctx context.Context, js jetstream.JetStream, region, stream string) {
	finding, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	c, err := js.Consumer(finding, stream, l.group)
	for err == nil && ctx.Err() == nil {
		var batch jetstream.MessageBatch
		asked := time.Now()
		if batch, err = c.Fetch(20, jetstream.FetchMaxWait(time.Second)); err != nil {
			return
		}
		for m := range batch.Messages() {
			l.workOn(ctx, m, delivery{region: region, asked: asked})
		}
		err = batch.Error()
	}
}

func (l *labour) workOn(ctx context.Context, m jetstream.Msg, s delivery) {
	meta, err := m.Metadata()
	if err != nil {
		return
	}
	s.began = time.Now()
	l.toil()
	acking, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if m.DoubleAck(acking) == nil {
		s.acked = time.Now()
	}
	l.note(place{meta.Stream, meta.Sequence.Stream}, s)
}

// toil lasts as long as work on an entry does.
func (l *labour) toil() {
	if takes := l.takes.Load(); takes > 0 {
		<-time.After(time.Duration(takes))
	}
}

// fallBehind makes work take so long that a region has at least so many entries of its own
// to do. Who calls it ends that (takes).
func (l *labour) fallBehind(t *testing.T, region string, entries uint64) {
	t.Helper()
	l.takes.Store(int64(20 * time.Millisecond))
	geotest.Await(t, time.Minute, func(ctx context.Context) error {
		p, err := l.part(ctx, stream(region))
		if err == nil && (p.Region != geo.Region(region) || p.Left < entries) {
			err = fmt.Errorf("%s has %d entries of %s to do", p.Region, p.Left, p.Log)
		}
		return err
	})
}

func (l *labour) note(at place, s delivery) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.done[at] = append(l.done[at], s)
}

// of counts what a region has begun on a log since then.
func (l *labour) of(stream, region string, since time.Time) (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for at, deliveries := range l.done {
		for _, s := range deliveries {
			if at.stream == stream && s.region == region && s.began.After(since) {
				n++
			}
		}
	}
	return n
}

// part is what the group does on a log, as the second region knows it.
func (l *labour) part(ctx context.Context, log string) (admin.GroupPart, error) {
	groups, err := l.node.Groups(ctx)
	if err != nil {
		return admin.GroupPart{}, err
	}
	for _, g := range groups {
		for _, p := range g.Parts {
			if g.Name == l.group && p.Log == log {
				return p, nil
			}
		}
	}
	return admin.GroupPart{}, fmt.Errorf("nobody is known to work on %s", log)
}

// atHome says which region does not do its own work.
func (l *labour) atHome(ctx context.Context, regions ...Region) error {
	for _, region := range regions {
		p, err := l.part(ctx, stream(region.Name))
		if err == nil && p.Region != geo.Region(region.Name) {
			err = fmt.Errorf("%s works on %s", p.Region, p.Log)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// idle says where something is left to do.
func (l *labour) idle(ctx context.Context, logs ...string) error {
	for _, log := range logs {
		p, err := l.part(ctx, log)
		if err == nil && p.Left > 0 {
			err = fmt.Errorf("%d entries are left of %s", p.Left, log)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// account waits until each region does its own work and nothing is left, and returns how
// many entries there are and which of them were worked on twice. Publishing is over.
func (l *labour) account(ctx context.Context, patience time.Duration) (entries int, twice []place, err error) {
	var logs []string
	all := map[place]Seen{}
	for _, region := range l.regions {
		log := stream(region.Name)
		holding, err := NewHistory().holdPatiently(ctx, region, log)
		if err != nil {
			return 0, nil, err
		}
		for _, e := range holding.Entries {
			all[place{log, e.Offset}] = e.What
		}
		logs = append(logs, log)
	}
	err = children.Until(ctx, patience, func(ctx context.Context) error {
		if err := errors.Join(l.atHome(ctx, l.regions...), l.idle(ctx, logs...)); err != nil {
			return err
		}
		var skipped []place
		if skipped, twice = l.compare(all); len(skipped) > 0 {
			return fmt.Errorf("I6: nothing is left, it is said, and %d entries were never worked on, the first is %v", len(skipped), skipped[0])
		}
		return nil
	})
	return len(all), twice, err
}

// judge waits until all work is done, and expects that nothing was left out, and that what came
// again is explained by the times at which regions were lost.
func (l *labour) judge(t *testing.T, away ...spell) {
	t.Helper()
	entries, twice, err := l.account(t.Context(), homePatience)
	if err = errors.Join(err, l.repeated(twice, away)); err != nil {
		t.Errorf("%v\n(regions were lost at %v)", err, away)
	}
	t.Logf("the group has worked on %d entries, %d of them twice", entries, len(twice))
}

// justNow is when what a group finished may come again: a region is lost at this moment.
func justNow() spell { return spell{from: time.Now().Add(-lately), to: time.Now().Add(known)} }

// repeated says what was worked on again although it had been acknowledged while all regions
// were well, and where more came again without an acknowledgement than can have been under way.
func (l *labour) repeated(twice []place, away []spell) error {
	found := violations{}
	open := map[string]int{} // by log
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, at := range twice {
		for i, s := range l.done[at] {
			next := slices.IndexFunc(l.done[at][i+1:], func(next delivery) bool { return !next.late(s.acked) })
			if next < 0 {
				continue
			}
			again, heard := l.done[at][i+1+next], s.acked
			if heard.IsZero() && l.exact {
				heard = s.began
			}
			switch {
			case slices.ContainsFunc(away, func(a spell) bool { return heard.After(a.from) && heard.Before(a.to) }):
			case s.acked.IsZero(), slices.ContainsFunc(away, again.through):
				open[at.stream]++
			default:
				found.add("I6", "I6: %v was acknowledged in %s at %s, and came again in %s at %s", at, s.region, s.acked, again.region, again.began)
			}
		}
	}
	for log, entries := range open {
		if most := l.pending * max(1, len(away)); entries > most {
			found.add("I6", "I6: %d entries of %s came again that nobody had acknowledged; %d can have been under way", entries, log, most)
		}
	}
	return found.err()
}

// taken waits until another region's members work on a region's log, where something must
// be left to do, and returns how long after its loss that is.
func (l *labour) taken(t *testing.T, region string, lost time.Time) time.Duration {
	t.Helper()
	geotest.Await(t, time.Minute, func(ctx context.Context) error {
		p, err := l.part(ctx, stream(region))
		if err == nil && p.Region == geo.Region(region) {
			err = fmt.Errorf("%s still works on %s", p.Region, p.Log)
		}
		if err == nil && l.of(p.Log, string(p.Region), lost) == 0 {
			err = fmt.Errorf("nobody in %s has begun to work on %s", p.Region, p.Log)
		}
		return err
	})
	return time.Since(lost)
}

// compare finds what nobody has worked on, and what was begun again. Of a message that
// stands in the logs of two regions one copy is enough.
func (l *labour) compare(all map[place]Seen) (skipped, twice []place) {
	l.mu.Lock()
	defer l.mu.Unlock()
	finished := map[Seen]bool{}
	for at, what := range all {
		finished[what] = finished[what] || len(l.done[at]) > 0
	}
	for at, what := range all {
		switch len(l.done[at]) {
		case 0:
			if !finished[what] {
				skipped = append(skipped, at)
			}
		case 1:
		default:
			twice = append(twice, at)
		}
	}
	return skipped, twice
}
