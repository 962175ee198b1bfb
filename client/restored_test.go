package client

import (
	"context"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/geo/entry"
)

// fence makes east's stream accept only restored entries, and records their range. unfence restores its topics.
func (r *region) fence(escaped string) {
	r.t.Helper()
	ingest := ingestOf(east)
	r.update(jetstream.StreamConfig{
		Subjects:         []string{ingest + ">"},
		SubjectTransform: &jetstream.SubjectTransformConfig{Source: ingest + ">", Destination: ">"},
		Metadata:         map[string]string{"geomq.role": "origin", "geomq.escaped": escaped},
	})
}

func (r *region) unfence(escaped string) {
	r.t.Helper()
	r.update(jetstream.StreamConfig{
		Subjects: []string{"orders.>"}, Metadata: map[string]string{"geomq.role": "origin", "geomq.escaped": escaped},
	})
}

func (r *region) update(cfg jetstream.StreamConfig) {
	r.t.Helper()
	cfg.Name = east.Stream()
	if _, err := r.js.UpdateStream(r.t.Context(), cfg); err != nil {
		r.t.Fatal(err)
	}
}

func restoredEntry(offset geo.Offset) entry.Entry {
	e := westEntry(offset, "Nats-Msg-Id: id\r\n")
	e.Subject = []byte("orders.back")
	return e
}

// imitate publishes an ordinary message that looks like an escaped entry.
func (r *region) imitate(e entry.Entry) {
	r.t.Helper()
	_, block, body := e.Stored(nil)
	header, err := nats.DecodeHeadersMsg(block)
	if err != nil {
		r.t.Fatal(err)
	}
	if _, err := r.js.PublishMsg(r.t.Context(), &nats.Msg{Subject: string(e.Subject), Header: header, Data: body}); err != nil {
		r.t.Fatal(err)
	}
}

// For both a running reader and a new one, restored entries appear as they were sent, imitations are not unescaped, and
// placeholders are skipped.
func TestFollowDecodesARestoredTail(t *testing.T) {
	b := newBroker(t)
	r := b.region()
	r.origin(east.Stream(), "orders.>")
	r.unfence("")
	r.publish("orders.raw", "raw")
	r.imitate(restoredEntry(2))

	check := func(got Received) {
		t.Helper()
		sent := restoredEntry(got.Offset)
		switch escaped := got.Offset == 3 || got.Offset == 4; {
		case got.Damage != nil || got.Replica || got.Origin != "us-east":
			t.Errorf("%+v", got)
		case escaped && (got.MsgID != "id" || len(got.Header) != 1 || got.Subject != "orders.back" || !got.Time.Equal(sent.When())):
			t.Errorf("a restored entry differs from the original: %+v", got)
		case !escaped && (got.MsgID != "" || got.Time.Year() < 2024):
			t.Errorf("a producer's entry was unescaped: %+v", got)
		case (got.Offset == 2 || got.Offset == 7) && got.Header.Get("Geomq-Time") == "":
			t.Errorf("an imitation lost its headers: %+v", got)
		}
	}
	var offsets []geo.Offset
	err := Follow(t.Context(), FollowConfig{URL: b.url(), Log: "ORDERS", Max: 6}, func(next Received) error {
		check(next)
		offsets = append(offsets, next.Offset)
		switch next.Offset {
		case 2:
			r.fence("3-50")
			r.apply(east, restoredEntry(3))
			r.apply(east, restoredEntry(4))
		case 4:
			r.js.Publish(t.Context(), ingestOf(east)+"geomq.hole.0", nil)
			r.unfence("3-4")
			r.publish("orders.raw", "raw")
			r.imitate(restoredEntry(7))
		}
		return nil
	})
	if err != nil || len(offsets) != 6 || offsets[5] != 7 {
		t.Fatalf("%v, %v", err, offsets)
	}
	later := follow(t, FollowConfig{URL: b.url(), Log: "ORDERS", Max: 6})["us-east"]
	for _, got := range later {
		check(got)
	}
	r.fence("3-4,8-90")
	r.apply(east, restoredEntry(8))
	if got := follow(t, FollowConfig{URL: b.url(), Log: "ORDERS", From: FromOffset(8), Max: 1})["us-east"]; got[0].Replica || got[0].MsgID != "id" {
		t.Errorf("a fenced origin was treated as a replica: %+v", got[0])
	}
}

func TestInvalidMetadataStopsFollow(t *testing.T) {
	b := newBroker(t)
	r := b.region()
	r.origin(east.Stream(), "orders.>")
	r.unfence("from 3 to 4")
	r.imitate(restoredEntry(1))
	ctx, cancel := context.WithTimeout(t.Context(), deadline)
	defer cancel()
	err := Follow(ctx, FollowConfig{URL: b.url(), Log: "ORDERS", Max: 1}, func(Received) error { return nil })
	if err == nil || ctx.Err() != nil {
		t.Fatalf("got %v", err)
	}
}
