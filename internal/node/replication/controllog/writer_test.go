package controllog

import (
	"context"
	"iter"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/entry"
)

// memoryLog is a Log that starts empty and has one writer. A broker cannot run for weeks of fake time.
type memoryLog struct {
	mu           sync.Mutex
	entries      []entry.Entry
	largestWrite int // in bytes
}

func (l *memoryLog) Extent(context.Context) (geo.Extent, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return geo.Extent{Last: geo.Offset(len(l.entries))}, nil
}

func (l *memoryLog) Entries(context.Context, geo.Range) iter.Seq2[*entry.Entry, error] {
	return func(func(*entry.Entry, error) bool) {}
}

func (l *memoryLog) Write(_ context.Context, entries []entry.Entry) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries = append(l.entries, entries...)
	size := 0
	for i := range entries {
		size += entries[i].Size()
	}
	l.largestWrite = max(l.largestWrite, size)
	return nil
}

func (l *memoryLog) DeleteEntries(context.Context, []geo.Offset) error { return nil }

func TestOnlyCurrentRecordsAreRewritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &memoryLog{}
		w := NewWriter(slog.New(slog.DiscardHandler))
		w.Transient = func(r control.Record) bool { return r.Key == "transient" }
		go w.Run(t.Context(), log, func(context.Context) bool { return true })
		for _, key := range []string{"expired", "transient", "current"} {
			<-w.Put(control.Record{Kind: control.GroupDefined, Key: key, Region: "us-east", At: time.Now()})
		}
		w.Forget(func(r control.Record) bool { return r.First.Offset == 1 })
		time.Sleep(Retention + 3*refreshInterval)

		log.mu.Lock()
		defer log.mu.Unlock()
		rewritten := log.entries[3:]
		if len(rewritten) != 2 {
			t.Errorf("%d records were rewritten, want one twice", len(rewritten))
		}
		for _, e := range rewritten {
			if r, err := control.Decode(e.Body); err != nil || r.Key != "current" || r.First.Offset != 3 {
				t.Errorf("got %+v and %v, want the record that was first at offset 3", r, err)
			}
		}
	})
}

func TestWriteFitsIntoOneBatchOfAnAppender(t *testing.T) {
	const records, appenderBatch = 50, 1 << 20
	synctest.Test(t, func(t *testing.T) {
		log := &memoryLog{}
		w := NewWriter(slog.New(slog.DiscardHandler))
		payload := control.Payload(strconv.Quote(strings.Repeat("x", 60<<10)))
		var written <-chan struct{}
		for i := range records {
			written = w.Put(control.Record{Kind: control.GroupDefined, Key: strconv.Itoa(i), Region: "us-east", At: time.Now(), Payload: payload})
		}
		go w.Run(t.Context(), log, func(context.Context) bool { return true })
		<-written

		if len(log.entries) != records || log.largestWrite >= appenderBatch {
			t.Errorf("%d of %d records were written, up to %d bytes at a time", len(log.entries), records, log.largestWrite)
		}
	})
}
