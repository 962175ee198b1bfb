package node_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"geomq/geo"
	"geomq/geo/schedule"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
)

// awaitPending waits until each of the regions lists exactly n pending messages.
func (w *deployment) awaitPending(n int, regions ...geo.Region) {
	w.t.Helper()
	for _, region := range regions {
		testkit.Await(w.t, startTimeout, func(ctx context.Context) error {
			list, err := w.nodes[region].Backend().Later(ctx, "", 10)
			if err == nil && (list.Waiting != n || len(list.Missing) > 0) {
				err = fmt.Errorf("%s lists %+v, want %d messages", region, list, n)
			}
			return err
		})
	}
}

func (w *deployment) startAndAwaitReady(region geo.Region) {
	w.t.Helper()
	w.start(region)
	if err := w.ready(region); err != nil {
		w.t.Fatal(err)
	}
}

// wantPublished checks the bodies in the logs of these regions together, in alphabetical order.
func (w *deployment) wantPublished(want []string, regions ...geo.Region) {
	w.t.Helper()
	var got []string
	for _, region := range regions {
		entries, err := w.nodes[region].Held(w.t.Context(), geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: region})
		if err != nil {
			w.t.Fatal(err)
		}
		for _, e := range entries {
			got = append(got, string(e.Body))
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		w.t.Errorf("%v published %q, want %q", regions, got, want)
	}
}

// awaitDelayedLinks delivers the message "link" in two regions, and waits until each has the other's.
func (w *deployment) awaitDelayedLinks(a, b geo.Region) {
	w.t.Helper()
	for from, to := range map[geo.Region]geo.Region{a: b, b: a} {
		w.schedule(w.client(from), "link", "Deliver-After", "0s")
		w.holds(to, "ORDERS@"+string(from), 1)
	}
	w.awaitPending(0, a, b)
}

func TestCopiesOfADelayedMessageArePublishedOnce(t *testing.T) {
	t.Parallel()
	both := []geo.Region{"us-east", "eu-west"}
	w := newDeployment(t, enableDelayed, both...)
	w.awaitDelayedLinks("us-east", "eu-west")
	twice := func(id string, headers ...string) (first, retry string) {
		headers = append(headers, "Nats-Msg-Id", id)
		return w.schedule(w.client("us-east"), id, headers...), w.schedule(w.client("eu-west"), id, headers...)
	}
	transaction := []string{"Deliver-On", "commit", "Producer", "SHOP", "Deliver-Check-After", "30m"}
	first, retry := twice("first committed", transaction...)
	orphan, committed := twice("retry committed", transaction...)
	w.awaitPending(4, both...)
	twice("at", "Deliver-At", time.Now().Add(2*time.Second).Format(time.RFC3339Nano))
	twice("after", "Deliver-After", "2s")
	for _, position := range []string{first, retry, committed, orphan} {
		w.awaitOutcome("us-east", "Commit", position, schedule.Sent)
	}
	w.awaitPending(0, both...)
	w.wantPublished([]string{"after", "at", "first committed", "link", "link", "retry committed"}, both...)
}

func TestCopyIsPublishedIfThePreferredRegionIsDown(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, enableDelayed, "us-east", "eu-west")
	w.awaitDelayedLinks("us-east", "eu-west")
	headers := []string{"Deliver-On", "commit", "Producer", "SHOP", "Deliver-Check-After", "30m", "Nats-Msg-Id", "a"}
	first := w.schedule(w.client("us-east"), "a", headers...)
	retry := w.schedule(w.client("eu-west"), "a", headers...)
	w.awaitPending(2, "us-east")
	w.stop("eu-west")
	w.awaitOutcome("us-east", "Commit", first, schedule.Sent)
	w.wantPublished([]string{"a", "link"}, "us-east")
	w.startAndAwaitReady("eu-west")
	w.awaitOutcome("eu-west", "Commit", retry, schedule.Sent)
	w.wantPublished([]string{"link"}, "eu-west")
}

// A paused link replicates the record of a delivery, but not the message, which could still be lost with its region.
func TestCopyIsPublishedIfTheOtherIsNotReplicated(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, enableDelayed, "us-east", "eu-west")
	w.awaitDelayedLinks("us-east", "eu-west")
	pause := api.PauseLinksRequest{From: "eu-west", To: "us-east", Seconds: 3600, Anyway: true}
	wantOutcome(t, 0)(w.nodes["us-east"].Backend().PauseLinks(t.Context(), pause, ignoreSteps))
	w.schedule(w.client("eu-west"), "a", "Deliver-After", "2s", "Nats-Msg-Id", "a")
	w.schedule(w.client("us-east"), "a", "Deliver-After", "2s", "Nats-Msg-Id", "a")
	w.holds("us-east", "ORDERS@us-east", 2)
	w.wantPublished([]string{"a", "link"}, "us-east")
}
