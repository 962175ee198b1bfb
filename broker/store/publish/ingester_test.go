package publish

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"geomq/broker/server/wire"
	"geomq/broker/store/shard"
	"geomq/geo"
	"geomq/geo/batch"
	"geomq/geo/entry"
	"geomq/internal/testkit/must"
)

var (
	orders   = geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us"}
	payments = geo.CommitLog{Log: "PAYMENTS", Queue: geo.SoleQueue, Origin: "us"}
	logPart  = shard.Config{DedupeWindow: 2 * time.Minute}
)

const (
	maxMessageSize  = 100_000
	noResponse      = "NATS/1.0 503\r\n\r\n"
	tooManyRequests = "NATS/1.0 429 Too Many Requests\r\n\r\n" +
		`{"error":{"code":429,"err_code":10167,"description":"too many requests"},"stream":"ORDERS@us","seq":0}`
)

func partOf(id geo.CommitLog) Part {
	return Part{ID: id, Topics: geo.Topics{geo.Topic(strings.ToLower(string(id.Log)) + ".>")}, MaxMessageSize: maxMessageSize}
}

// block returns a header block with these lines, or nil.
func block(lines ...string) []byte {
	if len(lines) == 0 {
		return nil
	}
	return []byte(entry.HeaderStart + strings.Join(lines, "\r\n") + "\r\n\r\n")
}

func ack(offset int) string { return fmt.Sprintf(`{"stream":"ORDERS@us","seq":%d}`, offset) }
func duplicate(offset int) string {
	return fmt.Sprintf(`{"stream":"ORDERS@us","seq":%d,"duplicate": true}`, offset)
}

func refusal(status, code int, description string) string {
	return fmt.Sprintf(`{"error":{"code":%d,"err_code":%d,"description":%q},"stream":"ORDERS@us","seq":0}`, status, code, description)
}

// fixture is an Ingester with the parts orders and payments, on a shard that commits only when the test says so.
type fixture struct {
	*Ingester
	t        testing.TB
	shard    *testShard
	now      time.Time
	notified bool
	replies  []string // the header and body of each
}

func newFixture(t testing.TB, cfg Config) *fixture {
	f := &fixture{t: t, shard: newTestShard(t), now: time.Unix(1_800_000_000, 0)}
	f.Ingester = NewIngester(f.shard.w, f, cfg)
	for _, id := range []geo.CommitLog{orders, payments} {
		f.shard.create(id, logPart)
		f.SetPart(partOf(id))
	}
	return f
}

func (f *fixture) Notify() { f.notified = true }

func (f *fixture) Send(r Reply) {
	f.replies = append(f.replies, string(r.Header)+string(r.Body))
	if r.Latency != nil {
		r.Latency(f.now.Sub(r.Arrived))
	}
}

// configure changes the part orders.
func (f *fixture) configure(change func(*Part)) {
	p := partOf(orders)
	change(&p)
	f.SetPart(p)
}

// send publishes to orders, and then overwrites the message as a connection would.
func (f *fixture) send(reply, body string, header ...string) {
	m := &wire.Msg{Subject: []byte("orders.a"), Reply: []byte(reply), Header: block(header...), Body: []byte(body)}
	f.Publish(orders, m, f.now)
	for _, b := range [][]byte{m.Subject, m.Reply, m.Header, m.Body} {
		clear(b)
	}
}

func (f *fixture) publish(body string, header ...string) { f.send("inbox", body, header...) }

func (f *fixture) share(messages ...batch.Message) {
	m := &wire.Msg{Reply: []byte("inbox"), Body: batch.AppendMessages(nil, messages)}
	share, _ := batch.DecodeMessages(nil, m.Body)
	f.PublishShare(orders, m.Reply, share, f.now)
	clear(m.Body)
}

func message(subject, body string, header ...string) batch.Message {
	return batch.Message{Subject: []byte(subject), Header: block(header...), Body: []byte(body)}
}

func (f *fixture) advance(d time.Duration) {
	f.now = f.now.Add(d)
	must.NoError(f.t, f.Tick(f.now))
}

