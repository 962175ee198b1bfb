package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/geo/confirm"
)

// bodies returns the message bodies of a log by offset.
func (r *region) bodies(stream string) map[geo.Offset]string {
	r.t.Helper()
	s, err := r.js.Stream(r.t.Context(), stream)
	if err != nil {
		r.t.Fatal(err)
	}
	all := map[geo.Offset]string{}
	for o := uint64(1); o <= s.CachedInfo().State.LastSeq; o++ {
		m, err := s.GetMsg(r.t.Context(), o)
		if err != nil {
			r.t.Fatal(err)
		}
		all[geo.Offset(o)] = string(m.Data)
	}
	return all
}

// Both regions fail in turn. Each message must be stored at its acknowledged offset, and no log may have duplicates or
// reordered messages.
func TestProduceAsyncKeepsOrderAcrossFailovers(t *testing.T) {
	t.Parallel()
	home, away := twoRegions(t)
	p := producer(t, ProducerConfig{URL: home.url() + "," + away.url(), UnderWay: 500})
	const messages = 12_000
	acks := map[string]Ack{} // owned by the callbacks until Flush returns
	var done atomic.Int64
	for n := range messages {
		switch n {
		case messages / 3:
			home.stop()
		case messages * 2 / 3:
			home.start()
			away.stop()
		}
		body := fmt.Sprintf("%05d", n)
		err := p.ProduceAsync(t.Context(), Message{Subject: "orders.x", Body: []byte(body)}, func(ack Ack, err error) {
			done.Add(1)
			if _, twice := acks[body]; err != nil || twice {
				t.Errorf("message %s: %+v, %v, repeated callback: %t", body, ack, err, twice)
			}
			acks[body] = ack
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := p.Flush(t.Context()); err != nil || done.Load() != messages {
		t.Fatalf("%d of %d messages are done: %v", done.Load(), messages, err)
	}
	away.start()
	logs := map[string]map[geo.Offset]string{
		east.Stream(): home.region().bodies(east.Stream()), west.Stream(): away.region().bodies(west.Stream()),
	}
	for body, ack := range acks {
		if got := logs[ack.Stream][ack.Offset]; got != body {
			t.Fatalf("message %s was acknowledged at %s/%d, which holds %q", body, ack.Stream, ack.Offset, got)
		}
	}
	for stream, log := range logs {
		for o := geo.Offset(2); int(o) <= len(log); o++ {
			if log[o] <= log[o-1] {
				t.Errorf("%s has %s after %s", stream, log[o], log[o-1])
			}
		}
		if len(log) < messages/4 {
			t.Errorf("%s has %d messages only", stream, len(log))
		}
	}
}

// A stalled region delays asynchronous messages by at most five seconds.
func TestProduceAsyncFailsOverFromAStalledRegion(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		f := newStallableRegions(t, "ORDERS@us-east", "ORDERS@eu-west")
		p := producer(t, ProducerConfig{URL: stallableURL, Options: []nats.Option{nats.SetCustomDialer(f)}})
		for n := range 1000 {
			if n == 300 {
				f.setStalled(1, true)
			}
			started := time.Now()
			err := p.ProduceAsync(t.Context(), Message{Subject: "orders.x"}, func(ack Ack, err error) {
				if took := time.Since(started); err != nil || took > 5*time.Second {
					t.Errorf("message %d took %v: %+v, %v", n, took, ack, err)
				}
			})
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(5 * time.Millisecond)
		}
		if err := p.Flush(t.Context()); err != nil {
			t.Error(err)
		}
		f.setStalled(1, false)
	})
}

// Temporarily rejected messages are retried, and messages with the same key wait for them. Undeliverable messages do
// not block others.
func TestRejectedMessagesDoNotBlockOtherSubjects(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		f := newStallableRegions(t, "ORDERS@us-east")
		p := producer(t, ProducerConfig{URL: "nats://127.0.0.1:1", AckTimeout: 150 * time.Millisecond, Options: []nats.Option{nats.SetCustomDialer(f)}})
		f.js(1, func(js jetstream.JetStream) { testRejectedMessages(t, &region{t, js.Conn(), js}, p) })
	})
}

