package lifecycle

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/admin/api"
)

// fakeFeature has one consequence, or an error, until a point in time.
type fakeFeature struct {
	Feature
	name     string
	severity Severity
	err      error
	until    time.Time
}

func (f fakeFeature) Name() string                      { return f.name }
func (fakeFeature) RecordKind() control.Kind            { return control.GroupDefined }
func (fakeFeature) Supersedes(a, b control.Record) bool { return a.Payload > b.Payload }

func (f fakeFeature) Assess(context.Context, Operation) ([]Consequence, error) {
	if f.err != nil || !f.until.IsZero() && time.Now().After(f.until) {
		return nil, f.err
	}
	return []Consequence{{Severity: f.severity, Text: "3 messages"}}, nil
}

type fakeLog map[string]control.Record

func (l fakeLog) Record(r control.Record) <-chan struct{} { return l.PutReliable(r, nil) }

func (l fakeLog) PutReliable(r control.Record, permit func(control.Record, geo.Offset) bool) <-chan struct{} {
	if permit == nil || permit(l[r.Key], 0) {
		l[r.Key] = r
	}
	done := make(chan struct{})
	close(done)
	return done
}

func TestEveryLossMustBeAcceptedByName(t *testing.T) {
	for _, c := range []struct {
		accept        string
		dry           bool
		want          error
		steps, events int
	}{
		{accept: "", want: api.ErrRefused},
		{accept: "lossy", want: api.ErrRefused},
		{accept: "unknown,harmless", dry: true, want: api.ErrRefused},
		{accept: "all", want: api.ErrBadRequest},
		{accept: "lossy,unknown", dry: true, steps: 3},
		{accept: "lossy,unknown", steps: 3, events: 2},
	} {
		events, listed := fakeLog{}, 0
		r := Registry{Events: events, Features: []Feature{
			fakeFeature{name: "harmless"}, fakeFeature{name: "lossy", severity: Loss}, fakeFeature{name: "unknown", err: errors.New("timeout")},
		}}
		err := r.Approve(t.Context(), NewSteps(func(api.Step) { listed++ }, c.dry), Operation{AcceptLoss: c.accept})
		if !errors.Is(err, c.want) || listed != c.steps || len(events) != c.events {
			t.Errorf("%+v: got %v, %d steps, %d events", c, err, listed, len(events))
		}
		if errors.Is(err, api.ErrRefused) && !strings.HasSuffix(err.Error(), "--accept-loss lossy,unknown") {
			t.Errorf("the refusal does not name the flag to use: %v", err)
		}
	}
}

func TestConfirmWaitsForPendingWorkButNotForLosses(t *testing.T) {
	for _, c := range []struct {
		severity Severity
		lasts    time.Duration
		want     error
	}{{Pending, time.Hour, nil}, {Loss, lossGrace / 2, nil}, {Loss, time.Hour, api.ErrRefused}} {
		synctest.Test(t, func(t *testing.T) {
			f := fakeFeature{severity: c.severity, until: time.Now().Add(c.lasts)}
			r := Registry{Features: []Feature{f}}
			err := r.Confirm(t.Context(), NewSteps(func(api.Step) {}, false), Operation{})
			if !errors.Is(err, c.want) || time.Now().After(f.until) != (err == nil) {
				t.Errorf("%+v: got %v with %v left", c, err, time.Until(f.until))
			}
		})
	}
}

type removed []geo.Region

func (r removed) Gone() []geo.Region { return r }

func TestCopierKeepsTheNewestDefinitionsOfRemovedRegions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := fakeLog{"older": {Key: "older", Payload: "1"}, "newer": {Key: "newer", Payload: "3"}}
		c := DefinitionCopier{Log: log, Members: removed{"tokyo"}, Features: []Feature{fakeFeature{}}}
		for _, key := range []string{"older", "newer", "missing"} {
			c.Observe("tokyo", control.Record{Kind: control.GroupDefined, Key: key, Payload: "2"})
		}
		c.Observe("tokyo", control.Record{Kind: control.NodeStarted, Key: "event"})
		c.Observe("paris", control.Record{Kind: control.GroupDefined, Key: "member"})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		c.Run(ctx)
		if len(log) != 3 || log["older"].Payload != "2" || log["newer"].Payload != "3" || log["missing"].Payload != "2" {
			t.Errorf("the control log has %+v", log)
		}
	})
}
