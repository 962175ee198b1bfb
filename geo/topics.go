package geo

import (
	"slices"
	"strings"
)

// Topics is the union of several topics.
type Topics []Topic

// Matches reports whether any of the topics captures subject.
func (ts Topics) Matches(subject string) bool {
	return slices.ContainsFunc(ts, func(t Topic) bool { return t.Matches(subject) })
}

// Overlaps reports whether any of the topics overlaps u.
func (ts Topics) Overlaps(u Topic) bool { return slices.ContainsFunc(ts, u.Overlaps) }

// Covers reports whether one of the topics captures every subject that u does.
func (ts Topics) Covers(u Topic) bool {
	return slices.ContainsFunc(ts, func(t Topic) bool { return t.Covers(u) })
}

// Intersect returns the sorted topics that capture exactly the subjects captured by both ts and us.
func (ts Topics) Intersect(us Topics) (common Topics) {
	for _, t := range ts {
		for _, u := range us {
			if t.Overlaps(u) {
				common = append(common, intersect(t, u))
			}
		}
	}
	slices.Sort(common)
	return slices.Compact(common)
}

// Minimal returns the sorted topics without those that another one covers.
func (ts Topics) Minimal() Topics {
	sorted := slices.Compact(slices.Sorted(slices.Values(ts)))
	return slices.DeleteFunc(sorted, func(t Topic) bool {
		return slices.ContainsFunc(ts, func(other Topic) bool { return other != t && other.Covers(t) })
	})
}

// intersect requires that t and u overlap.
func intersect(t, u Topic) Topic {
	a, b := strings.Split(string(t), "."), strings.Split(string(u), ".")
	for i, token := range a {
		if token == ">" {
			return Topic(strings.Join(append(a[:i], b[i:]...), "."))
		}
		if b[i] == ">" {
			break
		}
		if token == "*" {
			a[i] = b[i]
		}
	}
	return Topic(strings.Join(a, "."))
}

// Strings returns the topics as subjects.
func (ts Topics) Strings() []string {
	subjects := make([]string, len(ts))
	for i, t := range ts {
		subjects[i] = string(t)
	}
	return subjects
}

// String returns the topics separated by spaces.
func (ts Topics) String() string { return strings.Join(ts.Strings(), " ") }

// With returns ts with those of more that fit in: a topic replaces those that it covers, and is left out if it overlaps
// any other, or one of taken. It does not modify ts.
func (ts Topics) With(more, taken Topics) Topics {
	for _, t := range more {
		if slices.Contains(ts, t) || taken.Overlaps(t) {
			continue
		}
		rest := slices.DeleteFunc(slices.Clone(ts), t.Covers)
		if !rest.Overlaps(t) {
			ts = append(rest, t)
		}
	}
	return ts
}
