package broker

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"geomq/broker/log/logreader"
	"geomq/broker/log/logstore"
	"geomq/broker/server/jsapi"
	"geomq/broker/store/storetest"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/sys"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/parallel"
)

// replayed opens a Reader, and closes it when the test ends.
func replayed(t testing.TB, l *CommitLog, from geo.Offset) *logreader.Reader {
	t.Helper()
	r, err := l.Read(deadline(t), from, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.Close() })
	return r
}

// upTo returns copies of the entries up to an offset.
func upTo(t testing.TB, r *logreader.Reader, to geo.Offset) []entry.Entry {
	t.Helper()
	var got []entry.Entry
	for len(got) == 0 || got[len(got)-1].Offset < to {
		entries, err := r.Next(deadline(t))
		if err != nil {
			t.Fatalf("after %d entries: %v", len(got), err)
		}
		for i := range entries {
			got = append(got, entries[i].Clone())
		}
	}
	return got
}

// except returns entries without those at the given offsets.
func except(entries []entry.Entry, offsets ...geo.Offset) []entry.Entry {
	return slices.DeleteFunc(slices.Clone(entries), func(e entry.Entry) bool { return slices.Contains(offsets, e.Offset) })
}

// It covers large and unusual entries, a hole, deleted entries and concurrent writes.
func TestReaderReturnsEveryKindOfEntry(t *testing.T) {
	t.Parallel()
	l := openReplica(t, openBroker(t, testConfig(t, "eu-west")), 1)
	all := strangeEntries(500_000)
	n := geo.Offset(len(all))
	all = append(all, makeEntries(n+1, n+6000)...)
	appendAll(t, l, logstore.AppenderConfig{}, all)
	skipTo(t, l, n+6000, n+7000)
	if err := l.DeleteEntries(deadline(t), []geo.Offset{2, n + 100, n + 6000}); err != nil {
		t.Fatal(err)
	}
	want := except(all, 2, n+100, n+6000)
	r := replayed(t, l, 1)
	got := upTo(t, r, 10)
	live := makeEntries(n+7001, n+7010)
	appendAll(t, l, logstore.AppenderConfig{Last: n + 7000}, live)
	got = append(got, upTo(t, r, n+7010)...)
	sameEntries(t, got, append(want, live...))
	appendAll(t, l, logstore.AppenderConfig{Last: n + 7010}, makeEntries(n+7011, n+7011))
	sameEntries(t, upTo(t, r, n+7011), makeEntries(n+7011, n+7011))
}

func skipTo(t testing.TB, l *CommitLog, last, through geo.Offset) {
	t.Helper()
	a, err := l.Appender(deadline(t), logstore.AppenderConfig{Last: last})
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	if err := a.Skip(deadline(t), through); err != nil {
		t.Fatal(err)
	}
}

// Entries are returned as their producers sent them.
func TestReaderOfOrigin(t *testing.T) {
	l := openOrigin(t, openBroker(t, testConfig(t, "us-east")))
	produce(t, l, unkeyed(1, 5000))
	got := upTo(t, replayed(t, l, 1), 5000)
	sameEntries(t, got, readTo(t, l, 1, 5000))
	if got[0].Time == 0 || !bytes.Equal(got[4999].Body, unkeyed(5000, 5000)[0].Body) {
		t.Errorf("the last entry is %s", printable(got[4999]))
	}
}

// Retention and deletions rewrite and remove blocks during the replay, which must return all remaining entries in
// order.
func TestReaderDuringCompaction(t *testing.T) {
	t.Parallel()
	l := openReplica(t, openBroker(t, testConfig(t, "eu-west")), 1)
	const last = 12_000
	all := makeEntries(1, last)
	for i := range all {
		all[i].Body = bytes.Repeat(all[i].Body, 200)
	}
	appendAll(t, l, logstore.AppenderConfig{}, all)
	r := replayed(t, l, 1)
	got := upTo(t, r, 1)
	var deleted []geo.Offset
	for o := geo.Offset(9001); o <= last-1; o += 2 { // enough to cause a rewrite of the segment
		deleted = append(deleted, o)
	}
	if err := errors.Join(l.Trim(deadline(t), 8000), l.DeleteEntries(deadline(t), deleted)); err != nil {
		t.Fatal(err)
	}
	read := len(got)
	got = append(got, upTo(t, r, last)...)
	if next := got[read].Offset; next != 8000 {
		t.Errorf("after the trimmed entries it continues at %d", next)
	}
	sameEntries(t, got[read:], except(all[7999:], deleted...))
}

