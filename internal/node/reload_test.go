package node_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/parallel"
)

// reload changes the configuration of the nodes and reloads it.
func (w *deployment) reload(change func(*configs.Config), nodes ...geo.Region) {
	w.t.Helper()
	for _, name := range nodes {
		next := *w.cfgs[name]
		next.Logs = slices.Clone(next.Logs)
		change(&next)
		next.FillDefaults()
		if problems := next.Validate(); len(problems) > 0 {
			w.t.Fatal(problems)
		}
		w.cfgs[name] = &next
		w.nodes[name].Reload(&next, nil)
	}
}

// awaitConfigProblem waits until a node's configuration problems contain text, or are empty if text is.
func (w *deployment) awaitConfigProblem(at geo.Region, text string) {
	w.t.Helper()
	testkit.Await(w.t, startTimeout, func(context.Context) error {
		var all []string
		for _, f := range w.nodes[at].Backend().Local().Findings {
			if f.Kind == api.ProblemConfiguration {
				all = append(all, f.Text)
			}
		}
		if got := strings.Join(all, "\n"); text == "" && got != "" || !strings.Contains(got, text) {
			return fmt.Errorf("%s reports %q, not %q", at, got, text)
		}
		return nil
	})
}

// publishEventually retries a publish while the log is opening.
func publishEventually(t *testing.T, js jetstream.JetStream, subject string) {
	t.Helper()
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		_, err := js.Publish(ctx, subject, []byte("x"))
		return err
	})
}

var payments = configs.Log{Name: "PAYMENTS", Topics: []geo.Topic{"payments.>"}}

// A reload adds logs and changes limits without disturbing other logs. Settings that need a restart are reported, and
// an invalid file changes nothing.
func TestReloadAppliesConfiguration(t *testing.T) {
	parallel.RunInShort(t)
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	js := w.client("us-east")
	for range 9 {
		if _, err := js.Publish(t.Context(), "orders.created.1", []byte("x")); err != nil {
			t.Fatal(err)
		}
	}
	w.reload(func(c *configs.Config) {
		several := payments
		several.Queues, several.View = 2, true
		c.Logs = append(c.Logs, several)
		c.Logs[0].Retention.MaxEntries = 3
	}, "us-east")
	if _, err := js.Publish(t.Context(), "orders.created.1", []byte("x")); err != nil {
		t.Errorf("a log that was there before refuses producers: %v", err)
	}
	for i := range 8 {
		publishEventually(t, js, fmt.Sprintf("payments.made.%d", i))
	}
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		s, err := js.Stream(ctx, "ORDERS@us-east")
		if err == nil && s.CachedInfo().State.Msgs != 3 {
			err = fmt.Errorf("%+v", s.CachedInfo().State)
		}
		return err
	})
	w.awaitEvent("us-east", "us-east", "reloaded its configuration, and applied logs[ORDERS].retention.max_entries, logs[PAYMENTS]")

	w.reload(func(c *configs.Config) {
		several := payments
		several.Queues, several.View = 2, true
		c.Logs = append(c.Logs, several)
	}, "eu-west")
	for queue := range 2 {
		stream := geo.CommitLog{Log: "PAYMENTS", Queue: geo.Queue(queue), Origin: "us-east"}.Stream()
		held, err := js.Stream(t.Context(), stream)
		if err != nil {
			t.Fatal(err)
		}
		w.holds("eu-west", stream, held.CachedInfo().State.LastSeq)
	}
	publishEventually(t, w.client("eu-west"), "payments.made.1")
	w.holds("us-east", "PAYMENTS@all", 9)
	w.holds("eu-west", "PAYMENTS@all", 9)
	w.awaitConfigProblem("us-east", "")

	w.nodes["us-east"].Reload(nil, errors.New("geomq.yaml is not a valid configuration:\nline 7: a tab"))
	w.awaitConfigProblem("us-east", "keeps the previous one: geomq.yaml is not a valid configuration: line 7: a tab")
	w.reload(func(c *configs.Config) { c.Logs, c.Own.Allow = c.Logs[:1], false }, "us-east")
	w.awaitConfigProblem("us-east", "us-east-1 must be restarted to apply the changes to own.allow, logs[PAYMENTS]")
	publishEventually(t, js, "payments.made.1")
	w.reload(func(c *configs.Config) {
		c.Own.Allow = true
		c.Logs = append(c.Logs, payments)
		c.Logs[1].Queues, c.Logs[1].View = 2, true
	}, "us-east")
	w.awaitConfigProblem("us-east", "")

	w.restart(func(*configs.Config) {}, "us-east")
	publishEventually(t, w.client("us-east"), "payments.made.1")
	w.holds("eu-west", "PAYMENTS@all", 11)
}

// A reload adds a log with delayed messages, whose delay log is started first.
func TestReloadAddsLogWithDelayLog(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	w.reload(func(c *configs.Config) {
		log := payments
		log.Later = time.Hour
		c.Logs = append(c.Logs, log)
	}, "us-east", "eu-west")
	publishEventually(t, w.client("us-east"), "payments.made.1")
	w.holds("eu-west", "PAYMENTS@us-east", 1)
}