// commit commits, and returns the new replies. None may have been sent before.
func (f *fixture) commit() []string {
	f.t.Helper()
	f.Flush()
	f.wantSent()
	f.shard.commit()
	if f.notified {
		f.notified = false
		f.Flush()
	}
	replies := f.replies
	f.replies = nil
	return replies
}

func (f *fixture) wantReplies(want ...string) {
	f.t.Helper()
	f.replies = f.commit()
	f.wantSent(want...)
}

func (f *fixture) wantSent(want ...string) {
	f.t.Helper()
	if !slices.Equal(f.replies, want) {
		f.t.Fatalf("replies:\n%q\nwant:\n%q", f.replies, want)
	}
	f.replies = nil
}

func (f *fixture) wantStored(want ...string) {
	f.t.Helper()
	if got := f.shard.bodies(orders); !slices.Equal(got, want) {
		f.t.Fatalf("stored %q, want %q", got, want)
	}
}

func TestChecksSeeMessagesInFlightAndRepliesWaitForTheCommit(t *testing.T) {
	first := []string{"Nats-Msg-Id: first"}
	tests := []struct {
		header, want string
	}{
		{"Color: red", ack(2)},
		{"Nats-Msg-Id: first", duplicate(1)},
		{"Nats-Expected-Last-Sequence: 1", ack(2)},
		{"Nats-Expected-Last-Sequence: 0", refusal(400, 10071, "wrong last sequence: 1")},
		{"Nats-Expected-Last-Sequence: 18446744073709551617", refusal(400, 10071, "wrong last sequence: 1")},
		{"Nats-Expected-Last-Subject-Sequence: 1", ack(2)},
		{"Nats-Expected-Last-Subject-Sequence: 0", refusal(400, 10071, "wrong last sequence: 1")},
		{"Nats-Expected-Last-Subject-Sequence: 0\r\nNats-Expected-Last-Subject-Sequence-Subject: orders.*",
			refusal(400, 10071, "wrong last sequence: 1")},
		{"Nats-Expected-Last-Subject-Sequence: 0\r\nNats-Expected-Last-Subject-Sequence-Subject: orders.*.other", ack(2)},
		{"Nats-Expected-Last-Msg-Id: first", ack(2)},
		{"Nats-Expected-Last-Msg-Id: other", refusal(400, 10070, "wrong last msg ID: first")},
		{"Nats-Expected-Stream: OTHER", refusal(400, 10060, "expected stream does not match")},
		{"Nats-Rollup: sub", refusal(500, 10111, "rollup not permitted")},
	}
	for _, test := range tests {
		t.Run(test.header, func(t *testing.T) {
			f := newFixture(t, Config{})
			f.publish("a", first...)
			f.publish("b", test.header)
			f.wantReplies(ack(1), test.want)

			// A reply needs its own commit, even if the state that it reports is committed.
			f = newFixture(t, Config{})
			f.publish("a", first...)
			f.wantReplies(ack(1))
			f.publish("b", test.header)
			f.wantReplies(test.want)
		})
	}
}

func TestRepliesStayInOrderAcrossBatches(t *testing.T) {
	f := newFixture(t, Config{})
	var want []string
	for i := range 60 {
		f.publish(strings.Repeat("x", maxMessageSize))
		want = append(want, ack(i+1))
	}
	f.wantReplies(want...)
}

func TestMessageIDExpiresWithTheWindow(t *testing.T) {
	f := newFixture(t, Config{})
	f.publish("a", "Nats-Msg-Id: 1")
	f.wantReplies(ack(1))
	f.advance(logPart.DedupeWindow - time.Second)
	f.publish("b", "Nats-Msg-Id: 1")
	f.advance(2 * time.Second)
	f.publish("c", "Nats-Msg-Id: 1")
	f.wantReplies(duplicate(1), ack(2))
}

