package broker

import (
	"errors"
	"fmt"
	"testing"

	"geomq/broker/log/logdef"
	"geomq/broker/log/logreader"
	"geomq/broker/log/logstore"
	"geomq/broker/server/wire"
	"geomq/geo"
	"geomq/geo/entry"
)

// produce publishes entries verbatim, as a producer would.
func produce(t testing.TB, l *CommitLog, entries []entry.Entry) {
	t.Helper()
	conn, err := wire.Dial(deadline(t), wire.Config{URL: l.broker.engine.LocalURL()})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	before := extentOf(t, l).Last
	for _, e := range entries {
		if err := conn.PublishParts(wire.Pub{Subject: e.Subject, Header: e.Header, Body: e.Body}); err != nil {
			t.Fatal(err)
		}
	}
	await(t, func() bool { return extentOf(t, l).Last == before+geo.Offset(len(entries)) })
}

// unkeyed is makeEntries without headers, so that no entry is dropped as a duplicate.
func unkeyed(first, last geo.Offset) []entry.Entry {
	entries := makeEntries(first, last)
	for i := range entries {
		entries[i].Header = nil
	}
	return entries
}

// forged returns the bytes that an Appender would store for e, as a producer could send them.
func forged(e entry.Entry) entry.Entry {
	subject, header, body := e.Stored(nil)
	return entry.Entry{Offset: e.Offset, Subject: subject, Header: header, Body: body}
}

// bare clears the entries' timestamps, which the origin assigns, for comparison.
func bare(entries []entry.Entry) []entry.Entry {
	for i := range entries {
		entries[i].Time = 0
	}
	return entries
}

// An origin restores its lost tail from a replica and continues, and a producer imitates the escaped format. Every
// offset must return its original entry, including for a reader that was open throughout.
func TestRestoredEntriesReadUnchanged(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, "us-east")
	b := openBroker(t, cfg)
	l := openOrigin(t, b)
	topics := []geo.Topic{"orders.>"}
	raw := makeEntries(1, 20)
	for i := range raw {
		raw[i].Header = fmt.Appendf(nil, "NATS/1.0\r\nNats-Msg-Id: raw-%d\r\n\r\n", i)
	}
	raw[19] = forged(raw[19])
	produce(t, l, raw)
	open, err := l.Read(deadline(t), 1, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	defer open.Close()

	end, err := l.Fence(deadline(t))
	if err != nil || end != 20 {
		t.Fatalf("got %d, %v", end, err)
	}
	if err := l.BeginRestore(deadline(t), 2000); err != nil {
		t.Fatal(err)
	}
	restored := makeEntries(21, 1500) // the holder died before it had sent everything
	appendAll(t, l, logstore.AppenderConfig{Last: 20}, restored)
	if err := l.Unfence(deadline(t), topics); err != nil {
		t.Fatal(err)
	}
	later := unkeyed(1501, 1520)
	for i := range later {
		if i%2 == 0 {
			later[i] = forged(later[i])
		}
	}
	produce(t, l, later)

	want := append(append(raw, restored...), later...)
	check := func(name string, l *CommitLog) {
		t.Helper()
		got := readTo(t, l, 1, 1520)
		sameEntries(t, got[20:1500], restored)
		sameEntries(t, bare(got), bare(clones(want)))
		sameEntries(t, bare(readTo(t, l, 1501, 1520)), bare(clones(later)))
	}
	check("now", l)
	sameEntries(t, bare(readRest(t, open, 1520)), bare(clones(want)))
	b.Close()
	check("after a restart", openOrigin(t, openBroker(t, cfg)))
}

func clones(entries []entry.Entry) []entry.Entry {
	var all []entry.Entry
	for i := range entries {
		all = append(all, entries[i].Clone())
	}
	return all
}

