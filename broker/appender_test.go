package broker

import (
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/testkit"

	"geomq/broker/log/logstore"
	"geomq/internal/testkit/must"
)

func TestAppendRejectsNonConsecutiveOffsets(t *testing.T) {
	l := openReplica(t, openBroker(t, testConfig(t, "eu-west")), 1)
	a, err := l.Appender(deadline(t), logstore.AppenderConfig{Last: 0})
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	swapped := makeEntries(1, 4)
	swapped[1], swapped[2] = swapped[2], swapped[1]
	for name, entries := range map[string][]entry.Entry{
		"skipped":  makeEntries(2, 3),
		"swapped":  swapped,
		"repeated": append(makeEntries(1, 2), makeEntries(2, 3)...),
	} {
		if err := a.Append(deadline(t), entries); !errors.Is(err, logstore.ErrSequence) {
			t.Errorf("%s: got %v", name, err)
		}
	}
	if err := a.Append(deadline(t), makeEntries(1, 5)); err != nil {
		t.Fatal("after refusals nothing else should have changed:", err)
	}
	if err := a.Settle(deadline(t)); err != nil {
		t.Fatal(err)
	}
	if e := extentOf(t, l); e.Last != 5 {
		t.Fatalf("the log ends at %d", e.Last)
	}
}

func TestSecondWriterIsFenced(t *testing.T) {
	l := openReplica(t, openBroker(t, testConfig(t, "eu-west")), 1)
	appendAll(t, l, logstore.AppenderConfig{}, makeEntries(1, 100))
	late, err := l.Appender(deadline(t), logstore.AppenderConfig{Last: 40})
	if err != nil {
		t.Fatal(err)
	}
	defer late.Close()
	err = errors.Join(late.Append(deadline(t), makeEntries(41, 1500)), late.Settle(deadline(t)))
	var fenced *jsapi.FencedError
	if !errors.As(err, &fenced) || fenced.Last != 100 || fenced.Offset != 41 {
		t.Fatalf("got %v", err)
	}
	<-late.Done()
	if err := late.Append(deadline(t), makeEntries(1501, 1501)); !errors.Is(err, jsapi.ErrFenced) && !errors.Is(err, logstore.ErrSequence) {
		t.Fatalf("a fenced appender continued: %v", err)
	}
	last := extentOf(t, l).Last
	if last != 100 {
		t.Fatalf("the log ends at %d", last)
	}
	sameEntries(t, readTo(t, l, 1, last), makeEntries(1, last))
}

// The test closes the Appender at random times and resumes from the replica's end, as a link does.
func TestLostConnectionsCauseNoGapsOrDuplicates(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(testkit.Seed(t), 1))
	l := openReplica(t, openBroker(t, testConfig(t, "eu-west")), 1)
	last := geo.Offset(10_000)
	all := makeEntries(1, last)
	rounds, reported := 0, geo.Offset(0)
	for end := extentOf(t, l).Last; end < last; end = extentOf(t, l).Last {
		if reported > end {
			t.Fatalf("offset %d was reported as applied, but the log ends at %d", reported, end)
		}
		reported = max(reported, appendUntilCut(t, l, all[end:], int(last)/60, random))
		rounds++
	}
	if rounds < 5 {
		t.Fatalf("only %d rounds: the cuts came too late to test anything", rounds)
	}
	t.Logf("%d rounds", rounds)
	sameEntries(t, readTo(t, l, 1, last), all)
}

// appendUntilCut appends chunks of random size, and closes the Appender at a random time during the first eight. It
// returns the newest offset reported as applied.
func appendUntilCut(t *testing.T, l *CommitLog, entries []entry.Entry, limit int, random *rand.Rand) geo.Offset {
	t.Helper()
	var reported atomic.Uint64
	a, err := l.Appender(deadline(t), logstore.AppenderConfig{
		Last: entries[0].Offset - 1, OnApplied: func(o geo.Offset) { reported.Store(uint64(o)) },
	})
	if err != nil {
		t.Fatal(err)
	}
	cut := func() { a.Close() }
	begun := random.IntN(8)
	for chunk := 0; chunk < 10 && len(entries) > 0 && a.Err() == nil; chunk++ { // the Appender may notice the cut late
		switch chunk {
		case begun:
			defer time.AfterFunc(time.Duration(random.IntN(1000))*time.Microsecond, cut).Stop()
		case 8: // a busy machine's timer may be late
			cut()
		}
		n := min(len(entries), 1+random.IntN(limit))
		// The error is due to the cut or to the previous Appender's entries in flight. The caller checks Extent.
		_ = a.Append(deadline(t), entries[:n])
		entries = entries[n:]
	}
	_ = a.Settle(deadline(t))
	a.Close()
	return geo.Offset(reported.Load())
}