func TestMessageWithoutReplySubjectIsStoredOrRefusedSilently(t *testing.T) {
	f := newFixture(t, Config{})
	f.send("", "a")
	f.send("", "broadcast", "Nats-Expected-Stream: broadcast.ORDERS@us")
	f.wantReplies()
	f.wantStored("a")
}

func TestEntryTimesIncreaseUnlessTheClockStepsBack(t *testing.T) {
	f := newFixture(t, Config{})
	start := f.now.UnixNano()
	f.publish("a")
	f.publish("b")
	f.advance(-time.Hour)
	f.publish("c")
	f.commit()
	want := []int64{start, start + 1, start - int64(time.Hour)}
	for i, e := range f.shard.entries(orders) {
		if e.Time != want[i] {
			t.Errorf("entry %d has the time %d, want %d", e.Offset, e.Time, want[i])
		}
	}
}

func TestNoReplyLeavesAfterALostLeadership(t *testing.T) {
	f := newFixture(t, Config{})
	f.publish("a", "Nats-Msg-Id: 1")
	f.wantReplies(ack(1))
	f.configure(func(p *Part) { p.Reservation = new(reserved(3)) })
	f.publish("duplicate", "Nats-Msg-Id: 1")
	f.publish("refused", "Nats-TTL: 1h")
	f.publish("b")
	f.publish("c")
	f.publish("waiting")

	f.shard.depose()
	f.publish("late")
	if f.Tick(f.now.Add(maxWait)) == nil {
		t.Error("Tick has not reported the end of the term")
	}
	f.Flush()
	f.wantSent()
	if !f.Idle() {
		t.Error("the Ingester is not idle")
	}
}

func TestClosedPartHasNoResponders(t *testing.T) {
	closers := map[string]func(*fixture){
		"fenced":  func(f *fixture) { f.shard.setFenced(orders, true) },
		"removed": func(f *fixture) { f.SetPart(Part{ID: orders}) },
	}
	for name, closePart := range closers {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, Config{})
			f.configure(func(p *Part) { p.Reservation = new(reserved(1)) })
			f.publish("a")
			f.publish("waiting")
			closePart(f)
			f.publish("late")
			f.advance(time.Millisecond)
			f.wantReplies(ack(1), noResponse, noResponse)
			f.wantStored("a")
		})
	}
}

func TestFullDiskRefusesNewMessagesButAnswersDuplicates(t *testing.T) {
	f := newFixture(t, Config{})
	f.publish("a", "Nats-Msg-Id: 1")
	f.wantReplies(ack(1))
	f.shard.fill()
	f.publish("b")
	f.send("in.batch.10.fail.1.0.$FI", "c")
	f.publish("a", "Nats-Msg-Id: 1")
	full := refusal(503, 10023, "insufficient resources")
	f.wantReplies(full, full, duplicate(1))
}

func TestConditionIsNotCheckedAcrossDamage(t *testing.T) {
	f := newFixture(t, Config{})
	f.publish("a")
	f.wantReplies(ack(1))
	must.NoError(t, f.shard.Checkpoint())
	for _, name := range f.shard.disk.Files() {
		if strings.HasSuffix(name, ".log") {
			f.shard.disk.Corrupt(name, 40, []byte("damage"))
		}
	}
	f.publish("b", "Nats-Expected-Last-Subject-Sequence: 0")
	if replies := f.commit(); len(replies) != 1 || !strings.Contains(replies[0], `"code":503,"err_code":10077`) {
		t.Errorf("replies: %q", replies)
	}
}

func TestOverloadedPartDoesNotStarveOthers(t *testing.T) {
	f := newFixture(t, Config{PartLimit: 10_000})
	f.publish(strings.Repeat("x", 10_000))
	f.publish("small")
	f.send("", "dropped")
	f.Publish(payments, &wire.Msg{Subject: []byte("payments.a"), Reply: []byte("inbox")}, f.now)
	f.wantReplies(ack(1), tooManyRequests, `{"stream":"PAYMENTS@us","seq":1}`)
	if f.Dropped() != 1 {
		t.Errorf("dropped %d messages, want 1", f.Dropped())
	}
	f.publish("retry")
	f.wantReplies(ack(2))
}

