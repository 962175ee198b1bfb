package batch

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"geomq/geo"
)

var (
	messages = []Message{{Subject: []byte("a.b"), Header: []byte("NATS/1.0\r\n\r\n"), Body: []byte("hi")}, {Subject: []byte("c")}}
	request  = "\x01\x02" + "\x03a.b\x0cNATS/1.0\r\n\r\n\x02hi" + "\x01c\x00\x00"
	results  = []Result{{Status: Stored, Stream: "A@x", Offset: 300}, {Status: Refused, Code: 429, ErrCode: 10167, Description: "busy"}}
	reply    = "\x01\x02" + "\x02\x00\x03A@x\xac\x02\x00\x00\x00\x00" + "\x01\x02\x00\xad\x03\xb7\x4f\x00\x04busy"
)

func TestVersion1IsStable(t *testing.T) {
	if got := AppendMessages(nil, messages); string(got) != request {
		t.Errorf("request = %q, want %q", got, request)
	}
	if got, err := DecodeMessages(nil, []byte(request)); err != nil || !reflect.DeepEqual(got, messages) {
		t.Errorf("messages = %q, %v", got, err)
	}
	if got := AppendResults(nil, results); string(got) != reply {
		t.Errorf("reply = %q, want %q", got, reply)
	}
	if got, err := DecodeResults([]byte(reply), 2); err != nil || !slices.Equal(got, results) {
		t.Errorf("results = %v, %v", got, err)
	}
}

func TestMalformedRequestsAreRejected(t *testing.T) {
	malformed := map[string]string{
		"another version": "\x02" + request[1:],
		"no messages":     "\x01\x00",
		"too many":        string(AppendMessages(nil, make([]Message, MaxMessages+1))),
		"trailing byte":   request + "x",
		"huge length":     "\x01\x01\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01",
	}
	for n := range len(request) {
		malformed["cut after "+request[:n]] = request[:n]
	}
	for name, data := range malformed {
		if _, err := DecodeMessages(nil, []byte(data)); !errors.Is(err, ErrFormat) {
			t.Errorf("%q: error = %v", name, err)
		}
	}
}

func TestOnlyARefusalAppliesToAllMessages(t *testing.T) {
	got, err := DecodeResults(AppendResults(nil, results[1:]), 3)
	if err != nil || !slices.Equal(got, slices.Repeat(results[1:], 3)) {
		t.Errorf("one refusal: %v, %v", got, err)
	}
	for _, wrong := range [][]Result{results[:1], results, slices.Repeat([]Result{{Status: Duplicate + 1}}, 3)} {
		if _, err := DecodeResults(AppendResults(nil, wrong), 3); !errors.Is(err, ErrFormat) {
			t.Errorf("%v for 3 messages: error = %v", wrong, err)
		}
	}
}

func TestReplyWithManyErrorsFitsTheSmallestMaxPayload(t *testing.T) {
	var many []Result
	for i := range MaxMessages {
		stream := fmt.Sprint(strings.Repeat("s", 200), i%geo.MaxQueues)
		many = append(many, Result{Stream: stream, Offset: 1 << 63, Code: 400, ErrCode: 19421, Description: fmt.Sprint(strings.Repeat("d", 100), i)})
	}
	encoded := AppendResults(nil, many)
	got, err := DecodeResults(encoded, len(many))
	if err != nil || len(encoded) > 64<<10 || got[0] != many[0] || got[999].ErrCode != 19421 {
		t.Errorf("the reply has %d bytes: %v", len(encoded), err)
	}
}

func FuzzDecodeMessages(f *testing.F) {
	f.Add([]byte(request))
	f.Fuzz(func(t *testing.T, data []byte) {
		first, err := DecodeMessages(nil, data)
		if err != nil {
			return
		}
		encoded := AppendMessages(nil, first)
		second, err := DecodeMessages(nil, encoded)
		if err != nil || !reflect.DeepEqual(first, second) {
			t.Fatalf("%q became %q, %v", first, second, err)
		}
		if len(encoded) > len(data) { // a broker relies on this when it forwards messages
			t.Fatalf("the request grew from %d to %d bytes", len(data), len(encoded))
		}
	})
}

func FuzzDecodeResults(f *testing.F) {
	f.Add([]byte(reply), uint8(2))
	f.Fuzz(func(t *testing.T, data []byte, count uint8) {
		first, err := DecodeResults(data, int(count))
		if err != nil || count == 0 || len(data) > descriptionBudget {
			return
		}
		second, err := DecodeResults(AppendResults(nil, first), int(count))
		if err != nil || len(first) != int(count) || !slices.Equal(first, second) {
			t.Fatalf("%v became %v, %v", first, second, err)
		}
	})
}
