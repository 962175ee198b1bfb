package broker

import (
	"errors"
	"strings"
	"testing"

	"geomq/broker/log/storage"
	"geomq/broker/log/streams"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/wire"
	"geomq/geo"
	"geomq/geo/entry"
)

// writeForeign publishes well-formed entries to an ingest prefix without an Appender.
func writeForeign(t *testing.T, l *CommitLog, ingest string, entries []entry.Entry) {
	t.Helper()
	conn, err := l.broker.engine.Dial(deadline(t), "intruder")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for i := range entries {
		_, header, body := entries[i].Expecting(nil)
		if err := conn.PublishParts(wire.Pub{Subject: append([]byte(ingest), entries[i].Subject...), Header: header, Body: body}); err != nil {
			t.Fatal(err)
		}
	}
	if err := conn.Ping(deadline(t)); err != nil {
		t.Fatal(err)
	}
}

func TestForeignWriteIsRejectedAfterTakeOver(t *testing.T) {
	l := openReplica(t, openBroker(t, testConfig(t, "eu-west")), 1)
	a, err := l.Appender(deadline(t), storage.AppenderConfig{})
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	if err := a.Append(deadline(t), makeEntries(1, 50)); err != nil {
		t.Fatal(err)
	}
	await(t, func() bool { return extentOf(t, l).Last == 50 })
	forged := makeEntries(51, 51)
	forged[0].Body = []byte("not of this log")
	writeForeign(t, l, streams.IngestPrefix(l.id, secret), forged)
	if err := errors.Join(a.Append(deadline(t), makeEntries(51, 200)), a.Settle(deadline(t))); err != nil {
		t.Fatal(err)
	}
	sameEntries(t, readTo(t, l, 1, 200), makeEntries(1, 200))
}

// A superseded Appender's entries arrive late, at offsets where they would follow its successor's.
func TestLateEntriesOfEarlierAppenderAreRejected(t *testing.T) {
	l := openReplica(t, openBroker(t, testConfig(t, "eu-west")), 1)
	first, second := twoAppenders(t, l)
	before := strings.TrimSuffix(capturedBy(t, l), ">")
	if err := second.Append(deadline(t), makeEntries(11, 20)); err != nil {
		t.Fatal(err)
	}
	await(t, func() bool { return extentOf(t, l).Last == 20 })
	late := makeEntries(21, 21)
	late[0].Body = []byte("of another holder's history")
	writeForeign(t, l, before, late)
	if err := errors.Join(second.Append(deadline(t), makeEntries(21, 300)), second.Settle(deadline(t))); err != nil {
		t.Fatal(err)
	}
	sameEntries(t, readTo(t, l, 1, 300), makeEntries(1, 300))
	if err := errors.Join(first.Append(deadline(t), makeEntries(11, 11)), first.Settle(deadline(t))); !errors.Is(err, jsapi.ErrFenced) {
		t.Errorf("the superseded Appender returned %v", err)
	}
}