func TestOverloadedShardRefusesEveryPart(t *testing.T) {
	f := newFixture(t, Config{ShardLimit: 10_000})
	f.Publish(payments, &wire.Msg{Subject: []byte("payments.a"), Body: make([]byte, 10_000)}, f.now)
	f.publish("a")
	f.wantReplies(tooManyRequests)
}

func TestUnsentRepliesAreBounded(t *testing.T) {
	const limit, count = 10_000, 1000
	f := newFixture(t, Config{PartLimit: limit})
	for range count {
		f.publish("refused", "Nats-TTL: 1h")
	}
	answered := len(f.commit())
	if answered == 0 || answered > limit/overhead || f.Dropped() != uint64(count-answered) {
		t.Errorf("answered %d and dropped %d of %d messages", answered, f.Dropped(), count)
	}
	f.publish("a")
	f.wantReplies(ack(1))
}

// reserved is a Reservation up to an offset.
type reserved geo.Offset

func (r *reserved) Covers(last geo.Offset) bool { return last <= geo.Offset(*r) }

func TestMessagesWaitInOrderForTheReservation(t *testing.T) {
	f := newFixture(t, Config{})
	limit := reserved(2)
	f.configure(func(p *Part) { p.Reservation = &limit })
	f.publish("a")
	f.share(message("orders.a", "b"), message("orders.a", "c"))
	f.publish("d") // would fit
	f.wantReplies(ack(1))
	if f.Idle() {
		t.Error("the Ingester is idle while messages wait")
	}

	limit = 3
	f.advance(maxWait - time.Millisecond)
	f.commit()
	f.wantStored("a", "b", "c")

	limit = 10
	f.publish("e")
	f.wantReplies(ack(4), ack(5))
	f.wantStored("a", "b", "c", "d", "e")
}

// Publishes pile up while a master's disk is stalled, and are stored after its slave has taken over.
func TestDeposedMasterAcknowledgesNothing(t *testing.T) {
	f := newFixture(t, Config{})
	deposed := false
	f.configure(func(p *Part) { p.Deposed = func() bool { return deposed } })
	f.publish("a")
	f.wantReplies(ack(1))

	f.publish("b")
	deposed = true
	f.wantReplies()
	f.wantStored("a", "b")

	deposed = false
	f.publish("c")
	f.wantReplies(ack(3))
}

func TestReservationTimeoutRefusesAllWaitingMessages(t *testing.T) {
	f := newFixture(t, Config{})
	f.configure(func(p *Part) { p.Reservation = new(reserved(1)) })
	f.share(message("orders.a", "a"), message("orders.a", "b"))
	f.advance(maxWait - time.Millisecond)
	f.publish("would fit")
	f.advance(time.Millisecond)
	f.wantReplies(tooManyRequests, tooManyRequests)
	f.wantStored()
	if !f.Idle() {
		t.Error("the Ingester is not idle")
	}
}

func TestWaitingMessagesCountTowardsTheLimits(t *testing.T) {
	for _, cfg := range []Config{{PartLimit: 10_000}, {ShardLimit: 10_000}} {
		f := newFixture(t, cfg)
		f.configure(func(p *Part) { p.Reservation = new(reserved(0)) })
		f.publish(strings.Repeat("x", 10_000))
		f.publish("b")
		f.wantReplies(tooManyRequests)
	}
}

// checkerFunc is a Checker.
type checkerFunc func(subject string, header func(string) string) Verdict

func (f checkerFunc) CheckPublish(_ geo.CommitLog, subject string, header func(string) string) Verdict {
	return f(subject, header)
}

