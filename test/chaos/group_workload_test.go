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

	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
	"geomq/internal/sys"
	"geomq/internal/testkit"
	"geomq/internal/tool/lab"
)

// ackSyncDelay is how long an acknowledgement takes to reach all regions.
const ackSyncDelay = time.Second

// groupWorkload runs a consumer group on the logs of all regions and records every delivery.
type groupWorkload struct {
	group   string
	regions []Region
	// pending limits the in-flight messages per log. members is the number of members per region and log.
	pending, members int
	// exact is set if members have almost nothing in flight, as with client.Work. A message processed just before a
	// region failed then counts as acknowledged at that time.
	exact bool
	node  *apiclient.Client // client for the second region, because tests fail the first
	// processingTime is the time per message, in nanoseconds.
	processingTime atomic.Int64

	mu   sync.Mutex
	done map[position][]delivery
}

// position identifies a message in a stream.
type position struct {
	stream string
	offset uint64
}

// delivery is one member's processing of a message.
type delivery struct {
	region  string
	began   time.Time
	acked   time.Time // when the broker confirmed the acknowledgement, or zero
	fetched time.Time // when the member requested the batch, if known
}

// late reports whether the member fetched the message before another member finished it, and could not learn of that
// because its region was down.
func (s delivery) late(finished time.Time) bool {
	return s.acked.IsZero() && !s.fetched.IsZero() && s.fetched.Before(finished)
}

// spans reports whether the member fetched the message before the outage ended and processed it afterwards.
func (s delivery) spans(away outage) bool {
	return !s.fetched.IsZero() && s.fetched.Before(away.to) && s.began.After(away.to)
}

// startGroupWorkload creates a group of scope once, without members.
func startGroupWorkload(t *testing.T, r *Regions, ackWait time.Duration) *groupWorkload {
	t.Helper()
	return boundedGroupWorkload(t, r, ackWait, 1000)
}

// boundedGroupWorkload is like startGroupWorkload, with a limit on the in-flight messages per log.
func boundedGroupWorkload(t *testing.T, r *Regions, ackWait time.Duration, pending int) *groupWorkload {
	t.Helper()
	l := &groupWorkload{group: "BILLING", regions: r.All(), pending: pending, members: 1, done: map[position][]delivery{}}
	var err error
	if l.node, err = apiclient.NewClient(l.regions[1].Admin); err != nil {
		t.Fatal(err)
	}
	order := api.CreateGroupRequest{Name: l.group, Topic: Topic, Scope: group.Once, AckWait: ackWait, MaxAckPending: l.pending}
	if _, err := l.node.Do(t.Context(), order, nil); err != nil {
		t.Fatal(err)
	}
	return l
}

// runningGroup creates a group with members in every region.
func runningGroup(t *testing.T, r *Regions) *groupWorkload {
	t.Helper()
	l := boundedGroupWorkload(t, r, 5*time.Second, 200)
	l.startMembers(t, r)
	return l
}

// startMembers starts members in every region that consume all origins until the test ends.
func (l *groupWorkload) startMembers(t *testing.T, _ *Regions) {
	t.Helper()
	l.startMembersIn(t, l.regions)
}

// startMembersIn starts members in the given regions.
func (l *groupWorkload) startMembersIn(t *testing.T, regions []Region) {
	t.Helper()
	for _, at := range regions {
		js := connect(t, at)
		for i := range l.members * len(l.regions) {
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
func (l *groupWorkload) startMembersOnPlainName(t *testing.T) {
	t.Helper()
	for _, at := range l.regions {
		js := connect(t, at)
		for range l.members * len(l.regions) {
			go func() {
				for sys.Sleep(t.Context(), publishDelay) {
					l.work(t.Context(), js, at.Name, Log)
				}
			}()
		}
	}
}

// work fetches until something fails.
func (l *groupWorkload) work(ctx context.Context, js jetstream.JetStream, region, stream string) {
	finding, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	c, err := js.Consumer(finding, stream, l.group)
	for err == nil && ctx.Err() == nil {
		var batch jetstream.MessageBatch
		fetched := time.Now()
		if batch, err = c.Fetch(20, jetstream.FetchMaxWait(time.Second)); err != nil {
			return
		}
		for m := range batch.Messages() {
			l.process(ctx, m, delivery{region: region, fetched: fetched})
		}
		err = batch.Error()
	}
}

func (l *groupWorkload) process(ctx context.Context, m jetstream.Msg, s delivery) {
	meta, err := m.Metadata()
	if err != nil {
		return
	}
	s.began = time.Now()
	l.simulateWork()
	acking, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if m.DoubleAck(acking) == nil {
		s.acked = time.Now()
	}
	l.record(position{meta.Stream, meta.Sequence.Stream}, s)
}

// simulateWork sleeps for processingTime.
func (l *groupWorkload) simulateWork() {
	if processingTime := l.processingTime.Load(); processingTime > 0 {
		<-time.After(time.Duration(processingTime))
	}
}

// buildBacklog slows processing until a region has the given backlog of its own messages. The caller resets
// processingTime.
func (l *groupWorkload) buildBacklog(t *testing.T, region string, entries uint64) {
	t.Helper()
	l.processingTime.Store(int64(20 * time.Millisecond))
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		p, err := l.part(ctx, stream(region))
		if err == nil && (p.Region != geo.Region(region) || p.Left < entries) {
			err = fmt.Errorf("%s has a backlog of %d on %s", p.Region, p.Left, p.Log)
		}
		return err
	})
}

func (l *groupWorkload) record(at position, s delivery) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.done[at] = append(l.done[at], s)
}

