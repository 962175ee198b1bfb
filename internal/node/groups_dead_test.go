package node_test

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
)

// A group dead-letters a message of the maximum size, one that leaves no space for the dead-letter headers, and a small
// one after them.
func TestLargeDeadLetters(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	if err := w.createGroup("us-east", api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>", Scope: group.Once, MaxDeliver: 1, AckWait: time.Second}); err != nil {
		t.Fatal(err)
	}
	js := w.client("us-east")
	largest := int(w.cfgs["us-east"].Broker.MaxPayload) - 4<<10
	for _, m := range []*nats.Msg{
		{Subject: "orders.large", Data: bytes.Repeat([]byte("x"), largest)},
		{Subject: "orders." + strings.Repeat("y", 3000), Data: bytes.Repeat([]byte("x"), largest)},
		{Subject: "orders.small", Data: []byte("small")},
	} {
		if _, err := js.PublishMsg(t.Context(), m); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := js.Publish(t.Context(), "orders.larger", bytes.Repeat([]byte("x"), largest+1)); err == nil {
		t.Error("an oversized message was accepted")
	}
	c, err := js.Consumer(t.Context(), "ORDERS@us-east", "BILLING")
	if err != nil {
		t.Fatal(err)
	}
	sizes, healthy := make(chan int, 10), make(chan bool)
	consuming, err := c.Consume(func(m jetstream.Msg) {
		select {
		case <-healthy:
			_ = m.Ack()
			sizes <- len(m.Data())
		default:
			_ = m.Nak()
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	defer consuming.Stop()
	testkit.Await(t, 20*time.Second, func(ctx context.Context) error {
		letters, err := w.nodes["eu-west"].Backend().DeadLetters(ctx, "BILLING", 10)
		if err != nil || len(letters) != 2 || letters[0].Subject != "orders.large" || letters[1].Subject != "orders.small" {
			groups, _ := w.nodes["us-east"].Backend().Groups(ctx)
			return fmt.Errorf("eu-west reports %+v, %v; us-east reports %q; groups: %+v", letters, err, w.log("us-east").Problem, groups)
		}
		return nil
	})
	w.awaitProblem("us-east", "geomq log delete ORDERS@us-east 2")
	close(healthy)
	outcome, err := w.nodes["us-east"].Backend().RepublishDead(t.Context(), api.RepublishDeadRequest{Name: "BILLING", Region: "us-east"}, func(api.Step) {})
	if err != nil || outcome.Entries != 2 {
		t.Fatalf("%+v, %v", outcome, err)
	}
	select {
	case size := <-sizes:
		if size != largest {
			t.Errorf("the large message is returned with %d bytes", size)
		}
	case <-time.After(testkit.RequestTimeout):
		t.Error("the large message is not returned")
	}
}

// The listing has the newest dead letters of all regions.
func TestNewestDeadLettersAreListed(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	if err := w.createGroup("us-east", api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>", Scope: group.Once, MaxDeliver: 1}); err != nil {
		t.Fatal(err)
	}
	newest := func(ctx context.Context, limit int) (from []string) {
		letters, _ := w.nodes["us-east"].Backend().DeadLetters(ctx, "BILLING", limit) // an error yields an empty list
		for _, l := range letters {
			from = append(from, l.From)
		}
		return from
	}
	for i, region := range []geo.Region{"eu-west", "us-east", "eu-west"} {
		w.publishOrders(region, 1)
		js := w.client(region)
		testkit.Await(t, startTimeout, func(ctx context.Context) error {
			if from := newest(ctx, 10); len(from) > i {
				return nil
			}
			c, err := js.Consumer(ctx, "ORDERS@"+string(region), "BILLING")
			if err != nil {
				return err
			}
			if m, err := c.Next(jetstream.FetchMaxWait(200 * time.Millisecond)); err == nil {
				_ = m.Nak()
			}
			return fmt.Errorf("%s has not dead-lettered its message", region)
		})
	}
	if got, want := newest(t.Context(), 2), []string{"ORDERS@us-east/1", "ORDERS@eu-west/2"}; !slices.Equal(got, want) {
		t.Errorf("the newest two are from %q, want %q", got, want)
	}
}