func TestCheckerRenamesOrRefuses(t *testing.T) {
	const uncheckable = `{"code":400,"err_code":10900,"description":"cannot be checked"}`
	const refused = `{"error":` + uncheckable + `,"stream":"ORDERS","seq":0}`
	f := newFixture(t, Config{OwnInbox: "own"})
	f.configure(func(p *Part) {
		p.Checker = checkerFunc(func(subject string, header func(string) string) Verdict {
			if subject != "orders.a" || header("Nats-Expected-Last-Sequence") != "" {
				return Verdict{Refusal: []byte(refused)}
			}
			return Verdict{Alias: header("Nats-Expected-Stream")}
		})
	})
	f.publish("a", "Color: red", "Nats-Expected-Stream: ORDERS", "Nats-Msg-Id: 1")
	f.publish("b", "Nats-Expected-Stream: ORDERS", "Nats-TTL: 1h")
	f.publish("c", "Nats-Expected-Last-Sequence: 1")
	f.send("in.batch.10.ok.1.2.$FI", "d", "Nats-Expected-Last-Sequence: 1")
	f.send("own.1", "e", "Nats-Expected-Last-Sequence: 1")
	f.wantReplies(
		`{"stream":"ORDERS","seq":1}`,
		`{"error":{"code":400,"err_code":10166,"description":"per-message TTL is disabled"},"stream":"ORDERS","seq":0}`,
		refused,
		`{"type":"err","seq":1,"error":`+uncheckable+`}`, `{"stream":"ORDERS@us","seq":0,"batch":"batch","count":0}`,
		ack(2))
	if got := f.shard.entries(orders)[0].Header; !slices.Equal(got, block("Color: red", "Nats-Msg-Id: 1")) {
		t.Errorf("stored the header %q", got)
	}
}

// holder is a Confirmer that collects acknowledgements.
type holder struct {
	refusal []byte
	passes  bool // it holds none
	held    chan HeldAck
	asked   atomic.Int64 // the messages for which Refusal was called
}

func newHolder() *holder { return &holder{held: make(chan HeldAck, 100)} }

func (h *holder) Enabled() bool { return true }
func (h *holder) Refusal(messages int) []byte {
	h.asked.Add(int64(messages))
	return h.refusal
}

func (h *holder) Hold(ack HeldAck) bool {
	if !h.passes {
		h.held <- ack
	}
	return !h.passes
}

// take returns the held acknowledgements, which must have these offsets.
func (h *holder) take(t *testing.T, want ...geo.Offset) (acks []HeldAck) {
	t.Helper()
	var got []geo.Offset
	for len(h.held) > 0 {
		acks = append(acks, <-h.held)
		got = append(got, acks[len(acks)-1].Offset)
	}
	if !slices.Equal(got, want) {
		t.Fatalf("held the offsets %v, want %v", got, want)
	}
	return acks
}

func TestClusterAnswersRetriedConditionalPublishAsDuplicate(t *testing.T) {
	f := newFixture(t, Config{Clustered: true})
	for range 2 {
		f.publish("a", "Nats-Msg-Id: 1", "Nats-Expected-Last-Sequence: 0")
	}
	f.wantReplies(ack(1), duplicate(1))
}

func TestConfirmerHoldsCommittedAcknowledgements(t *testing.T) {
	f := newFixture(t, Config{OwnInbox: "own"})
	h := newHolder()
	f.configure(func(p *Part) { p.Confirmer = h })
	f.publish("a", "Nats-Msg-Id: 1")
	f.publish("b")
	f.publish("a", "Nats-Msg-Id: 1")
	f.publish("c", "Nats-Rollup: sub")
	f.Flush()
	h.take(t)
	f.wantReplies(refusal(500, 10111, "rollup not permitted"))
	acks := h.take(t, 1, 2, 1)
	if f.Idle() {
		t.Error("the Ingester is idle while acknowledgements are held")
	}

	f.send("own.1", "d") // would reuse the memory of the held replies
	f.wantReplies(ack(3))
	acks[0].Send()
	acks[1].Replace([]byte("timeout"))
	acks[2].Send()
	f.wantSent(ack(1), "timeout", duplicate(1))
	h.passes = true
	f.publish("e")
	f.wantReplies(ack(4))
	if !f.Idle() {
		t.Error("the Ingester is not idle")
	}
}

