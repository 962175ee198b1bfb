package node_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
)

// durable creates a client's pull consumer with explicit acknowledgements, unless cfg has another policy.
func (w *deployment) durable(at geo.Region, stream string, cfg jetstream.ConsumerConfig) (c jetstream.Consumer) {
	w.t.Helper()
	js := w.client(at)
	testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
		return withShortTimeout(ctx, func(ctx context.Context) (err error) {
			c, err = js.CreateConsumer(ctx, stream, cfg)
			return err
		})
	})
	return c
}

// ackExcept fetches n messages, and acknowledges all but the rejected offsets.
func ackExcept(t testing.TB, c jetstream.Consumer, n int, rejected ...uint64) {
	t.Helper()
	batch, err := c.Fetch(n)
	if err != nil {
		t.Fatal(err)
	}
	for m := range batch.Messages() {
		meta, err := m.Metadata()
		if err == nil && slices.Contains(rejected, meta.Sequence.Stream) {
			err = m.Nak()
		} else if err == nil {
			err = m.DoubleAck(t.Context())
		}
		if n--; err != nil {
			t.Fatal(err)
		}
	}
	if n > 0 {
		t.Fatalf("%d messages are missing: %v", n, batch.Error())
	}
}

// adopt runs the operation, retrying until the regions have discovered each other.
func (w *deployment) adopt(at geo.Region, op api.AdoptGroupRequest) (outcome api.Outcome, err error) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
		if outcome, err = w.nodes[at].Backend().AdoptGroup(ctx, op, func(api.Step) {}); errors.Is(err, api.ErrNotReady) {
			return err
		}
		return nil
	})
	return outcome, err
}

// receives checks that a member gets exactly these offsets from the consumer name of a stream.
func (w *deployment) receives(at geo.Region, stream, name string, want ...uint64) {
	w.t.Helper()
	js := w.client(at)
	var got []uint64
	testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
		return withShortTimeout(ctx, func(ctx context.Context) error {
			c, err := js.Consumer(ctx, stream, name)
			if err != nil {
				return err
			}
			batch, err := c.Fetch(100, jetstream.FetchMaxWait(200*time.Millisecond))
			if err != nil {
				return err
			}
			for m := range batch.Messages() {
				if meta, err := m.Metadata(); err == nil && acked(ctx, m) {
					got = append(got, meta.Sequence.Stream)
				}
			}
			if slices.ContainsFunc(want, func(o uint64) bool { return !slices.Contains(got, o) }) {
				return fmt.Errorf("%s delivered %v of %s, want %v", name, got, stream, want)
			}
			return nil
		})
	})
	if slices.Sort(got); !slices.Equal(got, want) {
		w.t.Errorf("%s delivered %v of %s, want %v", name, got, stream, want)
	}
}

func (w *deployment) adoptHints(at geo.Region) (commands []string) {
	status := w.nodes[at].Backend().Local()
	for _, d := range status.SingleOriginDurables() {
		commands = append(commands, d.AdoptCommand())
	}
	return commands
}

