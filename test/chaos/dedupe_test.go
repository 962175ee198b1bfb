package chaos

import (
	"context"
	"fmt"
	"testing"
	"time"

	"geomq/client"
	"geomq/geo"
)

// us-east stores messages without replicating them, and fails before the producer sees the acknowledgements. The
// producer retries in eu-west with the same keys. Then us-east returns with its tail.
func TestKeyInTwoRegionsIsDeliveredOnce(t *testing.T) {
	t.Parallel()
	r := StartRegions(t, Options{})
	at := map[string]string{}
	for _, region := range r.All() {
		at[region.Name] = region.NATS
	}
	for _, other := range []string{"eu-west", "ap-south"} {
		r.Cut(t, "us-east", other, CutBlackHole)
	}
	ids := produce(t, at["us-east"], make([]string, 200))
	r.Kill(t, "us-east")
	produce(t, at["us-east"]+","+at["eu-west"], ids)

	seen := map[string]bool{}
	cursor := consume(t, at["ap-south"], nil, seen, len(ids))
	for _, other := range []string{"eu-west", "ap-south"} {
		r.Heal(t, "us-east", other)
	}
	r.Restart(t, "us-east")
	marker := produce(t, at["us-east"], make([]string, 1))[0]
	for _, region := range []string{"ap-south", "eu-west", "us-east"} { // a cursor is valid in every region
		again := map[string]bool{}
		if consume(t, at[region], cursor, again, 1); !again[marker] {
			t.Errorf("in %s a resumed consumer got %v, want only %s", region, again, marker)
		}
		consume(t, at[region], nil, map[string]bool{}, len(ids)+1)
	}
}

// produce publishes one message for each id, or with a new one where that is empty,
// and returns the ids.
func produce(t *testing.T, url string, ids []string) []string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	p, err := client.NewProducer(ctx, client.ProducerConfig{URL: url})
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	var sent []string
	for i, id := range ids {
		m := client.Message{Subject: "orders.created", Body: fmt.Append(nil, i)}
		if id != "" {
			m.Header = map[string][]string{"Nats-Msg-Id": {id}}
		}
		ack, err := p.Produce(ctx, m)
		if err != nil {
			t.Fatal(err)
		}
		sent = append(sent, ack.MsgID)
	}
	return sent
}

// consume reads count messages after a cursor, fails on duplicates, and returns the next cursor.
func consume(t *testing.T, url string, from client.Cursor, seen map[string]bool, count int) client.Cursor {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var next client.Cursor
	cfg := client.FollowConfig{URL: url, Log: geo.LogName(Log), Cursor: from, Max: count}
	err := client.Consume(ctx, cfg, func(r client.Received) error {
		if seen[r.MsgID] {
			t.Errorf("I2: %s arrived twice, the second time at %s %d", r.MsgID, r.Stream, r.Offset)
		}
		seen[r.MsgID], next = true, r.Cursor()
		return nil
	})
	if err != nil {
		t.Fatalf("%v after %d of %d", err, len(seen), count)
	}
	return next
}