// It must not continue with a new log of the same name.
func TestReaderFailsWhenLogIsGone(t *testing.T) {
	t.Parallel()
	ends := map[string]func(*Broker) error{
		"removed":        func(b *Broker) error { return b.Remove(t.Context(), orders) },
		"server stopped": func(b *Broker) error { return b.Close() },
		"server started again": func(b *Broker) error {
			return b.Restart(t.Context())
		},
	}
	for name, end := range ends {
		t.Run(name, func(t *testing.T) {
			b := openBroker(t, testConfig(t, "eu-west"))
			l := openReplica(t, b, 1)
			appendAll(t, l, logstore.AppenderConfig{}, makeEntries(1, 6000))
			r := replayed(t, l, 1)
			upTo(t, r, 1)
			if err := end(b); err != nil {
				t.Fatal(err)
			}
			if entries, err := r.Next(deadline(t)); !errors.Is(err, logreader.ErrReader) {
				t.Errorf("%d entries, %v", len(entries), err)
			}
		})
	}
}

// A Reader omits an entry whose checksum fails, so that verifying the block finds it missing.
func TestReaderSkipsCorruptEntry(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, "eu-west")
	b := openBroker(t, cfg)
	l := openReplica(t, b, 1)
	all := makeEntries(1, 6000)
	for i := range all {
		all[i].Body = bytes.Repeat(all[i].Body, 400)
	}
	appendAll(t, l, logstore.AppenderConfig{}, all)
	b.Close()
	lost := geo.OffsetsOf(geo.Ranges{storetest.Corrupt(t, cfg.Data, orders, 500)})
	l = must.Get(openBroker(t, cfg).Lookup(deadline(t), orders))(t)
	sameEntries(t, upTo(t, replayed(t, l, 1), 6000), except(all, lost...))
}

func TestReaderClose(t *testing.T) {
	l := openReplica(t, openBroker(t, testConfig(t, "eu-west")), 1)
	appendAll(t, l, logstore.AppenderConfig{}, makeEntries(1, 6000))
	for _, read := range []geo.Offset{1, 6000} {
		r := replayed(t, l, 1)
		upTo(t, r, read)
		r.Close()
		if _, err := r.Next(deadline(t)); !errors.Is(err, jsapi.ErrClosed) {
			t.Errorf("after %d: %v", read, err)
		}
	}
}

func TestReaderFollowsLogWithoutConsumer(t *testing.T) {
	if parallel.Isolate(t) { // the busy state is process-wide
		return
	}
	b := openBroker(t, testConfig(t, "us-east"))
	l := openOrigin(t, b)
	r := replayed(t, l, 1)
	var got []entry.Entry
	for last := geo.Offset(0); last < 1000; last += 500 { // first with idle producers, then with busy ones
		short, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		if entries, err := r.Next(short); len(entries) > 0 || !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("%d entries, %v", len(entries), err)
		}
		var producer sync.WaitGroup
		producer.Go(func() { produce(t, l, unkeyed(last+1, last+500)) })
		got = append(got, upTo(t, r, last+500)...)
		producer.Wait()
		sys.NoteProducerWrite(time.Minute)
	}
	if info, err := b.api.StreamInfo(deadline(t), orders.Stream()); err != nil || info.State.Consumers > 0 {
		t.Errorf("the stream has consumers: %+v, %v", info, err)
	}
	sameEntries(t, got, readTo(t, l, 1, 1000))
}
