package node_test

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"geomq/geo"
	"geomq/geo/group"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// Link settings survive a restart. When a temporary rate limit expires, the previous one applies again.
func TestLinkSettingsPersistAndExpire(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "ap-south")
	js, log := w.client("us-east"), orders.Stream()
	w.holds("ap-south", log, w.publish(js, 10))
	is := func(values ...string) func(api.Link) bool {
		return func(l api.Link) bool {
			var found []string
			for _, s := range l.Settings {
				found = append(found, s.Value+" by "+s.Source)
			}
			return slices.Equal(found, values)
		}
	}
	set := func(op api.SetLinksRequest) error {
		op.From, op.To = "us-east", "ap-south"
		_, err := w.nodes["ap-south"].Backend().SetLinks(t.Context(), op, ignoreSteps)
		return err
	}
	usual := is("none by default", "none by default", "16MiB by default", "256KiB by default", "zstd by default")
	w.awaitLink("ap-south", usual)

	first := api.LinkSettings{First: []geo.LogName{orders.Log}}
	if err := set(api.SetLinksRequest{LinkSettings: first}); !errors.Is(err, api.ErrRefused) || !strings.Contains(err.Error(), "--max-rate") {
		t.Errorf("log priority without a rate limit: %v", err)
	}
	if err := set(api.SetLinksRequest{DryRun: true, LinkSettings: api.LinkSettings{MaxRate: 1e6}}); err != nil {
		t.Error(err)
	}
	w.awaitLink("ap-south", usual)
	first.MaxRate, first.Credit = 2e6, 8<<20
	for _, op := range []api.SetLinksRequest{{LinkSettings: first}, {LinkSettings: api.LinkSettings{MaxRate: 1e6}, Seconds: 4}, {Log: orders.Log, LinkSettings: api.LinkSettings{Compression: "s2"}}} {
		if err := set(op); err != nil {
			t.Error(err)
		}
	}
	w.stop("ap-south")
	w.start("ap-south")
	w.awaitLink("ap-south", is("2MB/s by order", string(orders.Log)+" by order", "8MiB by order", "256KiB by default", "s2 by order"))
	w.holds("ap-south", log, w.publish(js, 10))
	if err := errors.Join(set(api.SetLinksRequest{}), set(api.SetLinksRequest{Log: orders.Log, Last: true})); err != nil {
		t.Error(err)
	}
	w.awaitLink("ap-south", usual)
	w.holds("ap-south", log, w.publish(js, 10))
}

// A paused link replicates nothing, also after a restart. It catches up when the pause expires or is lifted.
func TestPauseLinks(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west", "ap-south")
	js, log := w.client("us-east"), orders.Stream()
	w.holds("ap-south", log, w.publish(js, 10))
	paused := func(l api.Link) bool { return l.Cause == api.LinkPaused && l.Applied == 10 }
	op := api.PauseLinksRequest{From: "us-east", To: "ap-south", Seconds: 3600, Reason: "the cable is needed"}

	for i := range 3000 { // the restarted node reads these records before it finds the pause
		w.nodes["ap-south"].Event(testRecord(strconv.Itoa(i), strings.Repeat("x", 4000)))
	}
	dry := op
	dry.DryRun = true
	wantOutcome(t, 0)(w.nodes["ap-south"].Backend().PauseLinks(t.Context(), dry, ignoreSteps))
	wantOutcome(t, 0)(w.nodes["ap-south"].Backend().PauseLinks(t.Context(), op, ignoreSteps))
	w.awaitLink("ap-south", paused)
	w.holds("eu-west", log, w.publish(js, 20))
	w.awaitLink("ap-south", paused)
	w.stop("ap-south")
	w.start("ap-south")
	w.awaitLink("ap-south", func(l api.Link) bool { return l.Cause == api.LinkPaused })
	replica := must.Get(w.client("ap-south").Stream(t.Context(), log))(t)
	if last := replica.CachedInfo().State.LastSeq; last != 10 {
		t.Errorf("the paused replica has advanced from offset 10 to %d during a restart", last)
	}

	other := api.PauseLinksRequest{From: "us-east", To: "eu-west", Seconds: 3600}
	_, err := w.nodes["eu-west"].Backend().PauseLinks(t.Context(), other, ignoreSteps)
	if !errors.Is(err, api.ErrRefused) || !strings.Contains(err.Error(), "--anyway") {
		t.Errorf("pausing the last active replica: %v", err)
	}
	op.Seconds = 0
	wantOutcome(t, 0)(w.nodes["ap-south"].Backend().PauseLinks(t.Context(), op, ignoreSteps))
	w.holds("ap-south", log, 30)

	other.Anyway, other.Seconds = true, 1
	began := time.Now()
	wantOutcome(t, 0)(w.nodes["eu-west"].Backend().PauseLinks(t.Context(), other, ignoreSteps))
	w.holds("eu-west", log, w.publish(js, 10)) // resumes automatically
	if time.Since(began) > 20*time.Second {
		t.Errorf("the link resumed after %s", time.Since(began))
	}
}

