package broker

import (
	"context"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/log/storage"
	"geomq/broker/log/streams"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/wire"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/testkit"

	"geomq/internal/testkit/must"
)

func TestAppendRejectsNonConsecutiveOffsets(t *testing.T) {
	l := openReplica(t, openBroker(t, testConfig(t, "eu-west")), 1)
	a, err := l.Appender(deadline(t), storage.AppenderConfig{Last: 0})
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
		if err := a.Append(deadline(t), entries); !errors.Is(err, storage.ErrSequence) {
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

// The test bypasses the Appender's own check, to see what the server accepts from a faulty link.
func TestServerAcceptsOnlyNextOffset(t *testing.T) {
	skipOnEngine(t, "subjects for Appenders")
	l := openReplica(t, openBroker(t, testConfig(t, "eu-west")), 1)
	conn, err := l.broker.engine.Dial(deadline(t), "test")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for _, o := range []geo.Offset{2, 1, 1, 3, 2, 5, 4, 3, 2, 4, 9} {
		e := makeEntries(o, o)[0]
		_, header, body := e.Expecting(nil)
		p := wire.Pub{Subject: append([]byte(streams.IngestPrefix(l.id, secret)), e.Subject...), Header: header, Body: body}
		if err := conn.PublishParts(p); err != nil {
			t.Fatal(err)
		}
	}
	await(t, func() bool { return extentOf(t, l).Last >= 4 })
	sameEntries(t, readTo(t, l, 1, 4), makeEntries(1, 4))
	if e := extentOf(t, l); e.Last != 4 || e.Entries != 4 {
		t.Fatalf("the log holds %+v", e)
	}
}

func TestSecondWriterIsFenced(t *testing.T) {
	for name, w := range writers {
		t.Run(name, func(t *testing.T) {
			l := openReplica(t, openBroker(t, testConfig(t, "eu-west")), 1).as(w)
			appendAll(t, l, storage.AppenderConfig{}, makeEntries(1, 100))
			connection := lastDialled(l)
			late, err := l.Appender(deadline(t), storage.AppenderConfig{Last: 40})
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
			if err := late.Append(deadline(t), makeEntries(1501, 1501)); !errors.Is(err, jsapi.ErrFenced) && !errors.Is(err, storage.ErrSequence) {
				t.Fatalf("a fenced appender continued: %v", err)
			}
			if w == direct || UsesEngine { // it checks the end before its first entry
				return
			}
			if err := connection().Ping(deadline(t)); err != nil {
				t.Fatal(err)
			}
			last := probedEnd(t, l)
			if last != 100 {
				t.Fatalf("the log ends at %d", last)
			}
			sameEntries(t, readTo(t, l, 1, last), makeEntries(1, last))
		})
	}
}

// lastDialled returns a function that returns the newest connection of the log's Appenders.
func lastDialled(l *CommitLog) func() *wire.Conn {
	var last atomic.Pointer[wire.Conn]
	dial := l.appending.Dial
	l.appending.Dial = func(ctx context.Context, name string) (*wire.Conn, error) {
		conn, err := dial(ctx, name)
		last.Store(conn)
		return conn, err
	}
	return last.Load
}

// probedEnd returns the log's end after all queued messages, from the rejection of a probe.
func probedEnd(t *testing.T, l *CommitLog) geo.Offset {
	t.Helper()
	m := nats.NewMsg(strings.TrimSuffix(capturedBy(t, l), ">") + "probe")
	m.Header.Set("Nats-Expected-Last-Sequence", "999999999")
	answer, err := l.broker.api.Conn.RequestMsgWithContext(deadline(t), m)
	if err != nil {
		t.Fatal(err)
	}
	var resp server.JSPubAckResponse
	if err := json.Unmarshal(answer.Data, &resp); err != nil {
		t.Fatal(err)
	}
	var fenced *jsapi.FencedError
	if !errors.As(jsapi.Refusal("", 0, resp.Error), &fenced) {
		t.Fatalf("the probe was answered %s", answer.Data)
	}
	return fenced.Last
}

// The test closes the appender's connection at random times and resumes from the replica's end, as a link does.
func TestLostConnectionsCauseNoGapsOrDuplicates(t *testing.T) {
	t.Parallel()
	for name, w := range writers {
		t.Run(name, func(t *testing.T) {
			random := rand.New(rand.NewPCG(testkit.Seed(t), 1))
			l := openReplica(t, openBroker(t, testConfig(t, "eu-west")), 1).as(w)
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
		})
	}
}

// appendUntilCut appends chunks of random size, and closes the connection at a random time during the first eight. It
// returns the newest offset reported as applied.
func appendUntilCut(t *testing.T, l *CommitLog, entries []entry.Entry, limit int, random *rand.Rand) geo.Offset {
	t.Helper()
	var reported atomic.Uint64
	connection := lastDialled(l)
	cut := func() {
		if conn := connection(); conn != nil {
			conn.Close()
		}
	}
	a, err := l.Appender(deadline(t), storage.AppenderConfig{
		Last: entries[0].Offset - 1, OnApplied: func(o geo.Offset) { reported.Store(uint64(o)) },
	})
	if err != nil {
		t.Fatal(err)
	}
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

func TestEntriesAreAppliedWithoutSettle(t *testing.T) {
	l := openReplica(t, openBroker(t, testConfig(t, "eu-west")), 1)
	applied := make(chan geo.Offset, 10)
	a, err := l.Appender(deadline(t), storage.AppenderConfig{OnApplied: func(o geo.Offset) { applied <- o }})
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
