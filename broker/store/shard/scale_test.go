package shard

import (
	"context"
	"flag"
	"fmt"
	"runtime"
	"slices"
	"testing"
	"time"

	"geomq/broker/store/commitlog"
	"geomq/broker/store/vfs"
	"geomq/broker/store/vfs/vfstest"
	"geomq/geo"
	"geomq/geo/entry"
)

var startEntries = flag.Int("start-entries", 100e6, "the number of entries for BenchmarkStartAfterKill")

func defaultOptions(fsys vfs.FS) Options {
	return Options{Dir: "shard", Logs: commitlog.Options{FS: fsys, Cache: commitlog.NewCache(32 << 20)}}
}

func heapBytes() int64 {
	runtime.GC()
	runtime.GC() // pools survive one collection
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

func TestIdlePartsTakeLittleMemory(t *testing.T) {
	const parts, perPart = 1000, 8 << 10 // it includes the files, because the disk is in memory
	s := openSolo(t, defaultOptions(vfstest.New(1)))
	before := heapBytes()
	check(t, commit(s, func(w *Writer) {
		for i := range parts {
			id := geo.CommitLog{Log: geo.LogName(fmt.Sprint("LOG", i)), Origin: "east"}
			check(t, w.Create(id, Config{Raw: true, DedupeWindow: time.Minute}, epoch))
			w.Tail(id).Append(message(1, "a", "m1"))
		}
	}))
	s.Tick(epoch)
	check(t, settle(s))
	check(t, s.Checkpoint())
	if used := (heapBytes() - before) / parts; used > perPart {
		t.Errorf("an idle part takes %d bytes", used)
	}
	runtime.KeepAlive(s)
}

// BenchmarkStartAfterKill times the start of a shard with small entries, and with the longest WAL that a shard can have. The newest
// million entries have message IDs.
func BenchmarkStartAfterKill(b *testing.B) {
	const perBatch, withIDs = 10_000, 1e6
	o := defaultOptions(vfs.OS(b.TempDir()))
	s := openSolo(b, o)
	create(b, s, orders, Config{DedupeWindow: time.Hour})
	fill := func(w *Writer) {
		tail := w.Tail(orders)
		e := entry.Entry{Time: epoch.UnixNano(), Kept: epoch.UnixNano()}
		for range perBatch {
			e.Offset = tail.Next()
			e.Subject = fmt.Append(e.Subject[:0], "orders.", e.Offset%100)
			e.Body = fmt.Append(e.Body[:0], "order ", e.Offset*2654435761)
			if int(e.Offset) > *startEntries-withIDs {
				e.Header = message(e.Offset, "", string(e.Body)).Header
			}
			tail.Append(&e)
		}
	}
	ctx, cancel := context.WithCancel(b.Context())
	ended := make(chan error)
	go func() { ended <- s.Run(ctx) }()
	slots := make(chan struct{}, 8)
	for range *startEntries / perBatch {
		slots <- struct{}{}
		w := s.Writer()
		w.Lock()
		fill(w)
		w.After(func(error) { <-slots })
		w.Unlock()
	}
	for range cap(slots) {
		slots <- struct{}{}
	}
	cancel()
	check(b, <-ended)
	s.Lead(soloTerm)
	for w := s.Writer(); !s.Behind(); check(b, s.Process()) { // the worker does not run
		w.Lock()
		fill(w)
		w.Unlock()
	}
	last := s.byID[orders].log.Last()
	check(b, s.Close())

	var times []time.Duration
	for b.Loop() {
		began := time.Now()
		s, err := OpenSolo(o)
		check(b, err)
		times = append(times, time.Since(began))
		if next := inspect(s, orders, (*Tail).Next); next != last+1 {
			b.Fatalf("the next offset is %d, want %d", next, last+1)
		}
		check(b, s.Close())
	}
	slices.Sort(times)
	b.ReportMetric(times[len(times)/2].Seconds(), "median-s")
	b.ReportMetric(float64(last), "entries")
}
