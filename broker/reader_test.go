package broker

import (
	"errors"
	"testing"

	"geomq/broker/log/logreader"
	"geomq/broker/log/logstore"
	"geomq/geo"
	"geomq/geo/entry"
)

func TestReadBeginsAnywhereUpToTheEnd(t *testing.T) {
	l := openReplica(t, openBroker(t, testConfig(t, "eu-west")), 1)
	appendAll(t, l, logstore.AppenderConfig{}, makeEntries(1, 50))
	sameEntries(t, readTo(t, l, 31, 50), makeEntries(31, 50))
	for _, from := range []geo.Offset{0, 52} {
		if _, err := l.Read(deadline(t), from, 1<<20); !errors.Is(err, logstore.ErrBeyondEnd) {
			t.Errorf("read from %d: %v", from, err)
		}
	}
	tail, err := l.Read(deadline(t), 51, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	defer tail.Close()
	appendAll(t, l, logstore.AppenderConfig{Last: 50}, makeEntries(51, 51))
	if got, err := tail.Next(deadline(t)); err != nil || len(got) != 1 || got[0].Offset != 51 {
		t.Fatalf("got %d entries, %v", len(got), err)
	}
}

func TestReaderEndsWithTheServer(t *testing.T) {
	b := openBroker(t, testConfig(t, "eu-west"))
	r, err := openReplica(t, b, 1).Read(deadline(t), 1, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	b.Close()
	if _, err := r.Next(deadline(t)); !errors.Is(err, logreader.ErrReader) {
		t.Fatalf("got %v", err)
	}
}

func TestReaderFollowsAnAppender(t *testing.T) {
	l := openReplica(t, openBroker(t, testConfig(t, "eu-west")), 1)
	r, err := l.Read(deadline(t), 1, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	a, err := l.Appender(deadline(t), logstore.AppenderConfig{})
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	var got []entry.Entry
	for o := geo.Offset(1); o < 500; o += 100 {
		if err := a.Append(deadline(t), makeEntries(o, o+99)); err != nil {
			t.Fatal(err)
		}
		for len(got) < int(o)+99 {
			entries, err := r.Next(deadline(t))
			if err != nil {
				t.Fatal(err)
			}
			for i := range entries {
				got = append(got, entries[i].Clone())
			}
		}
	}
	sameEntries(t, got, makeEntries(1, 500))
}