// While eu-west is down, ap-south is the only replica. A rate limit below the publish rate then requires --anyway.
func TestRateLimitOnLastReplica(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west", "ap-south")
	js, log := w.client("us-east"), orders.Stream()
	w.holds("ap-south", log, w.publish(js, 10))
	w.holds("eu-west", log, 10)
	set := func(op api.SetLinksRequest, rate uint64) error {
		op.From, op.To, op.MaxRate = "us-east", "ap-south", rate
		_, err := w.nodes["ap-south"].Backend().SetLinks(t.Context(), op, ignoreSteps)
		return err
	}
	dry := api.SetLinksRequest{DryRun: true}
	busy := func() error { // for a second
		for began := time.Now(); time.Since(began) < time.Second; <-time.After(5 * time.Millisecond) {
			noise := make([]byte, 4<<10)
			rand.Read(noise)
			if _, err := js.Publish(t.Context(), "orders.created.1", noise); err != nil {
				t.Fatal(err)
			}
		}
		return set(dry, 20_000)
	}
	for range 3 {
		if err := busy(); err != nil {
			t.Fatalf("eu-west has everything, too: %v", err)
		}
	}
	w.stop("eu-west")
	err := busy()
	for late := time.Now().Add(20 * time.Second); err == nil && time.Now().Before(late); err = busy() {
	}
	if !errors.Is(err, api.ErrRefused) || !strings.Contains(err.Error(), log) || !strings.Contains(err.Error(), "--anyway") {
		t.Errorf("limiting the last replica below the publish rate: %v", err)
	}
	if err := set(dry, 1e9); err != nil {
		t.Errorf("a limit above the publish rate: %v", err)
	}
	if err := errors.Join(set(api.SetLinksRequest{Anyway: true}, 20_000), set(api.SetLinksRequest{}, 30_000)); err != nil {
		t.Errorf("forcing a limit and then raising it: %v", err)
	}
	if err := set(api.SetLinksRequest{Last: true}, 0); !errors.Is(err, api.ErrRefused) {
		t.Errorf("reverting to the lower limit: %v", err)
	}
	if err := set(api.SetLinksRequest{}, 0); err != nil {
		t.Error(err)
	}
}

// A link into eu-west is paused for an hour, which must not delay its failback.
func TestPausedLinkDoesNotBlockFailback(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, quickFailover, "us-east", "eu-west", "ap-south")
	for region := range w.nodes {
		w.awaitState(region, states.Up, region)
	}
	js, log := w.client("us-east"), orders.Stream()
	w.holds("ap-south", log, w.publish(js, 10))
	w.holds("eu-west", log, 10)
	op := api.PauseLinksRequest{From: "us-east", To: "eu-west", Seconds: 3600}
	wantOutcome(t, 0)(w.nodes["eu-west"].Backend().PauseLinks(t.Context(), op, ignoreSteps))
	w.stop("eu-west")
	delete(w.nodes, "eu-west")
	w.awaitState("eu-west", states.Down, "ap-south")
	w.publish(js, 10)
	w.start("eu-west")
	w.awaitState("eu-west", states.Up, "eu-west")
	w.awaitLink("eu-west", func(l api.Link) bool { return l.Cause == api.LinkPaused && l.Applied == 10 })
}

func TestPlanOfAPauseSummarisesGroups(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	for i := range 8 {
		w.mustExecute("eu-west", api.CreateGroupRequest{Name: "G" + strconv.Itoa(i), Topic: "orders.>", Scope: group.Once, AckWait: time.Minute, MaxAckPending: 1})
	}
	var notes []string
	pause := api.PauseLinksRequest{From: "us-east", To: "eu-west", Seconds: 60, Anyway: true, DryRun: true}
	must.Get(w.nodes["eu-west"].Backend().PauseLinks(t.Context(), pause, func(s api.Step) {
		if s.Feature == "groups" {
			notes = append(notes, s.Note)
		}
	}))(t)
	if len(notes) != 1 || !strings.Contains(notes[0], "and 3 more in eu-west") {
		t.Errorf("the effects on groups are %q", notes)
	}
}

func TestBacklogOfALostRegionSurvivesARestart(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	js := w.client("us-east")
	w.holds("eu-west", orders.Stream(), w.publish(js, 10))
	pause := api.PauseLinksRequest{From: "us-east", To: "eu-west", Seconds: 3600, Anyway: true}
	wantOutcome(t, 0)(w.nodes["eu-west"].Backend().PauseLinks(t.Context(), pause, ignoreSteps))
	w.awaitLink("eu-west", func(l api.Link) bool { return l.Cause == api.LinkPaused })
	w.publish(js, 90)
	hasBacklog := func(l api.Link) bool { return l.Applied == 10 && l.OriginHeard != nil && l.OriginHeard.Last == 100 }
	w.awaitLink("eu-west", hasBacklog)

	w.stop("us-east")
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		entries, err := w.nodes["eu-west"].Held(ctx, geo.ControlLog("eu-west"))
		for _, e := range entries {
			if string(e.Subject) == "geomq.control.replica.ends" {
				return nil
			}
		}
		return errors.Join(err, errors.New("the backlog is not stored"))
	})
	w.stop("eu-west")
	w.start("eu-west")
	w.awaitLink("eu-west", hasBacklog)
}
