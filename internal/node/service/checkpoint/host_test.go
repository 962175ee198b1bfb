package checkpoint

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"geomq/internal/testkit/must"
)

func TestStartOnChangedHost(t *testing.T) {
	before := host{boot: "monday", mount: "1", volume: "a"}
	tests := map[string]struct {
		after       host
		otherDevice bool
		// The reasons why logs are unclean after a kill and after a clean shutdown.
		killed, stopped string
	}{
		"same mount":                      {after: before},
		"volume extended while mounted":   {after: host{"monday", "1", "a b"}},
		"mounted again":                   {after: host{"monday", "2", "a"}, killed: "mounted again"},
		"unknown mount":                   {after: host{"monday", "", "a"}, killed: "mounted again"},
		"reattached":                      {after: host{"monday", "2", "a"}, otherDevice: true, killed: "mounted again"},
		"attached to another machine":     {after: host{"tuesday", "1", "a"}, otherDevice: true, killed: "power cut"},
		"snapshot at the same device":     {after: host{"monday", "2", "b"}, killed: "copy", stopped: "copy"},
		"snapshot on another machine":     {after: host{"tuesday", "1", "b"}, killed: "copy", stopped: "copy"},
		"unknown volume on a new device":  {after: host{"monday", "2", ""}, otherDevice: true, killed: "copy", stopped: "copy"},
		"unknown volume after the reboot": {after: host{"tuesday", "2", ""}, otherDevice: true, killed: "power cut"},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			for clean, reason := range map[bool]string{false: test.killed, true: test.stopped} {
				dir := t.TempDir()
				m, err := openOn(dir, func(string) host { return before })
				must.NoError(t, err)
				must.NoError(t, m.Settle(orders))
				if test.otherDevice {
					must.NoError(t, m.change(func(r *record) { r.Identity.Device++ }))
				}
				if clean {
					must.NoError(t, m.MarkClean())
				}
				m, err = openOn(dir, func(string) host { return test.after })
				must.NoError(t, err)
				wantSafe(t, m, orders, reason == "", reason)
			}
		})
	}
}

func TestFailedSyncSurvivesCleanShutdown(t *testing.T) {
	dir := t.TempDir()
	m := start(t, dir, "monday")
	must.NoError(t, m.Settle(orders))
	must.NoError(t, m.MarkRejoined())
	must.NoError(t, m.MarkSyncFailed())
	must.NoError(t, m.MarkClean())

	m = start(t, dir, "monday")
	wantSafe(t, m, orders, false, "failed to sync")
	if !m.NeedsRejoin() {
		t.Error("the broker would vote although it may have lost entries")
	}
	must.NoError(t, m.Settle(orders))
	wantSafe(t, start(t, dir, "monday"), orders, true, "")
}

func TestLogIsUnverifiedAfterANewMountUntilItIsSettled(t *testing.T) {
	dir := t.TempDir()
	restart := func(mount string) *Marker {
		m, err := openOn(dir, func(string) host { return host{"monday", mount, "a"} })
		must.NoError(t, err)
		must.NoError(t, m.MarkClean())
		return m
	}
	must.NoError(t, restart("1").Settle(orders))
	if since := restart("1").Unverified(orders); !since.IsZero() {
		t.Errorf("the volume stayed mounted, but the log is unverified since %s", since)
	}
	since := restart("2").Unverified(orders)
	if since.IsZero() {
		t.Fatal("the log is verified after a new mount")
	}
	for _, mount := range []string{"2", "3"} {
		if again := restart(mount).Unverified(orders); !again.Equal(since) {
			t.Errorf("after an interrupted recovery, on mount %s: unverified since %s, want %s", mount, again, since)
		}
	}
	must.NoError(t, restart("3").Settle(orders))
	if since := restart("3").Unverified(orders); !since.IsZero() {
		t.Errorf("the log was opened, but is unverified since %s", since)
	}
}

func TestEveryLogOfACopyIsUnverified(t *testing.T) {
	dir := t.TempDir()
	open := func() *Marker {
		return must.Get(openOn(dir, func(string) host { return host{"monday", "1", "a"} }))(t)
	}
	const opening = "BILLS@us-east"
	m := open()
	must.NoError(t, m.Settle(orders))
	must.NoError(t, m.MarkUnclean(opening, HandedOver.Reason()))
	must.NoError(t, os.Remove(filepath.Join(dir, "identity")))
	m = open()
	for _, stream := range []string{orders, opening} {
		wantSafe(t, m, stream, false, "copy")
		if m.Unverified(stream).IsZero() {
			t.Errorf("%s is verified", stream)
		}
	}
}

func TestUptimeDoesNotCountAsUnknownTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		m := start(t, dir, "monday")
		must.NoError(t, m.Settle(orders))
		ctx, cancel := context.WithTimeout(t.Context(), 10*refreshInterval)
		defer cancel()
		m.Refresh(ctx)
		if unknown := time.Since(start(t, dir, "tuesday").Unverified(orders)); unknown > refreshInterval {
			t.Errorf("after a power failure, the last %s are unknown", unknown)
		}
	})
}

func TestDirectoryMayLackLogsUntilItHasCaughtUp(t *testing.T) {
	dir := t.TempDir()
	for _, start := range []struct {
		mount              string
		mayLack, catchesUp bool
	}{{"1", true, false}, {"1", true, true}, {"1", false, false}, {"2", true, false}, {"2", true, true}, {"2", false, false}} {
		m, err := openOn(dir, func(string) host { return host{"monday", start.mount, "a"} })
		must.NoError(t, err)
		if got := !m.Remounted().IsZero(); got != start.mayLack {
			t.Fatalf("%+v: it may lack logs: %v", start, got)
		}
		if start.catchesUp {
			must.NoError(t, m.MarkCaughtUp())
		}
		must.NoError(t, m.MarkClean())
	}
}