// of counts the deliveries of a log in a region since the given time.
func (l *groupWorkload) of(stream, region string, since time.Time) (n int) {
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
func (l *groupWorkload) part(ctx context.Context, log string) (api.GroupPart, error) {
	groups, err := l.node.Groups(ctx)
	if err != nil {
		return api.GroupPart{}, err
	}
	for _, g := range groups {
		for _, p := range g.Parts {
			if g.Name == l.group && p.Log == log {
				return p, nil
			}
		}
	}
	return api.GroupPart{}, fmt.Errorf("%s is not assigned to any region", log)
}

// checkFailedBack returns an error if a region's log is assigned to another region.
func (l *groupWorkload) checkFailedBack(ctx context.Context, regions ...Region) error {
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
func (l *groupWorkload) idle(ctx context.Context, logs ...string) error {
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
func (l *groupWorkload) account(ctx context.Context, timeout time.Duration) (entries int, twice []position, err error) {
	var logs []string
	all := map[position]Digest{}
	for _, region := range l.regions {
		log := stream(region.Name)
		logCopy, err := NewHistory().readCopyWithRetry(ctx, region, log)
		if err != nil {
			return 0, nil, err
		}
		for _, e := range logCopy.Entries {
			all[position{log, e.Offset}] = e.What
		}
		logs = append(logs, log)
	}
	err = lab.Until(ctx, timeout, func(ctx context.Context) error {
		if err := errors.Join(l.checkFailedBack(ctx, l.regions...), l.idle(ctx, logs...)); err != nil {
			return err
		}
		var skipped []position
		if skipped, twice = l.compare(all); len(skipped) > 0 {
			return fmt.Errorf("I6: no backlog is reported, but %d messages were never processed, starting with %v", len(skipped), skipped[0])
		}
		return nil
	})
	return len(all), twice, err
}

// check waits until all messages are processed, and checks that none was skipped and that the outages explain all
// redeliveries.
func (l *groupWorkload) check(t *testing.T, away ...outage) {
	t.Helper()
	entries, twice, err := l.account(t.Context(), failbackTimeout)
	if err = errors.Join(err, l.checkRedeliveries(twice, away)); err != nil {
		t.Errorf("%v\n(regions were lost at %v)", err, away)
	}
	t.Logf("the group has processed %d entries, %d of them twice", entries, len(twice))
}

// outageNow returns the redelivery window for a region that fails now.
func outageNow() outage {
	return outage{from: time.Now().Add(-ackLossWindow), to: time.Now().Add(ackSyncDelay)}
}

// checkRedeliveries reports messages that were redelivered although they were acknowledged outside all outages, and
// logs with more unacknowledged redeliveries than could have been in flight.
func (l *groupWorkload) checkRedeliveries(twice []position, away []outage) error {
	found := violations{}
	open := map[string]int{} // keyed by log
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, at := range twice {
		for i, s := range l.done[at] {
			next := slices.IndexFunc(l.done[at][i+1:], func(next delivery) bool { return !next.late(s.acked) })
			if next < 0 {
				continue
			}
			again, ackedAt := l.done[at][i+1+next], s.acked
			if ackedAt.IsZero() && l.exact {
				ackedAt = s.began
			}
			switch {
			case slices.ContainsFunc(away, func(a outage) bool { return ackedAt.After(a.from) && ackedAt.Before(a.to) }):
			case s.acked.IsZero(), slices.ContainsFunc(away, s.spans), slices.ContainsFunc(away, again.spans):
				// If a broker lost its record of a delivery in an outage, a later acknowledgement has no effect.
				open[at.stream]++
			default:
				found.add("I6", "I6: %v was acknowledged in %s at %s, and redelivered in %s at %s", at, s.region, s.acked, again.region, again.began)
			}
		}
	}
	for log, entries := range open {
		if limit := l.pending * max(1, len(away)); entries > limit {
			found.add("I6", "I6: %d unacknowledged messages of %s were redelivered, but at most %d were in flight", entries, log, limit)
		}
	}
	return found.err()
}

// awaitTakeover waits until the log of region is assigned to another region, and a member there has started on it or
// nothing is left to process. It returns the time since lost.
func (l *groupWorkload) awaitTakeover(t *testing.T, region string, lost time.Time) time.Duration {
	t.Helper()
	clients := map[geo.Region]jetstream.JetStream{}
	for _, other := range l.regions {
		if other.Name != region {
			clients[geo.Region(other.Name)] = connect(t, other)
		}
	}
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		p, err := l.part(ctx, stream(region))
		if err == nil && p.Region == geo.Region(region) {
			err = fmt.Errorf("%s still processes %s", p.Region, p.Log)
		}
		if err == nil && l.of(p.Log, string(p.Region), lost) == 0 {
			err = checkFinished(ctx, clients[p.Region], p)
		}
		return err
	})
	return time.Since(lost)
}

// checkFinished returns an error if a region's copy of a log has messages after the committed offset.
func checkFinished(ctx context.Context, js jetstream.JetStream, p api.GroupPart) error {
	replica, err := js.Stream(ctx, p.Log)
	if err != nil {
		return err
	}
	if last := replica.CachedInfo().State.LastSeq; uint64(p.Floor) < last {
		return fmt.Errorf("no member in %s has started on %s: the committed offset is %d of %d", p.Region, p.Log, p.Floor, last)
	}
	return nil
}

// compare returns the messages that were skipped and those that were redelivered. For a message in two regions' logs,
// processing one copy is enough.
func (l *groupWorkload) compare(all map[position]Digest) (skipped, twice []position) {
	l.mu.Lock()
	defer l.mu.Unlock()
	finished := map[Digest]bool{}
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