func TestAdoptGroup(t *testing.T) {
	t.Parallel()
	const east, west = "ORDERS@us-east", "ORDERS@eu-west"
	w := newDeployment(t, nil, "us-east", "eu-west")
	w.publishOrders("us-east", 6)
	w.publishOrders("eu-west", 6)
	w.holds("us-east", west, 6)
	w.holds("eu-west", east, 6)

	billing := w.durable("us-east", east, jetstream.ConsumerConfig{Durable: "billing", AckWait: time.Minute, MaxAckPending: 50_000})
	ackExcept(t, billing, 5, 2, 4)
	ackExcept(t, w.durable("eu-west", west, jetstream.ConsumerConfig{Durable: "billing", AckWait: time.Minute, MaxAckPending: 50_000}), 3)
	ackExcept(t, w.durable("us-east", east, jetstream.ConsumerConfig{Durable: "audit", DeliverPolicy: jetstream.DeliverByStartSequencePolicy, OptStartSeq: 3}), 2)
	ackExcept(t, w.durable("us-east", east, jetstream.ConsumerConfig{Durable: "late"}), 2)
	w.durable("us-east", east, jetstream.ConsumerConfig{Durable: "per-origin", FilterSubject: "orders.paid"})
	w.durable("us-east", west, jetstream.ConsumerConfig{Durable: "per-origin"})
	w.durable("us-east", east, jetstream.ConsumerConfig{Name: "ephemeral", InactiveThreshold: time.Hour})
	w.durable("eu-west", west, jetstream.ConsumerConfig{Durable: "all", AckPolicy: jetstream.AckAllPolicy})
	w.durable("eu-west", west, jetstream.ConsumerConfig{Durable: "slow", ReplayPolicy: jetstream.ReplayOriginalPolicy})

	testkit.Await(t, startTimeout, func(context.Context) error {
		want := []string{"geomq group adopt audit --log ORDERS", "geomq group adopt billing --log ORDERS", "geomq group adopt late --log ORDERS"}
		if got := w.adoptHints("us-east"); !slices.Equal(got, want) {
			return fmt.Errorf("status suggests %q, want %q", got, want)
		}
		return nil
	})
	for name, reason := range map[string]string{"all": "ack policy all", "slow": "replay policy", "per-origin": "but the group consumes", "ephemeral": "no region has"} {
		if _, err := w.adopt("us-east", api.AdoptGroupRequest{Name: name, DryRun: true}); err == nil || !strings.Contains(err.Error(), reason) {
			t.Errorf("the plan for %s returned %v, want %q", name, err, reason)
		}
	}
	if _, err := w.adopt("us-east", api.AdoptGroupRequest{Name: "billing", DryRun: true}); err != nil || w.nodes["us-east"].Definition("billing") != nil {
		t.Fatalf("a dry run failed or recorded the group: %v", err)
	}

	t.Run("in place, in every region", func(t *testing.T) {
		t.Parallel()
		w := w.in(t)
		for range 2 {
			if _, err := w.adopt("us-east", api.AdoptGroupRequest{Name: "billing", New: true}); err != nil {
				t.Fatal(err)
			}
		}
		w.receives("us-east", east, "billing", 2, 4, 6)
		w.receives("eu-west", west, "billing", 4, 5, 6)
		created := billing.CachedInfo().Created
		if info, err := billing.Info(t.Context()); err != nil || !info.Created.Equal(created) {
			t.Errorf("the consumer was recreated: %+v, %v", info, err)
		}
		var cfg jetstream.ConsumerConfig
		g := w.nodes["eu-west"].Definition("billing")
		if err := json.Unmarshal(g.Client.Config, &cfg); err != nil || g.Managed() || g.Client.Stream != "ORDERS" || cfg.Durable != "billing" ||
			g.Topic != "orders.>" || g.AckWait != time.Minute || g.MaxAckPending != 50_000 {
			t.Errorf("the group is %+v with %s, %v", g, g.Client.Config, err)
		}
		if hints := w.adoptHints("us-east"); slices.Contains(hints, "geomq group adopt billing --log ORDERS") {
			t.Errorf("status still suggests %q", hints)
		}
	})
	t.Run("replaced, by an operation in another region", func(t *testing.T) {
		t.Parallel()
		w := w.in(t)
		if _, err := w.adopt("eu-west", api.AdoptGroupRequest{Name: "audit"}); err != nil {
			t.Fatal(err)
		}
		w.receives("us-east", east, "audit", 5, 6)
		w.receives("eu-west", west, "audit", 1, 2, 3, 4, 5, 6)
	})
	t.Run("existing group that started at the end keeps the backlog", func(t *testing.T) {
		t.Parallel()
		w := w.in(t)
		if err := w.createGroup("eu-west", api.CreateGroupRequest{Name: "late", Topic: "orders.>", Scope: group.Once, New: true}); err != nil {
			t.Fatal(err)
		}
		testkit.Await(t, startTimeout, func(ctx context.Context) error {
			groups, err := w.nodes["us-east"].Backend().Groups(ctx)
			if text := fmt.Sprint(groups); !strings.Contains(text, "geomq group adopt late --log ORDERS") {
				return fmt.Errorf("no problem names the command: %s, %v", text, err)
			}
			return nil
		})
		if _, err := w.adopt("us-east", api.AdoptGroupRequest{Name: "late"}); err != nil {
			t.Fatal(err)
		}
		w.receives("us-east", east, "late", 3, 4, 5, 6)
	})
}

// in returns the deployment for use in a subtest that neither starts nor stops nodes.
func (w *deployment) in(t *testing.T) *deployment {
	sub := *w
	sub.t = t
	return &sub
}
