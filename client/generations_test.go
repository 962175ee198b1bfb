package client

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
)

// queue creates one queue of a log. Its epochs define the log's generations.
func (r *region) queue(stream, subject, epochs string) {
	r.t.Helper()
	_, err := r.js.CreateOrUpdateStream(r.t.Context(), jetstream.StreamConfig{
		Name: stream, Subjects: []string{subject, "geomq.hole." + stream}, Metadata: map[string]string{"geomq.role": "origin", "geomq.epochs": epochs},
	})
	if err != nil {
		r.t.Fatal(err)
	}
}

// skip appends a hole to a stream, as precedes a generation.
func (r *region) skip(stream string) {
	r.t.Helper()
	ack, err := r.js.Publish(r.t.Context(), "geomq.hole."+stream, nil)
	if err != nil {
		r.t.Fatal(err)
	}
	s, err := r.js.Stream(r.t.Context(), stream)
	if err == nil {
		err = s.DeleteMsg(r.t.Context(), ack.Sequence)
	}
	if err != nil {
		r.t.Fatal(err)
	}
}

// The log grows from one queue to two and then three, and a key moves between them. Its messages must arrive in
// publishing order from any start position, even if a queue is empty.
func TestKeyOrderIsKeptAcrossRepartitioning(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	r := b.region()
	n := 0
	put := func(subject string, entries int) {
		for range entries {
			n++
			r.publish(subject+".key", fmt.Sprint(n))
		}
	}
	r.queue("ORDERS@us-east", "sole.>", "1:0:1")
	put("sole", 400)
	r.queue("ORDERS@us-east", "sole.>", "1:0:1,2:400:402:1:0:1")
	r.skip("ORDERS@us-east")
	for _, name := range []string{"zero", "one"} {
		stream := map[string]string{"zero": "ORDERS-0@us-east", "one": "ORDERS-1@us-east"}[name]
		r.queue(stream, name+".>", "1:0:1,2:0:2:1:0:1")
		r.skip(stream)
	}
	put("one", 300)
	r.queue("ORDERS@us-east", "sole.>", "1:0:1,2:400:402:1:0:1,3:401:403:2:2:1")
	r.skip("ORDERS@us-east")
	r.queue("ORDERS-0@us-east", "zero.>", "1:0:1,2:0:2:1:0:1,3:1:3:2:2:1")
	r.skip("ORDERS-0@us-east")
	r.queue("ORDERS-1@us-east", "one.>", "1:0:1,2:0:2:1:0:1,3:301:303:2:2:1")
	r.skip("ORDERS-1@us-east")
	r.queue("ORDERS-2@us-east", "two.>", "1:0:1,2:0:2:2:2:1")
	r.skip("ORDERS-2@us-east")
	put("zero", 200)
	check := func(name string, cfg FollowConfig, first int) {
		t.Helper()
		cfg.URL, cfg.Log = b.url(), "ORDERS"
		got := follow(t, cfg)["us-east"]
		for i, entry := range got {
			if string(entry.Body) != fmt.Sprint(first+i) {
				t.Fatalf("%s: entry %d is %s of %s", name, i, entry.Body, entry.Stream)
			}
		}
	}
	for range 5 {
		check("from the beginning", FollowConfig{Max: n}, 1)
	}
	if got := follow(t, FollowConfig{URL: b.url(), Log: "ORDERS", To: ToEnd()})["us-east"]; len(got) != n {
		t.Fatalf("%d of %d entries were read up to the end", len(got), n)
	}
	check("to the end", FollowConfig{To: ToEnd()}, 1)
	check("with a filter", FollowConfig{Max: n, Filter: "*.key"}, 1)
	check("without the first queue", FollowConfig{Max: 500, Streams: []string{"ORDERS-0@us-east", "ORDERS-1@us-east"}, Origins: []geo.Region{"none"}}, 401)
}

// A replica that knows where a generation ends, but does not have all of it yet, blocks the next one.
func TestReaderWaitsForALaggingQueue(t *testing.T) {
	b := newBroker(t)
	r := b.region()
	r.queue("ORDERS-0@us-east", "zero.>", "1:0:1,2:2:4:1:2:0")
	r.queue("ORDERS-1@us-east", "one.>", "1:0:1,2:1:3:1:2:0")
	r.publish("one.a", "old")
	r.skip("ORDERS-1@us-east")
	r.publish("one.a", "new")
	r.publish("zero.a", "old")
	var got []string
	err := Follow(t.Context(), FollowConfig{URL: b.url(), Log: "ORDERS", Max: 4}, func(next Received) error {
		if got = append(got, string(next.Body)); len(got) == 2 { // everything that may be delivered so far
			r.publish("zero.a", "old")
			r.skip("ORDERS-0@us-east")
		}
		return nil
	})
	if err != nil || strings.Join(got, " ") != "old old old new" {
		t.Fatalf("%v, %v", got, err)
	}
}

// This happens with the replica of a queue that existed only briefly.
func TestReaderWaitsForAMissingQueue(t *testing.T) {
	b := newBroker(t)
	r := b.region()
	r.queue("ORDERS-0@us-east", "zero.>", "1:0:1,2:1:3:1:2:0")
	r.publish("zero.a", "old")
	r.skip("ORDERS-0@us-east")
	r.publish("zero.a", "new")
	var got []string
	cfg := FollowConfig{URL: b.url(), Log: "ORDERS", Max: 3, Rediscover: 10 * time.Millisecond}
	err := Follow(t.Context(), cfg, func(next Received) error {
		if got = append(got, string(next.Body)); len(got) == 1 {
			r.queue("ORDERS-1@us-east", "one.>", "1:0:1,2:1:3:1:2:0")
			r.publish("one.a", "old")
			r.skip("ORDERS-1@us-east")
		}
		return nil
	})
	if err != nil || strings.Join(got, " ") != "old old new" {
		t.Fatalf("%v, %v", got, err)
	}
}

// The placeholder that briefly precedes a generation is not part of it.
func TestHolePlaceholderIsNotDelivered(t *testing.T) {
	b := newBroker(t)
	r := b.region()
	r.queue("ORDERS-0@us-east", "zero.>", "1:0:1,2:1:3:1:2:0")
	r.queue("ORDERS-1@us-east", "one.>", "1:0:1,2:1:3:1:2:0")
	r.publish("zero.a", "old")
	r.publish("geomq.hole.ORDERS-0@us-east", "")
	r.publish("zero.a", "new")
	var got []string
	err := Follow(t.Context(), FollowConfig{URL: b.url(), Log: "ORDERS", Max: 3}, func(next Received) error {
		if got = append(got, string(next.Body)); len(got) == 1 {
			r.publish("one.a", "old")
			r.skip("ORDERS-1@us-east")
		}
		return nil
	})
	if err != nil || strings.Join(got, " ") != "old old new" {
		t.Fatalf("%v, %v", got, err)
	}
}
