package node_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/gateway"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/parallel"
)

// Publishes are rejected beyond max_unreplicated, unless an operator admits them, and resume when the links have caught
// up.
func TestMaxUnreplicatedRejectsPublishes(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) {
		c.Logs[0].MaxUnreplicated = configs.MaxUnreplicated{Entries: 50, Action: configs.ActionRefuse}
	}, "us-east", "eu-west")
	js := w.client("us-east")
	w.awaitLinkStarted("eu-west", orders) // without messages, because the origin learns only later which ones were replicated
	w.stop("eu-west")

	publish := func() error { // one plain publish
		ctx, cancel := context.WithTimeout(t.Context(), testkit.RequestTimeout)
		defer cancel()
		_, err := js.Publish(ctx, "orders.x", nil, jetstream.WithRetryAttempts(0))
		return err
	}
	sent := 0
	testkit.Await(t, startTimeout, func(context.Context) error {
		err := publish()
		if errors.Is(err, jetstream.ErrNoStreamResponse) {
			return nil
		}
		sent++
		return fmt.Errorf("message %d was accepted, or got no reply: %v", sent, err)
	})
	if sent <= 50 {
		t.Errorf("refused after %d entries, 50 are allowed", sent)
	}
	testkit.Await(t, startTimeout, func(context.Context) error { // the fence takes effect before the status shows it
		if l := w.log("us-east"); l.State != api.LogFenced || !strings.Contains(l.Fenced, "max_unreplicated allows 50") {
			return fmt.Errorf("the log is shown as %+v", l)
		}
		return nil
	})
	us := w.nodes["us-east"].Backend()
	if _, err := us.Admit(t.Context(), api.AdmitRequest{Log: orders.Stream(), Seconds: 3600}, ignoreSteps); err != nil {
		t.Fatal(err)
	}
	testkit.Await(t, startTimeout, func(context.Context) error { return publish() })
	if _, err := us.Admit(t.Context(), api.AdmitRequest{Log: orders.Stream(), Seconds: 1}, ignoreSteps); err != nil {
		t.Fatal(err)
	}
	testkit.Await(t, startTimeout, func(context.Context) error {
		if publish() == nil {
			return errors.New("producers are still accepted")
		}
		return nil
	})
	w.start("eu-west")
	testkit.Await(t, startTimeout, func(context.Context) error { return publish() })
}

// The backlog of an unreachable region neither restarts from zero nor includes the messages that the region has.
func TestMaxUnreplicatedSurvivesARestart(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) {
		c.Logs[0].MaxUnreplicated = configs.MaxUnreplicated{Entries: 50, Regions: 1, Action: configs.ActionWarn}
	}, "us-east", "eu-west")
	w.holds("eu-west", "ORDERS@us-east", w.publish(w.client("us-east"), 200))
	var stored struct{ Payload map[string]int }
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		entries, err := w.nodes["us-east"].Held(ctx, geo.ControlLog("us-east"))
		for _, e := range entries {
			if string(e.Subject) == "geomq.control.replica.ends" {
				err = json.Unmarshal(e.Body, &stored)
			}
		}
		if err == nil && stored.Payload["eu-west"] < 200-50/4 {
			err = fmt.Errorf("the stored offsets are %v", stored.Payload)
		}
		return err
	})
	w.stop("eu-west")
	w.publish(w.client("us-east"), 70)
	w.stop("us-east")
	w.start("us-east")
	w.await("us-east")
	w.awaitProblem("us-east", fmt.Sprintf("up to %d messages", 270-stored.Payload["eu-west"]))
}

// With action slow, a gateway delays publishes increasingly, but accepts them.
func TestMaxUnreplicatedAppliesBackpressure(t *testing.T) {
	parallel.Long(t)
	w := newDeployment(t, func(c *configs.Config) {
		c.Listen.Gateway = "127.0.0.1:0"
		c.Logs[0].MaxUnreplicated = configs.MaxUnreplicated{Entries: 50, Action: configs.ActionSlow}
	}, "us-east", "eu-west")
	w.holds("eu-west", "ORDERS@us-east", uint64(w.publish(w.client("us-east"), 10)))
	backpressure := func() string {
		answer, err := http.Get(w.nodes["us-east"].Admin() + "/readyz")
		if err != nil {
			t.Fatal(err)
		}
		defer answer.Body.Close()
		return answer.Header.Get(gateway.ThrottleHeader)
	}
	if b := backpressure(); b != "" {
		t.Errorf("producers are held back from the start: %s", b)
	}
	w.stop("eu-west")
	direct := w.client("us-east")
	testkit.Await(t, startTimeout, func(context.Context) error {
		if backpressure() == "" {
			w.publish(direct, 10)
			return errors.New("producers are not held back")
		}
		return nil
	})
	w.publish(direct, 50) // beyond the limit
	testkit.Await(t, startTimeout, func(context.Context) error {
		if b := backpressure(); b != "orders.> 1s" {
			return fmt.Errorf("the backpressure header is %q", b)
		}
		return nil
	})
	_, js := dialGateway(t, w.nodes["us-east"].Gateway())
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		began := time.Now()
		_, err := js.Publish(ctx, "orders.x", nil)
		if took := time.Since(began); err == nil && took < time.Second/2 {
			err = fmt.Errorf("a message was accepted after %s", took)
		}
		return err
	})
	w.start("eu-west")
	testkit.Await(t, startTimeout, func(context.Context) error {
		if b := backpressure(); b != "" {
			return fmt.Errorf("other regions have caught up, but the backpressure header is still %q", b)
		}
		return nil
	})
}
