//go:build slow

package backup_test

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"geomq/backup"
	"geomq/backup/restoring"
	"geomq/geotest"
)

// TestSlowMillion backs up a million events, once more when there are 10,000 new ones, proves that, and restores it.
func TestSlowMillion(t *testing.T) {
	const n, later = 1_000_000, 10_000
	live := start(t, alone(t))
	publish := func(n int) {
		for i, e := range geotest.Events(t, n) {
			must(live.js.PublishAsync(fmt.Sprint("orders.created.", i%500), e.Body))(t)
			if i%2000 == 0 {
				<-live.js.PublishAsyncComplete()
			}
		}
		<-live.js.PublishAsyncComplete()
	}
	timed := func(what string, work func() *backup.Index) *backup.Index {
		began, busy := time.Now(), processor(t)
		x := work()
		took := time.Since(began)
		busy = processor(t) - busy
		messages, bytes := x.Totals()
		t.Logf("%s: %s, %s of processor time, the node's included; %d messages, %d MB, of which %d MB were read; objects of %d MB", what, took.Round(10*time.Millisecond), busy.Round(10*time.Millisecond), messages, bytes/1e6, x.Written/1e6, x.Size()/1e6)
		return x
	}
	at := t.TempDir()
	publish(n)
	timed("first backup", func() *backup.Index { return live.backUp(t, at, 0) })
	publish(later)
	x := timed("next backup", func() *backup.Index { return live.backUp(t, at, 0) })
	timed("check", func() *backup.Index {
		if r := check(t, at, x); len(r.Damage) > 0 || r.Messages < n+later {
			t.Errorf("%+v", r)
		}
		return x
	})
	timed("restore", func() *backup.Index {
		must(restoring.Beside(t.Context(), t.TempDir(), restoring.Config{Store: folder(t, at), Index: x}))(t)
		return x
	})
}

// processor is what this process has had of the processors.
func processor(t *testing.T) time.Duration {
	var used syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &used); err != nil {
		t.Fatal(err)
	}
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}
