package geo

import "testing"

func TestTopicCovers(t *testing.T) {
	for _, c := range []struct {
		topic, other Topic
		covers       bool
	}{
		{"sales.>", "sales.eu", true}, {"sales.>", "sales.>", true}, {"sales.>", "sales.*.x", true}, {"sales.>", "sales", false}, {"sales.>", ">", false},
		{"sales.*", "sales.eu", true}, {"sales.*", "sales.*", true}, {"sales.*", "sales.>", false}, {"sales.eu", "sales.*", false}, {"sales.*", "sales.eu.x", false}, {"a.b", "a.b", true},
	} {
		if c.topic.Covers(c.other) != c.covers {
			t.Errorf("%s covers %s: %v", c.topic, c.other, !c.covers)
		}
	}
}
