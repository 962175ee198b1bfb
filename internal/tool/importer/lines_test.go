package importer

import (
	"bufio"
	"bytes"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"pgregory.net/rapid"
)

// The result must not depend on the sizes of reads, or on the lookahead.
func TestLinesMatchReference(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		content := rapid.SliceOfN(rapid.SampledFrom([]byte("ab\r\n\n{")), 0, 120).Draw(t, "content")
		limit := rapid.IntRange(1, 40).Draw(t, "limit")
		var in io.Reader = bytes.NewReader(content)
		if rapid.Bool().Draw(t, "one byte at a time") {
			in = iotest.OneByteReader(in)
		}
		l := objectLines{jsonText: &jsonText{in: bufio.NewReaderSize(in, limit+3), limit: limit, line: 1}}
		n := 0
		for line := range bytes.Lines(content) {
			n++
			want := bytes.TrimSuffix(bytes.TrimSuffix(line, []byte("\n")), []byte("\r"))
			p, err := l.next()
			switch {
			case err != nil || p.line != n:
				t.Fatalf("line %d has number %d: %v", n, p.line, err)
			case len(want) > limit && (p.fault == nil || p.fault.Cause != TooLong):
				t.Fatalf("line %d of %d bytes passes a limit of %d as %q", n, len(want), limit, p.text)
			case len(want) <= limit && (p.fault != nil || !bytes.Equal(p.text, want)):
				t.Fatalf("line %d is %q, %v, want %q", n, p.text, p.fault, want)
			}
		}
		if p, err := l.next(); err != io.EOF {
			t.Fatalf("after the end: %q, %v", p.text, err)
		}
	})
}

func TestOversizedObjectIsNotBuffered(t *testing.T) {
	const huge = 16 << 20
	for before, after := range map[string]string{"": "\n{}", "[": ",{}]"} {
		in := io.MultiReader(strings.NewReader(before+`{"a":"`), io.LimitReader(letters{}, huge), strings.NewReader(`"}`+after))
		var got []string
		var err error
		allocated := allocatedBy(func() { got, err = pieces(t, in, Config{}) })
		want := []string{"!line 1: too long: 16,777,224 bytes, the limit is 200", "{}"}
		if err != nil || !slices.Equal(got, want) || allocated > huge/4 {
			t.Errorf("got %q, %v, with %d bytes allocated", got, err, allocated)
		}
	}
}

type letters struct{}

func (letters) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = 'x'
	}
	return len(p), nil
}

func TestLineIDsRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		a, b := newIdentity(), newIdentity()
		line := rapid.IntRange(1, 1<<40).Draw(t, "line")
		if got, ok := a.line(a.of(line)); !ok || got != line {
			t.Fatalf("%s is line %d", a.of(line), got)
		}
		if _, ok := b.line(a.of(line)); ok {
			t.Fatal("another run's id was recognised as this run's")
		}
	})
	for _, foreign := range []string{"", "x", "-0", "-+1", "-01", "-", "-99999999999999999999"} {
		if line, ok := identity("").line(foreign); ok {
			t.Errorf("%q is line %d", foreign, line)
		}
	}
}

func TestLineSet(t *testing.T) {
	s := lineSet{}
	for _, line := range []int{1, 63, 64, 65, 128, 130, 130, 1 << 40} {
		s.add(line)
	}
	for line, want := range map[int]bool{1: true, 2: false, 63: true, 64: true, 66: false, 130: true, 131: false, 1 << 40: true} {
		if s.has(line) != want {
			t.Errorf("line %d: %v", line, s.has(line))
		}
	}
	if lineSet(nil).has(1) {
		t.Error("a nil set has a line")
	}
}
