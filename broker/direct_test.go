package broker

import (
	"errors"
	"testing"

	"geomq/broker/log/storage"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/geo/entry"
)

func TestSupersededAppenderCannotWrite(t *testing.T) {
	skipOnEngine(t, "subjects for Appenders")
	l := openReplica(t, openBroker(t, testConfig(t, "eu-west")), 1)
	first, err := l.Appender(deadline(t), storage.AppenderConfig{})
	if err != nil {
		t.Fatal(err)
	}
	defer first.Close()
	if err := first.Append(deadline(t), makeEntries(1, 20)); err != nil {
		t.Fatal(err)
	}
	if !writesDirectly(l) {
		t.Fatal("it writes over a connection")
	}
	second, err := l.Appender(deadline(t), storage.AppenderConfig{Last: 20})
	if err != nil {
		t.Fatal(err)
	}
	defer second.Close()
	if err := second.Append(deadline(t), makeEntries(21, 21)); err != nil {
		t.Fatal(err)
	}
	var end *jsapi.FencedError // would mean that it passed the owner check
	if err := first.Append(deadline(t), makeEntries(21, 21)); !errors.Is(err, jsapi.ErrFenced) || errors.As(err, &end) {
		t.Errorf("the superseded Appender returned %v", err)
	}
	if last := extentOf(t, l).Last; last != 21 {
		t.Errorf("the log ends at %d", last)
	}
}

// A waiting consumer is woken, and its pending count is correct.
func TestDirectWritesNotifyConsumers(t *testing.T) {
	l := openReplica(t, openBroker(t, testConfig(t, "eu-west")), 1)
	r, err := l.Read(deadline(t), 1, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	a, err := l.Appender(deadline(t), storage.AppenderConfig{})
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