// The end is checked at the takeover.
func TestAppenderRejectsWrongLastOffset(t *testing.T) {
	l := openReplica(t, openBroker(t, testConfig(t, "eu-west")), 1)
	appendAll(t, l, storage.AppenderConfig{}, makeEntries(1, 100))
	for _, last := range []geo.Offset{40, 101} {
		a, err := l.Appender(deadline(t), storage.AppenderConfig{Last: last})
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

// Opening a replica must not take the subject from its Appender. A subject that does not match the secret is still
// rejected.
func TestOpenReplicaKeepsAppenderSubject(t *testing.T) {
	skipOnEngine(t, "subjects for Appenders")
	b := openBroker(t, testConfig(t, "eu-west"))
	l := openReplica(t, b, 1)
	a, err := l.Appender(deadline(t), storage.AppenderConfig{})
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	again := openReplica(t, b, 1)
	if err := errors.Join(a.Append(deadline(t), makeEntries(1, 200)), a.Settle(deadline(t))); err != nil {
		t.Fatal(err)
	}
	sameEntries(t, readTo(t, again, 1, 200), makeEntries(1, 200))
	info, err := b.info(deadline(t), l.id)
	if err != nil {
		t.Fatal(err)
	}
	if !streams.IsOwnIngest(l.id, b.cfg.Secret, &info.Config) || streams.IsOwnIngest(l.id, []byte("another secret"), &info.Config) {
		t.Errorf("%q is not distinguished from another secret's", info.Config.Subjects)
	}
	other := info.Config
	other.Subjects = []string{streams.OwnIngest(l.id, []byte("another secret")) + ">"}
	if err := b.api.UpdateStream(deadline(t), other); err != nil {
		t.Fatal(err)
	}
	if _, err := b.OpenReplica(deadline(t), streams.ReplicaConfig{ID: l.id, First: 1}); !errors.Is(err, jsapi.ErrConflict) {
		t.Errorf("a replica of another secret: %v", err)
	}
}

func TestNothingIsStoredAfterRejectedEntry(t *testing.T) {
	skipOnEngine(t, "subjects for Appenders")
	b := openBroker(t, testConfig(t, "eu-west"))
	l := openReplica(t, b, 1).as(published)
	info, err := b.info(deadline(t), l.id)
	if err != nil {
		t.Fatal(err)
	}
	info.Config.MaxMsgSize = 1000
	if err := b.api.UpdateStream(deadline(t), info.Config); err != nil {
		t.Fatal(err)
	}
	entries := makeEntries(1, 300)
	entries[149].Body = make([]byte, 2000)
	try := func(last geo.Offset) error {
		a, err := l.Appender(deadline(t), storage.AppenderConfig{Last: last})
		if err != nil {
			t.Fatal(err)
		}
		defer a.Close()
		return errors.Join(a.Append(deadline(t), entries[last:]), a.Settle(deadline(t)))
	}
	for _, last := range []geo.Offset{0, 149} {
		if err := try(last); !errors.Is(err, jsapi.ErrRefused) || errors.Is(err, jsapi.ErrFenced) {
			t.Fatalf("after %d: got %v", last, err)
		}
	}
	sameExtent(t, l, 1, 149, 149)
	sameEntries(t, readTo(t, l, 1, 149), entries[:149])
}

// Most links are idle, so the connection and the takeover wait for the first entry.
func TestIdleAppenderHoldsNoResources(t *testing.T) {
	skipOnEngine(t, "subjects for Appenders")
	b := openBroker(t, testConfig(t, "eu-west"))
	l := openReplica(t, b, 1)
	await(t, b.virtual.Ready) // it connects in the background
	before, clients := capturedBy(t, l), b.server().NumClients()
	a, err := l.Appender(deadline(t), storage.AppenderConfig{})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(a.Append(deadline(t), nil), a.Settle(deadline(t)), a.Skip(deadline(t), 0)); err != nil {
		t.Fatal(err)
	}
	if now := capturedBy(t, l); now != before || b.server().NumClients() != clients {
		t.Errorf("ingest subject %s, previously %s; %d clients, previously %d", now, before, b.server().NumClients(), clients)
	}
	if err := errors.Join(a.Append(deadline(t), makeEntries(1, 1)), a.Settle(deadline(t)), a.Close()); err != nil {
		t.Fatal(err)
	}
	if capturedBy(t, l) == before {
		t.Error("the Appender did not take over a unique subject")
	}
	if err := a.Append(deadline(t), makeEntries(2, 2)); !errors.Is(err, jsapi.ErrClosed) {
		t.Errorf("a closed Appender returned %v", err)
	}
}

func capturedBy(t *testing.T, l *CommitLog) string {
	t.Helper()
	info, err := l.broker.info(deadline(t), l.id)
	if err != nil {
		t.Fatal(err)
	}
	return info.Config.Subjects[0]
}

// twoAppenders returns an Appender that has written ten entries, and its successor.
func twoAppenders(t *testing.T, l *CommitLog) (first, second Appender) {
	t.Helper()
	open := func(cfg storage.AppenderConfig) Appender {
		a, err := l.Appender(deadline(t), cfg)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { a.Close() })
		return a
	}
	first = open(storage.AppenderConfig{})
	if err := errors.Join(first.Append(deadline(t), makeEntries(1, 10)), first.Settle(deadline(t))); err != nil {
		t.Fatal(err)
	}
	return first, open(storage.AppenderConfig{Last: 10})
}
