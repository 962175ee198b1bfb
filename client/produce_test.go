package client

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/geo/entry"
)

func TestPublishReturnsTheOffset(t *testing.T) {
	b := newBroker(t)
	r := b.region()
	r.origin("ORDERS@us-east", "orders.>")
	key := "A.B"
	cfg := PublishConfig{
		URL: b.url(), Subject: "orders.created", Key: &key, Body: []byte(`{"n":1}`),
		Header: map[string][]string{"Trace": {"a", "b"}}, Count: 3, Interval: time.Millisecond,
	}
	var acks []Ack
	err := Publish(t.Context(), cfg, func(a Ack) error { acks = append(acks, a); return nil })
	if err != nil || len(acks) != 3 {
		t.Fatalf("%v, %+v", err, acks)
	}
	ids := map[string]bool{}
	for i, a := range acks {
		id, err := uuid.Parse(a.MsgID)
		if err != nil || id.Version() != 7 {
			t.Errorf("id %q: %v", a.MsgID, err)
		}
		ids[a.MsgID] = true
		if a.Stream != "ORDERS@us-east" || a.Offset != geo.Offset(i+1) || a.Duplicate || a.RTT <= 0 || a.Subject != "orders.created.A%2EB" {
			t.Errorf("ack %+v", a)
		}
	}
	if len(ids) != 3 {
		t.Errorf("messages share ids: %v", ids)
	}
	stream, _ := r.js.Stream(t.Context(), "ORDERS@us-east")
	msg, err := stream.GetMsg(t.Context(), 2)
	if err != nil || string(msg.Data) != `{"n":1}` || msg.Header.Get(entry.MessageID) != acks[1].MsgID || len(msg.Header["Trace"]) != 2 {
		t.Fatalf("%v, %+v", err, msg)
	}
}

func TestPublishingAgainWithTheSameIDIsRecognised(t *testing.T) {
	b := newBroker(t)
	b.region().origin("ORDERS@us-east", "orders.>")
	cfg := PublishConfig{URL: b.url(), Subject: "orders.x", Header: map[string][]string{entry.MessageID: {"mine"}}, Count: 2}
	var acks []Ack
	if err := Publish(t.Context(), cfg, func(a Ack) error { acks = append(acks, a); return nil }); err != nil {
		t.Fatal(err)
	}
	if acks[0].Duplicate || !acks[1].Duplicate || acks[1].Offset != 1 || acks[1].MsgID != "mine" {
		t.Fatalf("%+v", acks)
	}
}

// rejecting replies to messages with the given JetStream errors in order, and then acknowledges them.
func (r *region) rejecting(subject string, refusals ...string) {
	r.t.Helper()
	// Fake time advances only when all goroutines are blocked, so messages that are produced together are all in
	// flight before the first is rejected. Otherwise one without a key could overtake those that await a retry.
	delayFirstReply := sync.OnceFunc(func() { time.Sleep(time.Millisecond) })
	_, err := r.nc.Subscribe(subject, func(m *nats.Msg) {
		delayFirstReply()
		answer := `{"stream":"BUSY@us-east","seq":1}`
		if len(refusals) > 0 {
			answer, refusals = `{"error":`+refusals[0]+`}`, refusals[1:]
		}
		_ = m.Respond([]byte(answer))
	})
	if err == nil {
		err = r.nc.Flush()
	}
	if err != nil {
		r.t.Fatal(err)
	}
}

const (
	busy           = `{"code":429,"err_code":10167,"description":"too many requests"}`
	inProcess      = `{"code":409,"err_code":10158,"description":"duplicate message id is in process"}`
	headerTooLarge = `{"code":400,"err_code":10097,"description":"header size exceeds maximum allowed of 64k"}`
)

// If the caller gives up while the ID is still in process, the error says that the message may have been stored.
func TestTransientRejectionsAreRetried(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		f := newStallableRegions(t, "ORDERS@us-east")
		f.js(1, func(js jetstream.JetStream) {
			testTransientRejections(t, &region{t, js.Conn(), js}, nats.SetCustomDialer(f))
		})
	})
}

func testTransientRejections(t *testing.T, r *region, options ...nats.Option) {
	const url, timeout = "nats://127.0.0.1:1", 3*transientRetryDelay + transientRetryDelay/2
	r.rejecting("soon.x", busy, inProcess, busy)
	r.rejecting("busy.x", slices.Repeat([]string{busy}, 1000)...)
	r.rejecting("unknown.x", slices.Repeat([]string{inProcess}, 1000)...)
	r.rejecting("never.x", headerTooLarge, headerTooLarge, busy)
	p := producer(t, ProducerConfig{URL: url, AckTimeout: timeout, Options: options})
	for subject, c := range map[string]struct{ failed, indeterminate bool }{
		"soon.x": {}, "busy.x": {failed: true}, "unknown.x": {failed: true, indeterminate: true}, "never.x": {failed: true},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, produced := p.Produce(ctx, Message{Subject: subject})
		if subject == "never.x" && ctx.Err() != nil {
			t.Error("a permanently rejected message was retried")
		}
		published := Publish(t.Context(), PublishConfig{URL: url, Subject: subject, AckTimeout: timeout, Options: options}, func(Ack) error { return nil })
		for how, err := range map[string]error{"Produce": produced, "Publish": published} {
			if errors.Is(err, ErrNoAck) != c.indeterminate || (err != nil) != c.failed {
				t.Errorf("%s to %s: %v", how, subject, err)
			}
		}
	}
}

func TestPublishErrors(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	r := b.region()
	if _, err := r.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "SMALL@us-east", Subjects: []string{"small.>"}, MaxMsgSize: 10}); err != nil {
		t.Fatal(err)
	}
	unresponsive, err := r.nc.SubscribeSync("deaf.>") // receives messages and never replies
	if err != nil {
		t.Fatal(err)
	}
	defer unresponsive.Unsubscribe()
	if err := r.nc.Flush(); err != nil {
		t.Fatal(err)
	}
	never := func(Ack) error { t.Error("acknowledged"); return nil }
	for name, c := range map[string]struct {
		cfg  PublishConfig
		want error
	}{
		"no log":      {PublishConfig{URL: b.url(), Subject: "nobody.cares"}, ErrNoLog},
		"no answer":   {PublishConfig{URL: b.url(), Subject: "deaf.x", AckTimeout: 50 * time.Millisecond}, ErrNoAck},
		"a wildcard":  {PublishConfig{URL: b.url(), Subject: "small.*"}, ErrSubject},
		"nobody":      {PublishConfig{URL: "nats://127.0.0.1:1", Subject: "small.x"}, ErrUnreachable},
		"too big":     {PublishConfig{URL: b.url(), Subject: "small.x", Body: make([]byte, 100)}, &jetstream.APIError{}},
		"not waiting": {PublishConfig{URL: b.url(), Subject: "deaf.x"}, context.Canceled},
	} {
		ctx, cancel := context.WithCancel(t.Context())
		if name == "not waiting" {
			cancel()
		}
		err := Publish(ctx, c.cfg, never)
		cancel()
		var api *jetstream.APIError
		if !errors.Is(err, c.want) && !(name == "too big" && errors.As(err, &api)) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
