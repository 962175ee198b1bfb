package admin

import (
	"slices"

	"geomq/geo"
)

// ClientStreams lists the streams, buckets and object stores that clients created in a region. They are not replicated.
type ClientStreams struct {
	Region geo.Region `json:"region"`
	// Streams are JetStream stream names: KV_conf is the bucket conf.
	Streams []string `json:"streams"`
	// More is the number of streams omitted from the list.
	More  int    `json:"more,omitempty"`
	Bytes uint64 `json:"bytes"`
}

// mergeClientStreams replaces the cached list for a region with a report from one of its nodes. All its nodes report the same.
func (s *Status) mergeClientStreams(of geo.Region, all []ClientStreams) {
	there := func(o ClientStreams) bool { return o.Region == of }
	s.Own = slices.DeleteFunc(s.Own, there)
	if at := slices.IndexFunc(all, there); at >= 0 {
		s.Own = append(s.Own, all[at])
	}
}

// clientStreamsText lists the unreplicated client streams of a region, or returns "".
func (s *Status) clientStreamsText(region geo.Region) string {
	at := slices.IndexFunc(s.Own, func(o ClientStreams) bool { return o.Region == region })
	if at < 0 {
		return ""
	}
	return "; these client-created streams are not replicated: " + abbreviateNames(s.Own[at].Streams, s.Own[at].More)
}
