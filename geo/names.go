package geo

import (
	"fmt"
	"strings"
)

// Names returns the regions as a comma-separated list.
func Names(regions []Region) string {
	var names []string
	for _, r := range regions {
		names = append(names, string(r))
	}
	return strings.Join(names, ", ")
}

// Entries formats a count, as in "1 entry" or "7 entries".
func Entries[N ~int | ~int64 | ~uint64](n N) string {
	if n == 1 {
		return "1 entry"
	}
	return fmt.Sprintf("%d entries", n)
}

// Are returns "is" or "are" to agree with n.
func Are[N ~int | ~int64 | ~uint64](n N) string {
	if n == 1 {
		return "is"
	}
	return "are"
}

// Streams returns the stream names as a comma-separated list.
func Streams(ids []CommitLog) string {
	var names []string
	for _, id := range ids {
		names = append(names, id.Stream())
	}
	return strings.Join(names, ", ")
}

// List returns all ranges as a comma-separated list.
func (s Ranges) List() string {
	var all []string
	for _, r := range s {
		all = append(all, r.String())
	}
	return strings.Join(all, ", ")
}

// Brief is like List, but abbreviates long lists.
func (s Ranges) Brief() string {
	const maxListed = 5
	text := s[:min(len(s), maxListed)].List()
	if len(s) > maxListed {
		text += fmt.Sprintf(" and more (%d in all)", s.Len())
	}
	return text
}

// Offsets is like Brief, and begins with "offset" or "offsets".
func (s Ranges) Offsets() string {
	if s.Len() == 1 {
		return "offset " + s.Brief()
	}
	return "offsets " + s.Brief()
}
