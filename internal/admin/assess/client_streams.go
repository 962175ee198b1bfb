package assess

import (
	"slices"

	"geomq/geo"
	"geomq/internal/admin/api"
)

// mergeClientStreams replaces the cached list for a region with a report from one of its nodes. All its nodes report the same.
func mergeClientStreams(s *api.Status, of geo.Region, all []api.ClientStreams) {
	there := func(o api.ClientStreams) bool { return o.Region == of }
	s.Own = slices.DeleteFunc(s.Own, there)
	if at := slices.IndexFunc(all, there); at >= 0 {
		s.Own = append(s.Own, all[at])
	}
}

// clientStreamsText lists the unreplicated client streams of a region, or returns "".
func clientStreamsText(s *api.Status, region geo.Region) string {
	at := slices.IndexFunc(s.Own, func(o api.ClientStreams) bool { return o.Region == region })
	if at < 0 {
		return ""
	}
	return "; these client-created streams are not replicated: " + abbreviateNames(s.Own[at].Streams, s.Own[at].More)
}