func testRejectedMessages(t *testing.T, r *region, p *Producer) {
	r.rejecting("busy.7", busy, busy) // the first retry is immediate
	r.rejecting("soon.x", busy, inProcess, busy)
	r.rejecting("never.x", headerTooLarge)
	var results []string
	produce := func(subject, key, body string) {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), deadlineBetweenRetries)
		t.Cleanup(cancel)
		m := Message{Subject: subject, Body: []byte(body)}
		if key != "" {
			m.Key = &key
		}
		err := p.ProduceAsync(ctx, m, func(ack Ack, err error) {
			for name, known := range map[string]error{"no log": ErrNoLog, "no answer": ErrNoAck} {
				if errors.Is(err, known) {
					body += ": " + name
				}
			}
			if api := (*jetstream.APIError)(nil); errors.As(err, &api) {
				body += ": refused"
			}
			results = append(results, body)
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	unresponsive, err := r.nc.SubscribeSync("deaf.x") // receives messages and never replies
	if err != nil {
		t.Fatal(err)
	}
	defer unresponsive.Unsubscribe()
	if err := r.nc.Flush(); err != nil {
		t.Fatal(err)
	}
	produce("nobody.cares", "", "lost")
	produce("deaf.x", "", "deaf")
	produce("never.x", "", "large")
	produce("busy", "7", "first")
	produce("busy", "7", "second")
	produce("busy", "7", "third")
	produce("soon.x", "", "one")
	produce("soon.x", "", "two")
	produce("soon.x", "", "three")
	produce("orders.x", "", "quick")
	if err := p.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	order := strings.Join(results, ", ")
	at := func(body string) int {
		i := strings.Index(order+",", body+",")
		if i < 0 {
			t.Errorf("%q isn't among %s", body, order)
		}
		return i
	}
	if at("quick") > at("first") || at("first") > at("second") || at("second") > at("third") || at("third") > at("lost: no log") ||
		at("one") > at("two") || at("two") > at("three") ||
		at("large: refused") > at("first") || at("deaf: no answer") < at("third") || len(results) != 10 {
		t.Errorf("messages completed in the order %s", order)
	}
}

// This includes messages sent on a route that has since been replaced.
func TestInFlightMessagesAreResentFirst(t *testing.T) {
	l := &connection{}
	l.gone, l.lost = context.WithCancel(t.Context())
	before, now := &route{connection: l}, &route{connection: l}
	f := pipeline{routes: []*route{now}, sent: map[uint64]*asyncMessage{2: {number: 2, route: now}, 1: {number: 1, route: before}}, waiting: []*asyncMessage{{number: 3}}}
	l.lost()
	f.resend()
	if !slices.IsSortedFunc(f.waiting, byNumber) || len(f.waiting) != 3 || len(f.sent) > 0 {
		t.Errorf("%d messages are waiting, %d are in flight", len(f.waiting), len(f.sent))
	}
}

// The connection is lost while the rejected message is retried. The order must hold with and without a new connection.
func TestOrderIsKeptAfterARejectedMessage(t *testing.T) {
	l := &connection{}
	l.gone, l.lost = context.WithCancel(t.Context())
	l.lost()
	for _, next := range []*route{nil, {connection: &connection{gone: t.Context()}}} {
		var all []*asyncMessage
		for n := range uint64(6) {
			all = append(all, &asyncMessage{number: n, ack: Ack{Subject: "orders.x"}, route: &route{connection: l}})
		}
		all[0].exclusive = true
		f := pipeline{
			p: &Producer{}, routes: []*route{next, all[1].route}, opening: next == nil, finished: make(chan *asyncMessage, 1),
			sent: map[uint64]*asyncMessage{1: all[1], 2: all[2]}, queues: map[string][]*asyncMessage{"orders.x": {all[3], all[4]}}, waiting: []*asyncMessage{all[5]},
		}
		f.send()
		f.finish(all[0], nil)
		if !slices.Equal(f.waiting, all[1:]) {
			t.Errorf("with another connection: %t; %d messages wait in another order", next != nil, len(f.waiting))
		}
	}
}

func TestProduceAsyncBlocksAtTheInFlightLimit(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		f := newStallableRegions(t, "ORDERS@us-east")
		p := producer(t, ProducerConfig{URL: "nats://127.0.0.1:1", UnderWay: 3, Options: []nats.Option{nats.SetCustomDialer(f)}})
		produce := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			time.AfterFunc(time.Minute, cancel)
			return p.ProduceAsync(ctx, Message{Subject: "orders.x"}, nil)
		}
		f.setStalled(1, true)
		for range 3 {
			if err := produce(); err != nil {
				t.Fatal(err)
			}
		}
		started := time.Now()
		if err := produce(); time.Since(started) < time.Second/2 || err != nil && !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the fourth waited for %v: %v", time.Since(started), err)
		}
		if err := p.Flush(t.Context()); !errors.Is(err, ErrNoAck) {
			t.Errorf("unacknowledged messages: %v", err)
		}
		f.setStalled(1, false)
		if err := p.Flush(t.Context()); err != nil {
			t.Errorf("an error was reported twice: %v", err)
		}
	})
}

