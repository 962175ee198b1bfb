package engine

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"
	"testing"

	"geomq/geo/entry"
	"geomq/internal/testkit/must"
)

// A nil header differs from an empty one.
var encodedEntries = []entry.Entry{
	{Offset: 1, Time: -1, Kept: 2, Subject: []byte("a"), Header: []byte{}, Body: []byte("line\nline")},
	{Offset: maxOffset, Subject: []byte("b"), Body: []byte{}},
	{Offset: 3, Subject: []byte("c"), Header: []byte("NATS/1.0\r\n\r\n")},
}

func TestCallsAndRepliesKeepTheirEntries(t *testing.T) {
	for _, r := range []Request{
		{Metadata: map[string]string{"key": "line\nline"}},
		{Append: encodedEntries}, {Restore: encodedEntries}, {Append: encodedEntries[:1], Restore: encodedEntries[1:]},
	} {
		sent := call{Op: opChange, Request: r}
		data := sent.encode()
		var got call
		if err := got.decode(data); err != nil || !reflect.DeepEqual(got, sent) {
			t.Errorf("got %+v and %v, want %+v", got, err, sent)
		}
		for length := bytes.IndexByte(data, '\n') + 1; length < len(data); length++ { // only the JSON is complete
			if new(call).decode(data[:length]) == nil {
				t.Errorf("%q is accepted", data[:length])
			}
		}
	}
	sent := reply{ID: 1, Result: Result{Entries: encodedEntries}}
	var got reply
	if err := got.decode(sent.encode()); err != nil || !reflect.DeepEqual(got, sent) {
		t.Errorf("got %+v and %v, want %+v", got, err, sent)
	}
}

// BenchmarkCallEncoding encodes and decodes a full append, and compares that with JSON.
func BenchmarkCallEncoding(b *testing.B) {
	e := entry.Entry{Offset: 1 << 20, Time: 1 << 60, Subject: []byte("orders.a"), Body: make([]byte, 512)}
	sent := call{Op: opChange, Request: Request{Append: slices.Repeat([]entry.Entry{e}, 8<<10)}}
	for name, roundTrip := range map[string]func() error{
		"binary": func() error { return new(call).decode(sent.encode()) },
		"JSON":   func() error { return json.Unmarshal(must.Get(json.Marshal(&sent))(b), new(call)) },
	} {
		b.Run(name, func(b *testing.B) {
			b.SetBytes(4 << 20)
			for b.Loop() {
				must.NoError(b, roundTrip())
			}
		})
	}
}
