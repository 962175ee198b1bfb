package clienttest_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"testing"
	"time"

	"geomq/client"
	"geomq/client/clienttest"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/filter"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
)

// startMember runs client.Work until the returned function is called or the test ends.
func startMember(t *testing.T, cfg client.WorkConfig, do func(context.Context, client.Received) error) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if err := client.Work(ctx, cfg, do); !errors.Is(err, context.Canceled) {
			t.Errorf("Work returned %v", err)
		}
	}()
	stop = func() { cancel(); <-ended }
	t.Cleanup(stop)
	return stop
}

// sendTo returns a handler that sends each message to received.
func sendTo(received chan<- client.Received) func(context.Context, client.Received) error {
	return func(_ context.Context, r client.Received) error { received <- r; return nil }
}

func next[T any](t *testing.T, c <-chan T, what string) (value T) {
	t.Helper()
	select {
	case value = <-c:
	case <-time.After(waitTimeout / 2):
		t.Fatalf("timed out waiting for %s", what)
	}
	return value
}

func produceAll(t *testing.T, url string, messages ...client.Message) {
	t.Helper()
	if _, err := producer(t, client.ProducerConfig{URL: url}).ProduceAll(t.Context(), messages); err != nil {
		t.Fatal(err)
	}
}

// awaitCommitted waits until region reports that the named group has acknowledged all of stream up to offset.
func awaitCommitted(t *testing.T, d *clienttest.Deployment, region geo.Region, name, stream string, offset geo.Offset) {
	t.Helper()
	testkit.Await(t, waitTimeout/2, func(ctx context.Context) error {
		groups, err := adminClient(t, d, region).Groups(ctx)
		for _, g := range groups {
			for _, p := range g.Parts {
				if g.Name == name && p.Log == stream && p.Floor >= offset {
					return nil
				}
			}
		}
		return errors.Join(err, fmt.Errorf("%s has not acknowledged %s up to offset %d: %+v", name, stream, offset, groups))
	})
}

func TestFilterAcknowledgesMessagesThatDoNotMatch(t *testing.T) {
	t.Parallel()
	d := clienttest.Start(t, clienttest.Config{
		Regions: []geo.Region{"us-east", "eu-west"},
		Groups:  []clienttest.Group{{Name: "LARGE", Topic: "orders.>", Scope: group.Everywhere}},
	})
	order := func(total string) client.Message {
		return client.Message{Subject: "orders.created", Header: map[string][]string{"total": {total}}}
	}
	produceAll(t, d.URL("us-east"), order("3"), order("12"), client.Message{Subject: "orders.created"}, order("many"), order("6"), order("5"))
	for _, region := range []geo.Region{"us-east", "eu-west"} { // the origin and a replica
		received := make(chan client.Received, 10)
		startMember(t, client.WorkConfig{URL: d.URL(region), Group: "LARGE", Filter: "total > 5"}, sendTo(received))
		for _, want := range []string{"12", "6"} {
			if got := next(t, received, "a matching message").Header.Get("total"); got != want {
				t.Errorf("%s delivered total %q, want %q", region, got, want)
			}
		}
		awaitCommitted(t, d, "us-east", "LARGE", "ORDERS@us-east", 6)
		if len(received) > 0 {
			t.Errorf("%s also delivered %+v", region, <-received)
		}
	}
}

func TestInvalidFilterFailsBeforeConnecting(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	err := client.Work(ctx, client.WorkConfig{URL: "nats://127.0.0.1:0", Group: "LARGE", Filter: "total >"}, nil)
	if _, located := errors.AsType[*filter.Error](err); !located || !errors.Is(err, client.ErrFilter) {
		t.Errorf("got %v, want ErrFilter with a position", err)
	}
}

