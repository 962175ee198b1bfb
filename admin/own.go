package admin

import (
	"slices"

	"geomq/geo"
)

// OwnStreams are streams, buckets and object stores that clients have made for themselves in a
// region. They live there alone.
type OwnStreams struct {
	Region geo.Region `json:"region"`
	// Streams are their names as JetStream has them: KV_conf is the bucket conf.
	Streams []string `json:"streams"`
	// More is how many are not named.
	More  int    `json:"more,omitempty"`
	Bytes uint64 `json:"bytes"`
}

// takeOwn takes what a node says of its region's, in place of what others heard of them last. Nodes of one
// region say the same.
func (s *Status) takeOwn(of geo.Region, all []OwnStreams) {
	there := func(o OwnStreams) bool { return o.Region == of }
	s.Own = slices.DeleteFunc(s.Own, there)
	if at := slices.IndexFunc(all, there); at >= 0 {
		s.Own = append(s.Own, all[at])
	}
}

// ownSentence says what is lost besides with a region, or nothing.
func (s *Status) ownSentence(region geo.Region) string {
	at := slices.IndexFunc(s.Own, func(o OwnStreams) bool { return o.Region == region })
	if at < 0 {
		return ""
	}
	return "; clients' own streams live there alone: " + someOf(s.Own[at].Streams, s.Own[at].More)
}