func TestConfirmerAwaitsEverythingThatABatchReports(t *testing.T) {
	f := newFixture(t, Config{})
	h := newHolder()
	f.configure(func(p *Part) { p.Confirmer = h })
	f.send("in.batch.2.fail.1.0.$FI", "a", "Nats-Msg-Id: 1")
	f.send("", "b", "Nats-Msg-Id: 2")
	f.send("in.batch.2.fail.2.1.$FI", "b", "Nats-Msg-Id: 2")
	f.send("in.batch.2.fail.3.3.$FI", "")
	f.share(message("orders.a", "c"), message("orders.a", "a", "Nats-Msg-Id: 1"))
	f.wantReplies(`{"type":"ack","seq":0,"msgs":2}`)
	h.take(t, 2, 2, 3)
}

func TestConfirmerRefusesOnlyProducersThatLearnOfIt(t *testing.T) {
	f := newFixture(t, Config{OwnInbox: "own"})
	h := newHolder()
	h.refusal = []byte(refusal(503, 19420, "too few regions"))
	f.configure(func(p *Part) { p.Confirmer = h })
	f.publish("refused")
	f.send("", "a")
	f.send("own.1", "b")
	f.wantReplies(string(h.refusal), ack(2))
	f.wantStored("a", "b")
}

func TestLatencyIsSampledAndIncludesTheConfirmation(t *testing.T) {
	f := newFixture(t, Config{})
	h := newHolder()
	var samples []time.Duration
	f.configure(func(p *Part) {
		p.Confirmer = h
		p.Latency = func(d time.Duration) { samples = append(samples, d) }
	})
	for range 3 {
		f.publish("a")
		f.advance(sampleInterval / 2)
	}
	f.wantReplies()
	f.advance(time.Second)
	for _, ack := range h.take(t, 1, 2, 3) {
		ack.Send()
	}
	if want := []time.Duration{time.Second + 3*sampleInterval/2, time.Second + sampleInterval/2}; !slices.Equal(samples, want) {
		t.Errorf("samples = %v, want %v", samples, want)
	}
}

func TestFastBatchesAreLimitedAndTimeOut(t *testing.T) {
	f := newFixture(t, Config{})
	for i := range maxFastBatchesPerPart {
		f.send(fmt.Sprintf("in.b%d.10.fail.1.0.$FI", i), "a")
	}
	f.commit()
	f.advance(fastBatchTimeout - time.Second)
	f.send("in.new.10.fail.1.0.$FI", "a")
	f.send("in.b0.10.fail.1.4.$FI", "") // a ping keeps the batch
	f.wantReplies(refusal(429, 10211, "batch publish too many inflight"), `{"type":"ack","seq":0,"msgs":10}`)

	f.advance(time.Second)
	f.send("in.b1.10.fail.2.3.$FI", "")
	f.send("in.b0.10.fail.2.3.$FI", "")
	f.send("in.new.10.fail.1.0.$FI", "a")
	f.wantReplies(refusal(400, 10208, "batch publish ID unknown"), `{"stream":"ORDERS@us","seq":1,"batch":"b0","count":1}`,
		`{"type":"ack","seq":0,"msgs":10}`)
}

func TestStrictFastBatchStoresNothingAfterBackpressure(t *testing.T) {
	f := newFixture(t, Config{PartLimit: 10_000})
	large := strings.Repeat("x", 10_000)
	f.send("in.b.10.fail.1.0.$FI", large)
	f.send("in.b.10.fail.2.1.$FI", "refused")
	f.wantReplies(`{"type":"ack","seq":0,"msgs":10}`, tooManyRequests)
	f.send("in.b.10.fail.3.1.$FI", "later")
	f.wantReplies(`{"type":"gap","last_seq":2,"seq":3}`, `{"stream":"ORDERS@us","seq":1,"batch":"b","count":1}`)
	f.wantStored(large)
}