func TestAppenderReportsAppliedOffsets(t *testing.T) {
	l := openReplica(t, openBroker(t, testConfig(t, "eu-west")), 1)
	applied := make(chan geo.Offset, 10)
	a, err := l.Appender(deadline(t), logstore.AppenderConfig{OnApplied: func(o geo.Offset) { applied <- o }})
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	for o := geo.Offset(1); o < 20; o += 2 {
		if err := a.Append(deadline(t), makeEntries(o, o+1)); err != nil {
			t.Fatal(err)
		}
		for got := geo.Offset(0); got < o+1; {
			select {
			case got = <-applied:
			case <-time.After(must.Bound(5 * time.Second)):
				t.Fatalf("applied to %d, want %d", got, o+1)
			}
		}
	}
	if got := a.Applied(); got != 20 {
		t.Fatalf("applied to %d", got)
	}
}

func TestAppenderRejectsWrongLastOffset(t *testing.T) {
	l := openReplica(t, openBroker(t, testConfig(t, "eu-west")), 1)
	appendAll(t, l, logstore.AppenderConfig{}, makeEntries(1, 100))
	for _, last := range []geo.Offset{40, 101} {
		a, err := l.Appender(deadline(t), logstore.AppenderConfig{Last: last})
		if err == nil {
			err = a.Append(deadline(t), makeEntries(last+1, last+1))
			a.Close()
		}
		var fenced *jsapi.FencedError
		if !errors.As(err, &fenced) || fenced.Last != 100 || fenced.Offset != last+1 {
			t.Errorf("after %d: got %v", last, err)
		}
	}
}

// twoAppenders returns an Appender that has written ten entries, and its successor.
func twoAppenders(t *testing.T, l *CommitLog) (first, second *logstore.Appender) {
	t.Helper()
	open := func(cfg logstore.AppenderConfig) *logstore.Appender {
		a, err := l.Appender(deadline(t), cfg)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { a.Close() })
		return a
	}
	first = open(logstore.AppenderConfig{})
	if err := errors.Join(first.Append(deadline(t), makeEntries(1, 10)), first.Settle(deadline(t))); err != nil {
		t.Fatal(err)
	}
	return first, open(logstore.AppenderConfig{Last: 10})
}

// A superseded Appender's entries arrive late, at offsets that its successor has written.
func TestLateEntriesOfEarlierAppenderAreRejected(t *testing.T) {
	l := openReplica(t, openBroker(t, testConfig(t, "eu-west")), 1)
	first, second := twoAppenders(t, l)
	must.NoError(t, second.Append(deadline(t), makeEntries(11, 20)))
	late := makeEntries(11, 30)
	late[0].Body = []byte("of another holder's history")
	if err := first.Append(deadline(t), late); !errors.Is(err, jsapi.ErrFenced) {
		t.Errorf("the superseded Appender returned %v", err)
	}
	must.NoError(t, second.Append(deadline(t), makeEntries(21, 300)))
	sameEntries(t, readTo(t, l, 1, 300), makeEntries(1, 300))
}
func TestSupersededAppenderCannotSkip(t *testing.T) {
	l := openReplica(t, openBroker(t, testConfig(t, "eu-west")), 1)
	first, second := twoAppenders(t, l)
	if err := second.Skip(deadline(t), 20); err != nil {
		t.Fatal(err)
	}
	if err := first.Skip(deadline(t), 30); !errors.Is(err, jsapi.ErrFenced) {
		t.Errorf("the superseded Appender returned %v", err)
	}
	if last := extentOf(t, l).Last; last != 20 {
		t.Errorf("the log ends at %d", last)
	}
}
