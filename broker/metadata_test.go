package broker

import (
	"errors"
	"fmt"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/logdef"
	"geomq/broker/log/logstore"
	"geomq/geo"
	"geomq/internal/testkit/must"
)

func TestOffsetBoundIsNeverLowered(t *testing.T) {
	l := openOrigin(t, openBroker(t, testConfig(t, "us-east")))
	for _, step := range []struct{ seen, ceiling, wantSeen, wantCeiling geo.Offset }{
		{10, 100, 10, 100},
		{20, 50, 10, 100},
		{5, 200, 10, 200},
	} {
		must.NoError(t, l.Promised(t.Context(), step.seen, step.ceiling))
		if seen, ceiling, err := l.Promise(t.Context()); err != nil || seen != step.wantSeen || ceiling != step.wantCeiling {
			t.Errorf("%+v: got %d and %d, %v", step, seen, ceiling, err)
		}
	}
}

func TestLogStaysClosedWhileRetiredOrMigrating(t *testing.T) {
	ctx := t.Context()
	l := openOrigin(t, openBroker(t, testConfig(t, "us-east")))
	wantClosed := func(want string) {
		t.Helper()
		if why := must.Get(l.Closed(ctx))(t); why != want {
			t.Errorf("the reason is %q, want %q", why, want)
		}
	}
	must.NoError(t, l.SetTaken(ctx, "copying", "it is being migrated"))
	must.NoError(t, l.SetRetired(ctx, "it is retired"))
	wantClosed("it is retired")
	must.NoError(t, l.SetRetired(ctx, ""))
	wantClosed("it is being migrated")
	must.NoError(t, l.SetTaken(ctx, "done", ""))
	wantClosed("")
}

func TestAcceptedGapsPersist(t *testing.T) {
	cfg := testConfig(t, "eu-west")
	b := openBroker(t, cfg)
	l := openReplica(t, b, 1)
	if gaps, err := l.Gaps(deadline(t)); err != nil || len(gaps) > 0 {
		t.Fatalf("got %v, %v", gaps, err)
	}
	appendAll(t, l, logstore.AppenderConfig{}, makeEntries(1, 50))
	want := geo.Ranges{{First: 5, Last: 9}, {First: 40, Last: 40}}
	if err := l.SetGaps(deadline(t), want); err != nil {
		t.Fatal(err)
	}
	b.Close()
	b = openBroker(t, cfg)
	l = openReplica(t, b, 1)
	if gaps, err := l.Gaps(deadline(t)); err != nil || fmt.Sprint(gaps) != fmt.Sprint(want) {
		t.Fatalf("got %v, %v", gaps, err)
	}
	if err := l.Trim(deadline(t), 8); err != nil {
		t.Fatal(err)
	}
	if err := l.SetGaps(deadline(t), want.Add(geo.Range{First: 45, Last: 46})); err != nil {
		t.Fatal(err)
	}
	if gaps, err := l.Gaps(deadline(t)); err != nil || fmt.Sprint(gaps) != "[8…9 40 45…46]" {
		t.Fatalf("got %v, %v", gaps, err)
	}
	if err := l.SetGaps(deadline(t), nil); err != nil {
		t.Fatal(err)
	}
	if gaps, err := l.Gaps(deadline(t)); err != nil || len(gaps) > 0 {
		t.Fatalf("got %v, %v", gaps, err)
	}
	err := l.change(deadline(t), func(info *server.StreamInfo) (server.StreamConfig, error) {
		return logdef.WithMetadata(info.Config, logdef.GapsKey, "x"), nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := l.Gaps(deadline(t)); !errors.Is(err, logdef.ErrMetadata) {
		t.Fatalf("got %v", err)
	}
}
