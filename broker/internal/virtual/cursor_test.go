package virtual

import (
	"maps"
	"testing"

	"pgregory.net/rapid"

	"geomq/geo"
)

var testParts = []geo.CommitLog{{Log: "A", Origin: "us"}, {Log: "A", Origin: "eu"}, {Log: "A", Origin: "ap"}}

func TestCursorReturnsThePositionOfEverySequence(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := &cursor{position: position{testParts[0]: 0, testParts[1]: 0, testParts[2]: 0}}
		positions := map[uint64]position{0: maps.Clone(c.position)}
		for range rapid.IntRange(0, 50).Draw(t, "deliveries") {
			part := rapid.SampledFrom(testParts).Draw(t, "part")
			offset := c.position[part] + geo.Offset(rapid.IntRange(1, 3).Draw(t, "step"))
			positions[c.sequenceOf(part, offset)] = nil
			c.advance(part, offset)
			positions[c.current()] = maps.Clone(c.position)
		}
		for sequence := range c.current() + 2 {
			if got, want := c.at(sequence), positions[sequence]; !maps.Equal(got, want) {
				t.Fatalf("sequence %d is at %v, want %v", sequence, got, want)
			}
		}
	})
}

func TestConsumerResumesOnlyFromItsPredecessor(t *testing.T) {
	var cache cursorCache
	for i, name := range []string{"a_1", "b_1", "legacy"} {
		c := &cursor{name: name, connection: name, position: position{}}
		c.advance(testParts[i], 1)
		cache.add(c)
	}
	for _, test := range []struct {
		next *cursor
		want position
	}{
		{&cursor{name: "b_2"}, position{testParts[1]: 1}},
		{&cursor{name: "b_3", connection: "b_1"}, nil},
		{&cursor{name: "b_2", scope: "another filter"}, nil},
		{&cursor{name: "random", connection: "legacy"}, position{testParts[2]: 1}},
		{&cursor{name: "random", connection: "another"}, nil},
	} {
		if got := cache.resume(test.next, 1); !maps.Equal(got, test.want) {
			t.Errorf("%s on connection %q resumes at %v, want %v", test.next.name, test.next.connection, got, test.want)
		}
	}
}