func readRest(t *testing.T, r *logreader.Reader, to geo.Offset) []entry.Entry {
	t.Helper()
	var got []entry.Entry
	for len(got) == 0 || got[len(got)-1].Offset < to {
		entries, err := r.Next(deadline(t))
		if err != nil {
			t.Fatalf("after %d entries: %v", len(got), err)
		}
		got = append(got, clones(entries)...)
	}
	return got
}

// The origin is killed partway and restores the rest. Announced offsets that were not written are dropped.
func TestRestoreResumesAfterCrash(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, "us-east")
	b := openBroker(t, cfg)
	l := openOrigin(t, b)
	if _, err := l.Fence(deadline(t)); err != nil {
		t.Fatal(err)
	}
	if err := l.BeginRestore(deadline(t), 500); err != nil {
		t.Fatal(err)
	}
	appendAll(t, l, logstore.AppenderConfig{}, makeEntries(1, 100))
	b.Close()
	b = openBroker(t, cfg)
	l = openOrigin(t, b)
	if err := l.BeginRestore(deadline(t), 200); err != nil {
		t.Fatal(err)
	}
	appendAll(t, l, logstore.AppenderConfig{Last: 100}, makeEntries(101, 150))
	skip(t, l, 150, 10_150)
	for range 2 {
		if err := l.EndRestore(deadline(t)); err != nil {
			t.Fatal(err)
		}
	}
	if err := l.Unfence(deadline(t), []geo.Topic{"orders.>"}); err != nil {
		t.Fatal(err)
	}
	imitation := []entry.Entry{forged(makeEntries(10_151, 10_151)[0])}
	produce(t, l, imitation)
	got := readTo(t, l, 1, 10_151)
	sameEntries(t, got[:150], makeEntries(1, 150))
	sameEntries(t, bare(got[150:]), bare(imitation))
	sameExtent(t, l, 1, 10_151, 151)
}

// Only announced offsets may be written.
func TestAppenderRequiresFencedOrigin(t *testing.T) {
	l := openOrigin(t, openBroker(t, testConfig(t, "us-east")))
	if _, err := l.Appender(deadline(t), logstore.AppenderConfig{}); !errors.Is(err, logdef.ErrRole) {
		t.Fatalf("got %v", err)
	}
	if err := l.BeginRestore(deadline(t), 10); !errors.Is(err, logdef.ErrRole) {
		t.Fatalf("got %v", err)
	}
	if _, err := l.Fence(deadline(t)); err != nil {
		t.Fatal(err)
	}
	if err := l.BeginRestore(deadline(t), 10); err != nil {
		t.Fatal(err)
	}
	a, err := l.Appender(deadline(t), logstore.AppenderConfig{})
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	if err := a.Append(deadline(t), makeEntries(1, 11)); !errors.Is(err, logdef.ErrRole) {
		t.Fatalf("got %v", err)
	}
	if err := errors.Join(a.Append(deadline(t), makeEntries(1, 10)), a.Settle(deadline(t))); err != nil {
		t.Fatal(err)
	}
	sameEntries(t, readTo(t, l, 1, 10), makeEntries(1, 10))
}

// A broker that recovers a control log revokes its writers' allowance, while another broker has already opened an
// Appender. That record lies outside the escaped ranges, and must still be read as it was written.
func TestControlRecordOutsideEscapedRangesReadsUnchanged(t *testing.T) {
	b := openBroker(t, testConfig(t, "us-east"))
	l, err := b.OpenOrigin(deadline(t), logdef.LogConfig{ID: geo.ControlLog("us-east"), Topics: []geo.Topic{"unused"}, Fenced: true})
	if err != nil {
		t.Fatal(err)
	}
	if err := l.BeginRestore(deadline(t), 100); err != nil {
		t.Fatal(err)
	}
	a, err := l.Appender(deadline(t), logstore.AppenderConfig{})
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	if err := l.EndRestore(deadline(t)); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(a.Append(deadline(t), makeEntries(1, 1)), a.Settle(deadline(t))); err != nil {
		t.Fatal(err)
	}
	sameEntries(t, readTo(t, l, 1, 1), makeEntries(1, 1))
}
