package checkpoint

import (
	"testing"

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
