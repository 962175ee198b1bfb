package mirror

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"geomq/geo"
)

// direct sends queries to one Sources, or to the answer function if it is set.
type direct struct {
	sources *Sources
	answer  func([]byte) ([]byte, error)
}

func (d direct) Ask(ctx context.Context, _ geo.Region, request []byte) ([]byte, error) {
	if d.answer != nil {
		return d.answer(request)
	}
	return d.sources.Answer(ctx, request), nil
}

func sourcesOf(log *memLog) *Sources {
	return &Sources{Region: "us-east", Holder: &memCluster{log: log}, Log: slog.New(slog.DiscardHandler)}
}

func TestQueryHolderReportsExtent(t *testing.T) {
	log := newMemLog(1)
	log.publish(rand.New(rand.NewPCG(1, 1)), 20)
	log.reopen(20, 500)
	log.cut(5)
	sources := sourcesOf(log)
	sources.Ready = func(id geo.CommitLog) bool { return id != ordersLog }
	got, _, err := QueryHolder(t.Context(), direct{sources: sources}, "us-east", ordersLog, "eu-west")
	if err != nil || !got.Exists || !got.Origin || got.Ready || got.Problem != "" {
		t.Fatalf("%+v, %v", got, err)
	}
	if e := got.Extent; e.First != 5 || e.Last != 499 || e.Epochs.String() != "1:0:1,2:20:500" {
		t.Errorf("%+v", e)
	}
	sources.Ready = nil
	if got, _, err = QueryHolder(t.Context(), direct{sources: sources}, "us-east", ordersLog, "eu-west"); err != nil || !got.Ready {
		t.Errorf("%+v, %v", got, err)
	}
}

func TestQueryHolderReportsMissingLog(t *testing.T) {
	got, _, err := QueryHolder(t.Context(), direct{sources: sourcesOf(nil)}, "us-east", ordersLog, "eu-west")
	if err != nil || got.Exists || got.Problem != "" || !got.Origin {
		t.Errorf("%+v, %v", got, err)
	}
}

type brokenHolder struct{}

func (brokenHolder) Held(context.Context, geo.CommitLog) (HeldLog, error) {
	return nil, errors.New("the broker is down")
}

func TestQueryHolderReportsBrokerError(t *testing.T) {
	sources := sourcesOf(nil)
	sources.Holder = brokenHolder{}
	got, _, err := QueryHolder(t.Context(), direct{sources: sources}, "us-east", ordersLog, "eu-west")
	if err != nil || got.Exists || !strings.Contains(got.Problem, "broker is down") {
		t.Errorf("%+v, %v", got, err)
	}
}

func TestInvalidQueryReturnsProblem(t *testing.T) {
	for name, query := range map[string]string{
		"nothing": "", "no JSON": "hello", "no log": `{"log":""}`, "another kind": `{"log":7}`, "endless": `{"log":"` + strings.Repeat("x", maxQueryBytes) + `"}`,
	} {
		var got HolderState
		if err := json.Unmarshal(sourcesOf(newMemLog(1)).Answer(t.Context(), []byte(query)), &got); err != nil || got.Problem == "" || got.Exists {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
}

func TestInconsistentRepliesAreRejected(t *testing.T) {
	for name, answer := range map[string]string{
		"nothing":          "",
		"another region":   `{"region":"ap-south","exists":true,"origin":true}`,
		"no epochs":        `{"region":"us-east","exists":true,"origin":true,"extent":{"first":1,"last":5}}`,
		"not its origin":   `{"region":"us-east","exists":true,"extent":{"first":1,"last":5,"epochs":[{"number":1,"first":1}]}}`,
		"begins too late":  `{"region":"us-east","exists":true,"origin":true,"extent":{"first":7,"last":5,"epochs":[{"number":1,"first":1}]}}`,
		"a false sequence": `{"region":"us-east","exists":true,"origin":true,"extent":{"first":1,"last":5,"epochs":[{"number":1,"first":0}]}}`,
		"endless":          strings.Repeat(" ", maxReplyBytes+1),
	} {
		a := direct{answer: func([]byte) ([]byte, error) { return []byte(answer), nil }}
		if got, _, err := QueryHolder(t.Context(), a, "us-east", ordersLog, "eu-west"); !errors.Is(err, ErrMessage) {
			t.Errorf("%s: accepted as %+v (%v)", name, got, err)
		}
	}
}

func TestQueryWithoutResponder(t *testing.T) {
	a := direct{answer: func([]byte) ([]byte, error) { return nil, ErrNoSource }}
	if _, _, err := QueryHolder(t.Context(), a, "us-east", ordersLog, "eu-west"); !errors.Is(err, ErrNoSource) {
		t.Error(err)
	}
}

func FuzzHolderState(f *testing.F) {
	f.Add([]byte(`{"region":"us-east","exists":true,"origin":true,"extent":{"first":1,"last":5,"epochs":[{"number":1,"first":1}]}}`))
	f.Add([]byte(`{"region":"us-east","problem":"x"}`))
	sources := sourcesOf(newMemLog(1))
	f.Fuzz(func(t *testing.T, answer []byte) {
		s, err := parseHolderState(answer, "us-east", ordersLog)
		if err == nil && s.Exists && s.Extent.Epochs.Validate() != nil {
			t.Errorf("%+v was accepted", s)
		}
		var back HolderState
		if err := json.Unmarshal(sources.Answer(context.Background(), answer), &back); err != nil || back.Region != "us-east" {
			t.Errorf("%q was answered by %+v (%v)", answer, back, err)
		}
	})
}

func TestRecoveringOriginRefusesLinks(t *testing.T) {
	inWorld(t, func(w *world) {
		w.origin.publish(w.rand, 10)
		w.net.sources.Ready = func(geo.CommitLog) bool { return w.calm.Load() }
	}, func(w *world) {
		w.within(3*time.Second, func() string {
			if s := w.link.Status(); s.Refused[CauseLocal] == 0 || s.State == StateHalted {
				return "the origin serves a log that it has not opened"
			}
			return ""
		})
		if w.replica() != nil {
			t.Error("a replica was created for a log that is not open")
		}
		w.calm.Store(true)
		w.caughtUp()
	})
}

func TestHeartbeatTimeIsCorrectedForClockSkew(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	holderNow := now.Add(time.Hour)
	state := HolderState{Now: holderNow, Heard: &geo.LastHeartbeat{At: holderNow.Add(-time.Minute)}}
	if age := now.Sub(state.HeardByLocalClock(now).At); age != time.Minute {
		t.Errorf("the heartbeat is %s old, want a minute", age)
	}
}
