package geo

import (
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// simulatedCopy is a copy of a log whose every offset is tracked individually.
type simulatedCopy struct {
	floor, end Offset
	stored     map[Offset]bool
	lost       map[Offset]bool // the oracle: damaged, and neither restored, deleted nor passed by retention
	reasons    Reasons
}

func (c *simulatedCopy) first() Offset {
	if len(c.stored) == 0 {
		return c.end + 1
	}
	return slices.Min(slices.Collect(maps.Keys(c.stored)))
}

// Under any mix of writes, retention, deletions, new epochs and damage, Classify returns exactly the damaged offsets.
func TestClassifyFindsExactlyTheLostOffsets(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := &simulatedCopy{stored: map[Offset]bool{}, lost: map[Offset]bool{}, reasons: Reasons{Epochs: FirstEpochs()}}
		anyOf := func(t *rapid.T, set map[Offset]bool) Offset {
			if len(set) == 0 {
				t.Skip("there is no such offset")
			}
			return rapid.SampledFrom(slices.Sorted(maps.Keys(set))).Draw(t, "offset")
		}
		t.Repeat(map[string]func(*rapid.T){
			"write": func(*rapid.T) {
				for range 3 {
					c.end++
					c.stored[c.end] = true
				}
			},
			"begin an epoch": func(*rapid.T) {
				c.reasons.Epochs = append(c.reasons.Epochs, Epoch{Number: c.reasons.Epochs.Latest().Number + 1, PrevEnd: c.end, First: c.end + 5})
				c.end += 5
				c.stored[c.end] = true
			},
			"retention": func(t *rapid.T) {
				anyOf(t, c.stored)
				delete(c.stored, c.first())
				c.floor = c.first()
				maps.DeleteFunc(c.lost, func(o Offset, _ bool) bool { return o < c.floor })
			},
			"delete": func(t *rapid.T) {
				o := anyOf(t, c.stored)
				c.reasons.Deleted = c.reasons.Deleted.Add(Range{First: o, Last: o})
				delete(c.stored, o)
			},
			"damage": func(t *rapid.T) {
				o := anyOf(t, c.stored)
				c.lost[o] = true
				delete(c.stored, o)
			},
			"restore": func(t *rapid.T) {
				o := anyOf(t, c.lost)
				delete(c.lost, o)
				c.stored[o] = true
			},
			"": func(t *rapid.T) {
				absent := RangesOf(slices.Sorted(maps.Keys(c.stored))).Without(Range{First: 1, Last: c.end})
				got, want := Classify(absent, c.floor, c.reasons), RangesOf(slices.Sorted(maps.Keys(c.lost)))
				if !slices.Equal(got, want) {
					t.Fatalf("with the floor %d, offsets %v are missing, want %v", c.floor, got, want)
				}
			},
		})
	})
}
