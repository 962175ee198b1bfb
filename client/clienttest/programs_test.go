package clienttest_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/client"
	"geomq/client/clienttest"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
)

// These tests cover package client against real nodes.

const waitTimeout = time.Minute

func producer(t *testing.T, cfg client.ProducerConfig) *client.Producer {
	t.Helper()
	p, err := client.NewProducer(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Close)
	return p
}

func produce(t *testing.T, p *client.Producer, subject string) client.Ack {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	ack, err := p.Produce(ctx, client.Message{Subject: subject})
	if err != nil {
		t.Fatal(err)
	}
	return ack
}

// ask returns a region's reply.
func ask(t *testing.T, url, subject, request string) string {
	t.Helper()
	nc, err := testkit.Connect(url)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	answer, err := nc.Request(subject, []byte(request), waitTimeout)
	if err != nil {
		t.Fatal(err)
	}
	return string(answer.Data)
}

// A continuously busy producer fails back once the other regions report its region as up, without storing duplicates. A
// producer with Stay does not.
func TestProducerFailsBack(t *testing.T) {
	t.Parallel()
	d := clienttest.Start(t, clienttest.Config{})
	moves := make(chan string, 100)
	p := producer(t, client.ProducerConfig{URL: d.URL(), UnderWay: 20, Hooks: client.Hooks{
		Move: func(from, to client.Broker) { moves <- fmt.Sprint(from.Region, " to ", to.Region) },
	}})
	stays := producer(t, client.ProducerConfig{URL: d.URL(), Stay: true})
	d.Lose("us-east")
	produce(t, p, "orders.away")
	produce(t, stays, "orders.away")
	testkit.Await(t, waitTimeout, func(context.Context) error {
		if answer := ask(t, d.URL("eu-west"), states.WellSubject+"us-east", ""); answer != "the region is down" {
			return fmt.Errorf("eu-west reports %q", answer)
		}
		return nil
	})
	d.Return("us-east")

	var atHome atomic.Int64
	sent := uint64(3) // including the producer with Stay
	for began := time.Now(); atHome.Load() < 100; sent++ {
		if time.Since(began) > waitTimeout {
			t.Fatal("the producer did not fail back")
		}
		err := p.ProduceAsync(t.Context(), client.Message{Subject: "orders.created"}, func(ack client.Ack, err error) {
			if err != nil {
				t.Error(err)
			}
			if ack.Stream == "ORDERS@us-east" && atHome.Add(1) == 1 {
				if answer := ask(t, d.URL("eu-west"), states.WellSubject+"us-east", ""); answer != states.Well {
					t.Errorf("the producer failed back although %s", answer)
				}
			}
			<-time.After(time.Millisecond) // limits the number of messages
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := p.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	away, home := produce(t, stays, "orders.away"), produce(t, p, "orders.home")
	if away.Stream != "ORDERS@eu-west" || home.Stream != "ORDERS@us-east" || uint64(away.Offset+home.Offset) != sent+1 {
		t.Errorf("%d messages end at %s/%d and %s/%d", sent+1, away.Stream, away.Offset, home.Stream, home.Offset)
	}
	if got := <-moves + ", " + <-moves; got != "us-east to eu-west, eu-west to us-east" || len(moves) > 0 {
		t.Errorf("it moved from %s, and %d times more", got, len(moves))
	}
}

// lines collects log output.
type lines chan string

func (l lines) Write(line []byte) (int, error) {
	l <- string(line)
	return len(line), nil
}

// A dead-lettered message is acknowledged, and its reason is sanitized. In a group without a dead-letter log, the
// message is redelivered instead.
func TestDeadLetterFromAMember(t *testing.T) {
	t.Parallel()
	d := clienttest.Start(t, clienttest.Config{Regions: []geo.Region{"us-east"}, Groups: []clienttest.Group{
		{Name: "BILLING", Topic: "orders.paid", MaxDeliver: 9}, {Name: "PLAIN", Topic: "orders.paid", AckWait: time.Second},
	}})
	p := producer(t, client.ProducerConfig{URL: d.URL()})
	produce(t, p, "orders.paid")
	produce(t, p, "orders.secret")
	logged, plain := make(lines, 100), make(chan int, 100)
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	var members sync.WaitGroup
	defer members.Wait()
	defer cancel()
	for _, name := range []string{"BILLING", "PLAIN"} {
		members.Go(func() {
			cfg := client.WorkConfig{URL: d.URL(), Group: name, Logger: slog.New(slog.NewTextHandler(logged, nil))}
			_ = client.Work(ctx, cfg, func(_ context.Context, r client.Received) error {
				if name == "PLAIN" {
					plain <- r.Deliveries
				}
				return client.DeadLetter(errors.New("no such\r\nCustomer: \x1b[2Jö" + strings.Repeat("ö", 1<<20)))
			})
		})
	}
	for letter, err := range client.Entries(ctx, client.FollowConfig{URL: d.URL(), Log: "ORDERS-DLQ", Max: 1}) {
		reason := letter.Header.Get("Dead-Letter-Reason")
		if err != nil || !strings.HasPrefix(reason, "no such Customer: [2Jöö") || len(reason) > 500 || letter.Header.Get("Customer") != "" ||
			letter.Header.Get("Dead-Letter-Deliveries") != "1" || letter.Subject != "dead-letters.ORDERS.BILLING.orders.paid" {
			t.Errorf("%+v, %v", letter, err)
		}
	}
	testkit.Await(t, waitTimeout, func(ctx context.Context) error {
		groups, err := adminClient(t, d, "us-east").Groups(ctx)
		if err == nil && slices.ContainsFunc(groups, func(g api.Group) bool { return g.Name == "BILLING" && g.Parts[0].Floor < 1 }) {
			err = fmt.Errorf("the message was not acknowledged: %+v", groups)
		}
		return err
	})
	testkit.Await(t, waitTimeout, func(context.Context) error {
		if len(plain) < 2 {
			return errors.New("the message was not redelivered to the group without a dead-letter log")
		}
		return nil
	})
	if line := <-logged; !strings.Contains(line, "group PLAIN has no dead-letter log") {
		t.Errorf("logged %s", line)
	}
	for request, want := range map[string]string{
		`{"offset": 1}`: "", `{"offset": 2}`: "does not match group BILLING", `{"offset": 3}`: "read offset 3", `17 apples`: "names no message",
	} {
		if got := ask(t, d.URL(), group.DeadLetterSubject("ORDERS@us-east", "BILLING"), request); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: %q", request, got)
		}
	}
	if letters, err := adminClient(t, d, "us-east").DeadLetters(ctx, "BILLING", 10); err != nil || len(letters) != 1 {
		t.Errorf("after dead-lettering twice: %+v, %v", letters, err)
	}
}

// A header set by a hook reaches the context of the consumer, in another region and with every consumer API.
func TestHooksCarryAContextAcrossRegions(t *testing.T) {
	t.Parallel()
	d := clienttest.Start(t, clienttest.Config{
		Regions: []geo.Region{"us-east", "eu-west"}, Groups: []clienttest.Group{{Name: "CACHES", Topic: "orders.>", Scope: group.Everywhere}},
	})
	type trace struct{}
	var mu sync.Mutex
	var calls []string
	record := func(words ...any) {
		mu.Lock()
		defer mu.Unlock()
		calls = append(calls, strings.TrimSpace(fmt.Sprintln(words...)))
	}
	hooks := client.Hooks{
		Produce: func(ctx context.Context, subject string, header nats.Header) func(client.Ack, error) {
			header.Set("traceparent", ctx.Value(trace{}).(string))
			return func(ack client.Ack, err error) { record("produced", subject, ack.Offset, err != nil) }
		},
		Receive: func(ctx context.Context, r client.Received) (context.Context, func(error)) {
			return context.WithValue(ctx, trace{}, r.Header.Get("traceparent")), func(err error) { record("done", err) }
		},
	}
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	own := map[string][]string{"Customer": {"ann"}}
	acks, err := producer(t, client.ProducerConfig{URL: d.URL(), Hooks: hooks}).ProduceAll(context.WithValue(ctx, trace{}, "00-42"),
		[]client.Message{{Subject: "orders..created"}, {Subject: "orders.created", Header: own}})
	if !errors.Is(err, client.ErrSubject) || acks[0].Offset != 0 || acks[1].Offset != 1 || len(own) != 1 {
		t.Fatalf("%+v, %v; the program's headers are %v", acks, err, own)
	}

	follow := client.FollowConfig{URL: d.URL("eu-west"), Log: "ORDERS", Max: 1, Hooks: hooks}
	for r := range client.Entries(ctx, follow) {
		record("entry", r.Context().Value(trace{}))
		break
	}
	for batch, err := range client.Batches(ctx, follow, 10) {
		if err != nil {
			t.Fatal(err)
		}
		record("batch", batch[0].Context().Value(trace{}))
	}
	_ = client.Work(ctx, client.WorkConfig{URL: d.URL("eu-west"), Group: "CACHES", Hooks: hooks}, func(ctx context.Context, _ client.Received) error {
		record("work", ctx.Value(trace{}))
		cancel()
		return errors.New("too hard")
	})
	want := "produced orders..created 0 true; produced orders.created 1 false; entry 00-42; done <nil>; batch 00-42; done <nil>; work 00-42; done too hard"
	if got := strings.Join(calls, "; "); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
