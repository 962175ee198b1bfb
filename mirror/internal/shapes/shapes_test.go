package shapes

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// split treats each line as a text, with its first word as the lead.
func split(first, lines string) []byte {
	var s Splitter
	s.Begin([]byte(first))
	for line := range strings.Lines(lines) {
		s.Add([]byte(line), strings.IndexByte(line, ' ')+1)
	}
	front, back := s.End()
	return slices.Concat(front, back)
}

const story = `a {"id":1,"to":"x","paid":true}
b {"id":-2.5,"to":"y\"z","paid":true}
c no JSON: 3
d {"id": 4}`

// The format is part of the link protocol, which other releases read.
func TestWireFormat(t *testing.T) {
	const want = "\x32" + "\x00\x02" + "\x01\x1f\x00{\"id\":\x00,\"to\":\"\x00\",\"paid\":true}\n" + "\x02" + "\x00\x0d" + "\x01\x0a\x00{\"id\": \x00}" +
		"12" + "a \x001\x00x\x00" + "b \x00-2.5\x00y\\\"z\x00" + "c no JSON: 3\n" + "d \x004\x00"
	if got := split("12", story); string(got) != want {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

func TestTextsBeyondMaxShapesRoundTrip(t *testing.T) {
	var lines strings.Builder
	for i := range maxShapes + 10 {
		fmt.Fprintf(&lines, "{\"name %d\":1}\n", i)
	}
	checkRoundTrip(t, "", lines.String())
}

func TestJoinRejectsCorruptInput(t *testing.T) {
	for name, c := range map[string]struct {
		split  string
		length int
	}{
		"nothing":                 {"", 0},
		"a plan that is cut off":  {"\x05\x00\x01a", 1},
		"a step that is cut off":  {"\x01\x00", 0},
		"a shape that is cut off": {"\x03\x01\x02a", 1},
		"too few texts":           {"\x02\x00\x02a", 2},
		"texts left over":         {"\x02\x00\x01ab", 1},
		"shorter than it claims":  {"\x02\x00\x01a", 2},
		"longer than it claims":   {"\x04\x01\x01a\x02", 1},
		"an unknown shape":        {"\x04\x01\x01a\x03", 2},
		"a value without an end":  {"\x03\x01\x01\x00a", 1},
		"too many shapes":         {"\x82\x40" + strings.Repeat("\x01\x00", maxShapes+1), 0},
	} {
		if got, err := Join(nil, []byte(c.split), c.length); !errors.Is(err, ErrDamaged) {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
}

func checkRoundTrip(t *testing.T, first, lines string) {
	whole, split := first+lines, split(first, lines)
	if len(split) > MaxLen(len(whole)) {
		t.Errorf("%d bytes become %d", len(whole), len(split))
	}
	if got, err := Join(nil, split, len(whole)); err != nil || string(got) != whole {
		t.Errorf("round trip of %q = %q: %v", whole, got, err)
	}
}

func FuzzRoundTrip(f *testing.F) {
	for _, lines := range []string{story, "", `{"a":"open`, `{"a":"\`, `{"a":"\\","b":1}`, `{"a":`, `{"a": `, "{\"a\":\"\x00\"}", "\x00 {\"a\":1}",
		strings.Repeat(`":`, 50), strings.Repeat("a\":1\n\n", 50), "{\n  \"a\": [1, {\"b\": \"\xff\"}]\n}"} {
		f.Add("\x00", lines)
	}
	f.Fuzz(checkRoundTrip)
}

func FuzzJoin(f *testing.F) {
	f.Add(split("12", story), uint16(2+len(story)))
	f.Fuzz(func(t *testing.T, split []byte, length uint16) {
		buf := bytes.Repeat([]byte{'!'}, int(length)+1)
		if got, err := Join(buf, split, int(length)); err == nil && len(got) != int(length) || buf[length] != '!' {
			t.Errorf("%d bytes where %d are expected: %v", len(got), length, err)
		}
	})
}