func TestReceivedKeyFollowsTheLogsKeyOption(t *testing.T) {
	t.Parallel()
	d := clienttest.Start(t, clienttest.Config{
		Regions: []geo.Region{"us-east", "eu-west"},
		Logs: []configs.Log{
			{Name: "TOKEN", Topics: []geo.Topic{"k.token.>"}, Queues: 2, Key: configs.Key{Token: 4}},
			{Name: "HEADER", Topics: []geo.Topic{"k.header.>"}, Queues: 2, Key: configs.Key{Header: "Customer"}},
			{Name: "SINGLE", Topics: []geo.Topic{"k.single.>"}},
		},
		Groups: []clienttest.Group{{Name: "ALL", Topic: "k.>", Scope: group.Everywhere}},
	})
	want := map[string]string{ // keyed by subject
		"k.token.paid.ann%2Elee": "ann.lee", "k.token.paid.100%.eu": "100%", "k.token.short": "",
		"k.header.with": "bob", "k.header.without": "", "k.single.paid.42": "k.single.paid.42",
	}
	produceAll(t, d.URL("us-east"),
		client.Message{Subject: "k.token.paid", Key: new("ann.lee")}, client.Message{Subject: "k.token.paid.100%.eu"},
		client.Message{Subject: "k.token.short"}, client.Message{Subject: "k.header.with", Header: map[string][]string{"Customer": {"bob"}}},
		client.Message{Subject: "k.header.without"}, client.Message{Subject: "k.single.paid", Key: new("42")})
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	for _, region := range []geo.Region{"us-east", "eu-west"} { // the origin and a replica
		received, worked, consumed := make(chan client.Received, 10), map[string]string{}, map[string]string{}
		startMember(t, client.WorkConfig{URL: d.URL(region), Group: "ALL", Rediscover: 100 * time.Millisecond}, sendTo(received))
		for range want {
			r := next(t, received, "a message")
			worked[r.Subject] = r.Key
		}
		for log, count := range map[geo.LogName]int{"TOKEN": 3, "HEADER": 2, "SINGLE": 1} {
			for r, err := range client.Entries(ctx, client.FollowConfig{URL: d.URL(region), Log: log, Max: count}) {
				if err != nil {
					t.Fatal(err)
				}
				consumed[r.Subject] = r.Key
			}
		}
		if !maps.Equal(worked, want) || !maps.Equal(consumed, want) {
			t.Errorf("keys in %s:\nWork    %q\nEntries %q\nwant    %q", region, worked, consumed, want)
		}
	}
}

func TestRetriedDeadLetterKeepsItsKeyAndPassesTheFilter(t *testing.T) {
	t.Parallel()
	d := clienttest.Start(t, clienttest.Config{
		Regions: []geo.Region{"us-east"},
		Logs:    []configs.Log{{Name: "ORDERS", Topics: []geo.Topic{"orders.>"}, Queues: 2, Key: configs.Key{Token: 3}}},
		Groups:  []clienttest.Group{{Name: "BILLING", Topic: "orders.>", MaxDeliver: 3}},
	})
	produceAll(t, d.URL(), client.Message{Subject: "orders.paid.42", Header: map[string][]string{"total": {"12"}}})
	retried := make(chan client.Received, 10)
	cfg := client.WorkConfig{URL: d.URL(), Group: "BILLING", Filter: "total > 5", Rediscover: 100 * time.Millisecond}
	startMember(t, cfg, func(_ context.Context, r client.Received) error {
		if r.Header.Get(group.SubjectHeader) == "" {
			return client.DeadLetter(errors.New("unknown customer"))
		}
		retried <- r
		return nil
	})
	testkit.Await(t, waitTimeout, func(ctx context.Context) error {
		if letters, err := adminClient(t, d, "us-east").DeadLetters(ctx, "BILLING", 1); len(letters) == 0 {
			return errors.Join(errors.New("there is no dead letter"), err)
		}
		_, err := adminClient(t, d, "us-east").Do(ctx, api.RetryDeadRequest{Name: "BILLING", Region: "us-east"}, func(api.Step) {})
		return err
	})
	if r := next(t, retried, "the retry"); r.Key != "42" {
		t.Errorf("the retry of %s has the key %q, want 42", r.Subject, r.Key)
	}
}
