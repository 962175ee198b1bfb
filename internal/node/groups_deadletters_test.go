package node_test

import (
	"context"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// nextMessage waits for the next message of a group's consumer in us-east.
func (w *deployment) nextMessage(js jetstream.JetStream, stream, name string) (m jetstream.Msg) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
		c, err := js.Consumer(ctx, stream, name)
		if err == nil {
			m, err = c.Next(jetstream.FetchMaxWait(2 * time.Second))
		}
		return err
	})
	return m
}

// rejectAll receives n messages of a group with one delivery per message, and rejects them.
func (w *deployment) rejectAll(js jetstream.JetStream, name string, n int) {
	w.t.Helper()
	for range n {
		if err := w.nextMessage(js, "ORDERS@us-east", name).Nak(); err != nil {
			w.t.Fatal(err)
		}
	}
}

// awaitDeadLetters waits until us-east lists exactly n dead letters of a group.
func (w *deployment) awaitDeadLetters(name string, n int) (letters []api.DeadLetter) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(ctx context.Context) (err error) {
		if letters, err = w.nodes["us-east"].Backend().DeadLetters(ctx, name, 100); err == nil && len(letters) != n {
			err = fmt.Errorf("%d dead letters, want %d", len(letters), n)
		}
		return err
	})
	return letters
}

// A message that has no deliveries left becomes a dead letter although no request is waiting.
func TestDeadLetterIsStoredAfterLastMemberHasLeft(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east")
	if err := w.createGroup("us-east", api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>", Scope: group.Once, MaxDeliver: 2, AckWait: time.Second}); err != nil {
		t.Fatal(err)
	}
	js := w.client("us-east")
	w.publishOrders("us-east", 1)
	for range 2 {
		w.nextMessage(js, "ORDERS@us-east", "BILLING")
	}
	w.publishOrders("us-east", 1)
	w.awaitDeadLetters("BILLING", 1)
	if meta, err := w.nextMessage(js, "ORDERS@us-east", "BILLING").Metadata(); err != nil || meta.Sequence.Stream != 2 || meta.NumDelivered != 1 {
		t.Errorf("the next delivery is %+v, %v; want the first of offset 2", meta, err)
	}
}

func TestDeadLettersPreserveUnusualMessages(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east")
	if err := w.createGroup("us-east", api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>", Scope: group.Once, MaxDeliver: 1}); err != nil {
		t.Fatal(err)
	}
	sent := []*nats.Msg{
		{Subject: "orders.bell\a.escape\x1b"},
		{Subject: "orders.trailing\u00a0"},
		{Subject: "orders.invalid\xff"},
		{Subject: "orders." + strings.Repeat("s", 3000)},
		{Subject: "orders.headers", Header: nats.Header{"Note": {strings.Repeat("h", 65_500)}}},
		{Subject: "orders.plain", Header: nats.Header{"Note": {"small"}}},
	}
	js := w.client("us-east")
	for i, m := range sent {
		m.Data = fmt.Append(nil, "message ", i)
		if _, err := js.PublishMsg(t.Context(), m); err != nil {
			t.Fatalf("message %d: %.200v", i, err)
		}
	}
	w.rejectAll(js, "BILLING", len(sent))
	for i, letter := range w.awaitDeadLetters("BILLING", len(sent)) {
		if letter.Subject != sent[i].Subject {
			t.Errorf("dead letter %d has the subject %.40q, want %.40q", i, letter.Subject, sent[i].Subject)
		}
	}
	if _, err := w.nodes["us-east"].Backend().RepublishDead(t.Context(), api.RepublishDeadRequest{Name: "BILLING", Region: "us-east"}, func(api.Step) {}); err != nil {
		t.Fatalf("%.300v", err)
	}
	for i, want := range sent {
		got := w.nextMessage(js, "ORDERS@us-east", "BILLING")
		if got.Subject() != want.Subject || string(got.Data()) != string(want.Data) || !reflect.DeepEqual(got.Headers()["Note"], want.Header["Note"]) {
			t.Errorf("message %d was republished as %.40q with the body %.40q", i, got.Subject(), got.Data())
		}
	}
}

func TestDeadLetterLogFollowsReloadedRetention(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) { c.Logs[0].Retention.MaxAge = time.Hour }, "us-east")
	if err := w.createGroup("us-east", api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>", Scope: group.Once, MaxDeliver: 1}); err != nil {
		t.Fatal(err)
	}
	js := w.client("us-east")
	await := func(maxAge, window time.Duration) {
		t.Helper()
		testkit.Await(t, startTimeout, func(ctx context.Context) error {
			s, err := js.Stream(ctx, "ORDERS-DLQ@us-east")
			if err != nil {
				return err
			}
			if cfg := s.CachedInfo().Config; cfg.MaxAge != maxAge || cfg.Duplicates != window {
				return fmt.Errorf("max age %s and dedupe window %s, want %s and %s", cfg.MaxAge, cfg.Duplicates, maxAge, window)
			}
			return nil
		})
	}
	w.reload(func(c *configs.Config) { c.Logs[0].Retention.MaxAge, c.Logs[0].DedupeWindow = 2*time.Hour, time.Minute }, "us-east")
	await(2*time.Hour, time.Minute)
	w.reload(func(c *configs.Config) {
		c.Logs = append(c.Logs, configs.Log{
			Name: "ORDERS-DLQ", Topics: []geo.Topic{"dead-letters.ORDERS.>"}, Retention: configs.Retention{MaxAge: 3 * time.Hour}, DedupeWindow: time.Minute,
		})
	}, "us-east")
	await(3*time.Hour, time.Minute)
}

func TestDeadLettersAreRetriedBySubject(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	must.NoError(t, w.createGroup("us-east", api.CreateGroupRequest{Name: "BILLING", Topic: "orders.>", Scope: group.Once, MaxDeliver: 1}))
	js := w.client("us-east")
	for _, subject := range []string{"orders.paid.1", "orders.paid.2", "orders.sent.1"} {
		must.Get(js.Publish(t.Context(), subject, []byte(subject)))(t)
	}
	w.rejectAll(js, "BILLING", 3)
	w.awaitDeadLetters("BILLING", 3)

	backend := w.nodes["us-east"].Backend()
	wantOutcome(t, 1)(backend.RetryDead(t.Context(), api.RetryDeadRequest{Name: "BILLING", Region: "us-east", Subject: "orders.*.2"}, ignoreSteps))
	if retried := w.nextMessage(js, "ORDERS-DLQ@us-east", "BILLING"); string(retried.Data()) != "orders.paid.2" {
		t.Errorf("%s was retried", retried.Data())
	}
	wantOutcome(t, 1)(backend.RepublishDead(t.Context(), api.RepublishDeadRequest{Name: "BILLING", Region: "us-east", Subject: "*.sent.>"}, ignoreSteps))
	for region, n := range w.nodes {
		testkit.Await(t, startTimeout, func(ctx context.Context) error {
			open, err := n.Backend().DeadLetters(ctx, "BILLING", 10)
			if len(open) != 1 || open[0].Subject != "orders.paid.1" {
				return fmt.Errorf("%s has the dead letters %+v (%v)", region, open, err)
			}
			return nil
		})
	}
}
