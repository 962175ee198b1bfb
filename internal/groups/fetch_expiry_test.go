package groups

import (
	"context"
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo/group"
	"geomq/internal/testkit"
)

// TestFetchExpiresWhileSkippingMessages fetches from a backlog that the filter rejects entirely.
// Each round of the request takes a minimum time, so the number of rounds measures how long the
// request ran, and a busy machine can only lower that number.
func TestFetchExpiresWhileSkippingMessages(t *testing.T) {
	const (
		roundTime = 20 * time.Millisecond
		expires   = 10 * roundTime
		maxRounds = 15 // 10 fit before the expiry; the rest allows for a late timer
		backlog   = 4 * maxRounds * maxReadAhead
	)
	conn := consumerWithBacklog(t, "ORDERS", "BILLING", backlog)
	request := fmt.Appendf(nil, `{"filter":"total > 5","expires":%q}`, expires)

	// A request that stalls before its first message proves nothing, and is repeated.
	testkit.Await(t, time.Minute, func(context.Context) error {
		member := &slowSender{delay: roundTime}
		cfg := FetchConfig{
			Conn: conn, Subject: "fetch.",
			Target: func(string, string) FetchTarget {
				return FetchTarget{Group: &group.Definition{MaxAckPending: backlog}, Assigned: []string{"ORDERS"}}
			},
			Sender: func() (Sender, error) { return member, nil },
		}
		start := time.Now()
		cfg.answer(t.Context(), &nats.Msg{Subject: "fetch.BILLING", Reply: "member", Data: request})
		elapsed := time.Since(start)

		if len(member.received) != 1 {
			t.Fatalf("the member received %d messages, want only the result", len(member.received))
		}
		var result group.Fetched
		if err := json.Unmarshal(member.received[0].Data, &result); err != nil || result.Error != "" {
			t.Fatalf("result %+v, %v", result, err)
		}
		if member.rounds > maxRounds {
			t.Fatalf("a request that expires after %s ran %d rounds of at least %s each: %+v", expires, member.rounds, roundTime, result)
		}
		if elapsed < expires {
			t.Fatalf("a request that expires after %s ended after %s: %+v", expires, elapsed, result)
		}
		if result.Passed == 0 {
			return fmt.Errorf("the request skipped no message in %d rounds", member.rounds)
		}
		return nil
	})
}

// slowSender delays and counts the rounds of a request: while no message matches the filter, the request calls
// HasInterest once per round.
type slowSender struct {
	delay    time.Duration
	rounds   int
	received []*nats.Msg
}

func (c *slowSender) HasInterest(string) bool {
	c.rounds++
	time.Sleep(c.delay)
	return true
}

func (c *slowSender) SendMsg(_ string, m *nats.Msg) { c.received = append(c.received, m) }

// consumerWithBacklog starts a server with a pull consumer that has n pending messages without
// headers, and returns a connection to it.
func consumerWithBacklog(t *testing.T, stream, consumer string, n int) *nats.Conn {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	s, err := server.NewServer(&server.Options{DontListen: true, NoSigs: true, NoLog: true, JetStream: true, StoreDir: t.TempDir()})
	check(err)
	s.Start()
	t.Cleanup(s.Shutdown)
	if !s.ReadyForConnections(time.Minute) {
		t.Fatal("the NATS server did not start")
	}
	conn, err := nats.Connect("", nats.InProcessServer(s), nats.Timeout(time.Minute))
	check(err)
	t.Cleanup(conn.Close)
	js, err := jetstream.New(conn, jetstream.WithDefaultTimeout(time.Minute))
	check(err)
	_, err = js.CreateStream(t.Context(), jetstream.StreamConfig{Name: stream, Subjects: []string{"orders"}, Storage: jetstream.MemoryStorage})
	check(err)
	for range n - 1 {
		check(conn.Publish("orders", nil))
	}
	_, err = js.Publish(t.Context(), "orders", nil) // acknowledged after all earlier messages are stored
	check(err)
	_, err = js.CreateConsumer(t.Context(), stream, jetstream.ConsumerConfig{Durable: consumer, MaxAckPending: n})
	check(err)
	return conn
}