func TestShareHasAResultForEachMessage(t *testing.T) {
	f := newFixture(t, Config{})
	f.share(message("orders.a", "a", "Nats-Msg-Id: 1"), message("orders.b", "a", "Nats-Msg-Id: 1"), message("payments.a", "b"),
		message("orders.a", "c", "Nats-Expected-Last-Sequence: 0"), message("orders.a", "d", "Nats-Expected-Last-Sequence: 1"))
	f.wantReplies(string(batch.AppendResults(nil, []batch.Result{
		{Status: batch.Stored, Stream: "ORDERS@us", Offset: 1},
		{Status: batch.Duplicate, Stream: "ORDERS@us", Offset: 1},
		noResponders,
		{Status: batch.Refused, Stream: "ORDERS@us", Code: 400, ErrCode: 10071, Description: "wrong last sequence: 1"},
		{Status: batch.Stored, Stream: "ORDERS@us", Offset: 2},
	})))
	f.wantStored("a", "d")
}

// discard is a Sender that counts the replies.
type discard struct{ sent int }

func (*discard) Notify()      {}
func (d *discard) Send(Reply) { d.sent++ }

func TestPublishDoesNotAllocatePerMessage(t *testing.T) {
	const count = 1000
	headers := map[string][]byte{
		"no header":       nil,
		"own headers":     block("Color: red"),
		"expected stream": block("Nats-Expected-Stream: ORDERS@us"),
		"team":            block("Color: red", `Nats-Request-Info: {"acc":"team-shop"}`),
	}
	for name, header := range headers {
		s := newTestShard(t)
		s.create(orders, logPart)
		in := NewIngester(s.w, new(discard), Config{OwnInbox: "own"})
		in.SetPart(partOf(orders))
		m := &wire.Msg{Subject: []byte("orders.a"), Reply: []byte("inbox"), Header: header, Body: []byte("a")}
		if allocations := testing.AllocsPerRun(count, func() { in.Publish(orders, m, time.Time{}) }); allocations > 0 {
			t.Errorf("%s: %v allocations per message", name, allocations)
		}
	}
}

// FuzzPublish sends each input twice, so that the second finds the first's ID or batch.
func FuzzPublish(f *testing.F) {
	for _, line := range headerLines {
		f.Add("inbox", block(line))
	}
	f.Add("in.b.10.ok.1.0.$FI", []byte("NATS/1.0 503\r\nNats-Trace-Dest:a"))
	f.Add("_R_.x", block(`Nats-Request-Info: {"reply":"in.b.10.fail.1.2.$FI"}`))
	f.Fuzz(func(t *testing.T, reply string, header []byte) {
		fx := newFixture(t, Config{})
		original := slices.Clone(header)
		for range 2 {
			fx.Publish(orders, &wire.Msg{Subject: []byte("orders.a"), Reply: []byte(reply), Header: header}, fx.now)
		}
		if share, err := batch.DecodeMessages(nil, header); err == nil {
			fx.PublishShare(orders, nil, share, fx.now)
		}
		if !slices.Equal(header, original) {
			t.Fatalf("the header has become %q", header)
		}
		replies := fx.commit()
		if single := reply != "" && fastReplySubject([]byte(reply), header) == nil; single && len(replies) != 2 {
			t.Fatalf("replies: %q", replies)
		}
		for _, e := range fx.shard.entries(orders) {
			if len(headerValue(e.Header, "Nats-Stream-Source")) > 0 || len(headerValue(e.Header, "Nats-Rollup")) > 0 {
				t.Fatalf("stored the header %q", e.Header)
			}
		}
	})
}

func TestBucketRefusesRollupOfAllKeys(t *testing.T) {
	f := &fixture{t: t, shard: newTestShard(t), now: time.Unix(1_800_000_000, 0)}
	f.Ingester = NewIngester(f.shard.w, f, Config{})
	f.shard.create(orders, shard.Config{History: 1})
	f.SetPart(partOf(orders))
	f.publish("a", "Nats-Rollup: ALL")
	f.publish("b", "Nats-Rollup: sub")
	f.wantReplies(refusal(500, 10111, "a replicated bucket cannot roll up all keys; purge each key, or delete the bucket"), ack(1))
}
