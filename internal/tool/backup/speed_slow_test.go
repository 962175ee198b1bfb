//go:build slow

package backup_test

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/tool/backup"
)

// BenchmarkBackupOfAMillion times a full backup of a million events, an incremental backup of
// 10,000 more, a check and a restore.
func BenchmarkBackupOfAMillion(b *testing.B) {
	const n, later = 1_000_000, 10_000
	live := start(b, singleRegion(b))
	publish := func(n int) {
		for i, e := range testkit.Events(b, n) {
			must.Get(live.js.PublishAsync(fmt.Sprint("orders.created.", i%500), e.Body))(b)
			if i%2000 == 0 {
				<-live.js.PublishAsyncComplete()
			}
		}
		<-live.js.PublishAsyncComplete()
	}
	timed := func(what string, work func() *backup.Index) *backup.Index {
		began, busy := time.Now(), cpuTime(b)
		x := work()
		took := time.Since(began)
		busy = cpuTime(b) - busy
		b.ReportMetric(took.Seconds(), what+"-s")
		messages, bytes := x.Totals()
		b.Logf("%s: %s, %s of processor time, the node's included; %d messages, %d MB, of which %d MB were read; objects of %d MB", what, took.Round(10*time.Millisecond), busy.Round(10*time.Millisecond), messages, bytes/1e6, x.Written/1e6, x.Size()/1e6)
		return x
	}
	at := b.TempDir()
	publish(n)
	timed("full", func() *backup.Index { return live.backUp(b, at, 0) })
	publish(later)
	x := timed("incremental", func() *backup.Index { return live.backUp(b, at, 0) })
	timed("check", func() *backup.Index {
		if r := check(b, at, x); len(r.Damage) > 0 || r.Messages < n+later {
			b.Errorf("%+v", r)
		}
		return x
	})
	timed("restore", func() *backup.Index {
		copyOf(b, b.TempDir(), at, x)
		return x
	})
}

// cpuTime returns the CPU time used by this process.
func cpuTime(t testing.TB) time.Duration {
	var used syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &used); err != nil {
		t.Fatal(err)
	}
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}
