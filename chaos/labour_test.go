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

// ackSyncDelay is how long an acknowledgement takes to reach all regions.
const known = time.Second

// groupWorkload runs a consumer group on the logs of all regions and records every delivery.
type labour struct {
	group   string
	regions []Region
	// pending limits the in-flight messages per log. members is the number of members per region and log.
	pending, hands int
	// exact is set if members have almost nothing in flight, as with client.Work. A message processed just before a
	// region failed then counts as acknowledged at that time.
	exact bool
	node  *admin.Client // of the second region, because tests fail the first
	// processingTime is the time per message, in nanoseconds.
	takes atomic.Int64

	mu   sync.Mutex
	done map[place][]delivery
}

// position identifies a message in a stream.
type place struct {
	stream string
	offset uint64
}

// delivery is one member's processing of a message.
type delivery struct {
	region string
	began  time.Time
	acked  time.Time // when the broker confirmed the acknowledgement, or zero
	asked  time.Time // when the member requested the batch, if known
}

// late reports whether the member fetched the message before another member finished it, and could not learn of that
// because its region was down.
func (s delivery) late(finished time.Time) bool {
	return s.acked.IsZero() && !s.asked.IsZero() && s.asked.Before(finished)
}

// spans reports whether the member fetched the message before the outage ended and processed it afterwards.
func (s delivery) through(away spell) bool {
	return !s.asked.IsZero() && s.asked.Before(away.to) && s.began.After(away.to)
}

// startGroupWorkload creates a group of scope once, without members.
func startLabour(t *testing.T, r *Regions, ackWait time.Duration) *labour {
	t.Helper()
	return boundedLabour(t, r, ackWait, 1000)
}

// boundedGroupWorkload is like startGroupWorkload, with a limit on the in-flight messages per log.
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

// runningGroup creates a group with members in every region.
func atWork(t *testing.T, r *Regions) *labour {
	t.Helper()
	l := boundedLabour(t, r, 5*time.Second, 200)
	l.hire(t, r)
	return l
}

// startMembers starts members in every region that consume all origins until the test ends.
func (l *labour) hire(t *testing.T, _ *Regions) {
	t.Helper()
	l.employ(t, l.regions)
}

// startMembersIn starts members in the given regions.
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

// startMembersOnPlainName starts members in each region that fetch all origins through the log's plain name.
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

// simulateWork sleeps for processingTime.
func (l *labour) toil() {
	if takes := l.takes.Load(); takes > 0 {
		<-time.After(time.Duration(takes))
	}
}

// buildBacklog slows processing until a region has the given backlog of its own messages. The caller resets
// processingTime.
func (l *labour) fallBehind(t *testing.T, region string, entries uint64) {
	t.Helper()
	l.takes.Store(int64(20 * time.Millisecond))
	geotest.Await(t, time.Minute, func(ctx context.Context) error {
		p, err := l.part(ctx, stream(region))
		if err == nil && (p.Region != geo.Region(region) || p.Left < entries) {
			err = fmt.Errorf("%s has a backlog of %d on %s", p.Region, p.Left, p.Log)
		}
		return err
	})
}

func (l *labour) note(at place, s delivery) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.done[at] = append(l.done[at], s)
}

// of counts the deliveries of a log in a region since the given time.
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

// part returns the group's state on a log, as seen by the second region.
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
	return admin.GroupPart{}, fmt.Errorf("%s is not assigned to any region", log)
}

// checkFailedBack returns an error if a region's log is assigned to another region.
func (l *labour) atHome(ctx context.Context, regions ...Region) error {
	for _, region := range regions {
		p, err := l.part(ctx, stream(region.Name))
		if err == nil && p.Region != geo.Region(region.Name) {
			err = fmt.Errorf("%s is assigned %s", p.Region, p.Log)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// idle returns an error if a log has a backlog.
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

// account waits until every region has failed back and has no backlog. It returns the number of messages and those that
// were processed twice. Publishing must have ended.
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
			return fmt.Errorf("I6: no backlog is reported, but %d messages were never processed, starting with %v", len(skipped), skipped[0])
		}
		return nil
	})
	return len(all), twice, err
}

// check waits until all messages are processed, and checks that none was skipped and that the outages explain all
// redeliveries.
func (l *labour) judge(t *testing.T, away ...spell) {
	t.Helper()
	entries, twice, err := l.account(t.Context(), homePatience)
	if err = errors.Join(err, l.repeated(twice, away)); err != nil {
		t.Errorf("%v\n(regions were lost at %v)", err, away)
	}
	t.Logf("the group has processed %d entries, %d of them twice", entries, len(twice))
}

// outageNow returns the redelivery window for a region that fails now.
func justNow() spell { return spell{from: time.Now().Add(-lately), to: time.Now().Add(known)} }

// checkRedeliveries reports messages that were redelivered although they were acknowledged outside all outages, and
// logs with more unacknowledged redeliveries than could have been in flight.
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
				found.add("I6", "I6: %v was acknowledged in %s at %s, and redelivered in %s at %s", at, s.region, s.acked, again.region, again.began)
			}
		}
	}
	for log, entries := range open {
		if most := l.pending * max(1, len(away)); entries > most {
			found.add("I6", "I6: %d unacknowledged messages of %s were redelivered, but at most %d were in flight", entries, log, most)
		}
	}
	return found.err()
}

// awaitTakeover waits until another region processes the log of region, which must have a backlog. It returns the time
// since lost.
func (l *labour) taken(t *testing.T, region string, lost time.Time) time.Duration {
	t.Helper()
	geotest.Await(t, time.Minute, func(ctx context.Context) error {
		p, err := l.part(ctx, stream(region))
		if err == nil && p.Region == geo.Region(region) {
			err = fmt.Errorf("%s still works on %s", p.Region, p.Log)
		}
		if err == nil && l.of(p.Log, string(p.Region), lost) == 0 {
			err = fmt.Errorf("no member in %s has started on %s", p.Region, p.Log)
		}
		return err
	})
	return time.Since(lost)
}

// compare returns the messages that were skipped and those that were redelivered. For a message in two regions' logs,
// processing one copy is enough.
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
