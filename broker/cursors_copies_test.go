package broker

import (
	"context"
	"iter"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/dedupe"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/group"
	"geomq/internal/sys"
	"geomq/internal/testkit/must"
)

// slowSibling implements cursors.Groups. Another broker has an unprocessed copy of the message with the ID 1, and answers slowly.
type slowSibling struct{ *testNode }

const siblingDelay = 100 * time.Millisecond

func (slowSibling) Group(name string) *group.Definition {
	return &group.Definition{Name: name, Scope: group.Once}
}

func (slowSibling) Deliverable(geo.CommitLog) (geo.Offset, <-chan struct{}) {
	return math.MaxInt64, nil
}

func (slowSibling) WarnOfCopies(geo.LogName, string) {}

func (slowSibling) Parts(log geo.LogName) []geo.CommitLog {
	return []geo.CommitLog{{Log: log, Queue: geo.SoleQueue, Origin: "eu-west"}}
}

func (slowSibling) OffsetsOf(context.Context, geo.CommitLog) (geo.Range, error) {
	return geo.Range{First: 1, Last: 1}, nil
}

func (slowSibling) EntriesOf(context.Context, geo.CommitLog, geo.Range) iter.Seq2[*entry.Entry, error] {
	header := entry.Block(map[string][]string{entry.MessageID: {"1"}})
	return func(yield func(*entry.Entry, error) bool) {
		yield(&entry.Entry{Offset: 1, Time: time.Now().UnixNano(), Subject: []byte("orders.a"), Header: header}, nil)
	}
}

func (slowSibling) SkipCopy(ctx context.Context, _ string, _ uint64, _ dedupe.Location, _ []dedupe.Location) bool {
	sys.Sleep(ctx, siblingDelay)
	return false
}

func openWithSlowSibling(t *testing.T) *groupRegion {
	node := &testNode{}
	return openGroupRegionOf(t, false, node, slowSibling{node})
}

// Like a relay, the member alternates between a probe and a request that expires before the check has ended.
func TestLongCheckForCopiesDoesNotStarveShortRequests(t *testing.T) {
	t.Parallel()
	r := openWithSlowSibling(t)
	r.publish(1)
	subject := "$JS.API.CONSUMER.MSG.NEXT." + orders.Stream() + "." + billing.Name
	await(t, func() bool {
		must.NoError(r.t, errOf(r.js.Conn().RequestWithContext(deadline(t), subject, []byte(`{"batch": 1, "max_bytes": 1}`))))
		m, err := r.js.Conn().RequestWithContext(deadline(t), subject, []byte(`{"batch": 1, "expires": 20000000}`))
		return err == nil && m.Reply != ""
	})
}

// Another region may still have a message that was removed here, and must not take it for processed.
func TestRemovedMessagesDoNotCountAsProcessed(t *testing.T) {
	t.Parallel()
	r := openWithSlowSibling(t)
	c, err := r.js.Consumer(deadline(t), orders.Stream(), billing.Name)
	must.NoError(r.t, err)
	next := func() jetstream.Msg {
		m, err := c.Next()
		must.NoError(r.t, err)
		return m
	}
	r.publish(1, 2, 3)
	must.NoError(r.t, next().DoubleAck(deadline(t)))
	next() // offset 2 is in flight, and the cursor knows of 3
	r.publish(4, 5)
	must.NoError(r.t, r.log.Trim(deadline(t), 5))
	must.NoError(r.t, next().DoubleAck(deadline(t)))
	r.publish(6, 7) // it has no reason to read their subjects
	must.NoError(r.t, r.log.Trim(deadline(t), 7))
	must.NoError(r.t, next().DoubleAck(deadline(t)))

	acked, err := r.log.Acked(billing.Name)
	if got := geo.OffsetsOf(geo.Ranges(acked.Processed.Offsets)); err != nil || len(acked.Open) > 0 || !slices.Equal(got, []geo.Offset{1, 5, 7}) {
		t.Errorf("the cursor reports %+v, %v", acked, err)
	}
}
