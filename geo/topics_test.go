package geo

import (
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestIntersectCapturesTheCommonSubjects(t *testing.T) {
	tokens := func(from ...string) *rapid.Generator[string] {
		return rapid.Map(rapid.SliceOfN(rapid.SampledFrom(from), 1, 3), func(s []string) string { return strings.Join(s, ".") })
	}
	topics := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) Topic {
		return Topic(tokens("a", "b", "*").Draw(t, "tokens") + rapid.SampledFrom([]string{"", ".>"}).Draw(t, "end"))
	}), 1, 3)
	rapid.Check(t, func(t *rapid.T) {
		a, b, subject := Topics(topics.Draw(t, "a")), Topics(topics.Draw(t, "b")), tokens("a", "b").Draw(t, "subject")
		if common := a.Intersect(b); common.Matches(subject) != (a.Matches(subject) && b.Matches(subject)) {
			t.Fatalf("the intersection %v is wrong about %s", common, subject)
		}
	})
}

func TestWildcardsInASubjectAreLiteral(t *testing.T) {
	for _, c := range []struct {
		topic   Topic
		subject string
		want    bool
	}{
		{"orders.acme.paid", "orders.*.paid", false},
		{"orders.acme.paid", "orders.>", false},
		{"orders.acme.>", "orders.>", false},
		{"orders.*.paid", "orders.>", false},
		{"orders.>", "*.paid", false},
		{"orders.>", "orders", false},
		{"orders.*.paid", "orders.*.paid", true},
		{"orders.*.paid", "orders.>.paid", true},
		{"orders.*", "orders.>", true},
		{"orders.>", "orders.>", true},
	} {
		if c.topic.Matches(c.subject) != c.want || (Topics{c.topic}).Matches(c.subject) != c.want {
			t.Errorf("whether %s matches the subject %s is not %t", c.topic, c.subject, c.want)
		}
	}
}