// Close waits for in-flight messages, up to a timeout.
func TestCloseRunsAllCallbacks(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		f := newStallableRegions(t, "ORDERS@us-east")
		for _, still := range []bool{false, true} {
			p := producer(t, ProducerConfig{URL: "nats://127.0.0.1:1", Options: []nats.Option{nats.SetCustomDialer(f)}})
			f.setStalled(1, still)
			took, failed := 0, 0
			for range 1000 {
				err := p.ProduceAsync(t.Context(), Message{Subject: "orders.x"}, func(_ Ack, err error) {
					if err == nil {
						took++
					} else if failed++; !errors.Is(err, ErrNoAck) && !errors.Is(err, ErrClosed) {
						t.Error(err)
					}
				})
				if err != nil {
					t.Fatal(err)
				}
			}
			started := time.Now()
			p.Close()
			if want := map[bool]int{true: 1000}[still]; failed != want || took != 1000-want || time.Since(started) > defaultFinishTimeout+time.Second {
				t.Errorf("closed after %v with %d messages accepted and %d failed", time.Since(started), took, failed)
			}
			if err := p.ProduceAsync(t.Context(), Message{Subject: "orders.x"}, nil); !errors.Is(err, ErrClosed) {
				t.Errorf("closed: %v", err)
			}
			f.setStalled(1, false)
		}
	})
}

func TestConfirmAllSendsOneRequestPerLog(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	r := b.region()
	var requests []string // owned by the handler until ConfirmAll returns
	_, err := r.nc.Subscribe(confirm.Subject("*"), func(m *nats.Msg) {
		question, _, err := confirm.ParseRequest(m.Data)
		requests = append(requests, fmt.Sprintf("%s %d %d %v", strings.TrimPrefix(m.Subject, confirm.Subject("")), question.Offset, question.Regions, err))
		_ = m.Respond([]byte(`{"confirmed": true}`))
	})
	if err == nil {
		err = r.nc.Flush()
	}
	if err != nil {
		t.Fatal(err)
	}
	p := producer(t, ProducerConfig{URL: b.url()})
	acks := []Ack{{Stream: "ORDERS@us-east", Offset: 7}, {Stream: "ORDERS@eu-west", Offset: 3}, {Stream: "ORDERS@us-east", Offset: 9}, {Stream: "ORDERS@us-east", Offset: 8}}
	if err := p.ConfirmAll(t.Context(), acks, 2); err != nil {
		t.Fatal(err)
	}
	slices.Sort(requests)
	if want := []string{"ORDERS@eu-west 3 2 <nil>", "ORDERS@us-east 9 2 <nil>"}; !slices.Equal(requests, want) {
		t.Errorf("the requests were %q, want %q", requests, want)
	}
	if err := p.ConfirmAll(t.Context(), append(acks, Ack{}), 2); !errors.Is(err, ErrUnconfirmed) {
		t.Errorf("one message was not acknowledged: %v", err)
	}
}
