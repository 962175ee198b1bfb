package api

import (
	"geomq/geo"
)

// HasElsewhere reports whether a region other than the origin and to replicates the stream with a lag within the
// tolerance.
func (s *Status) HasElsewhere(stream string, to geo.Region) bool {
	for i := range s.Links {
		l := &s.Links[i]
		if s.StreamOf(*l) == stream && l.To != to && l.Cause != LinkPaused && l.State != LinkHalted && l.LagSeconds != nil && *l.LagSeconds <= s.ToleranceSeconds {
			return true
		}
	}
	return false
}

// Needs returns the bandwidth, in bytes per second, that region to requires to keep up with the logs of from and to
// catch up at its current rate. An empty log means all logs.
func (s *Status) Needs(from, to geo.Region, log geo.LogName) (rate float64) {
	for i := range s.Links {
		l := &s.Links[i]
		if l.Origin == from && l.To == to && !l.Control() && (log == "" || log == l.Log) && l.Flow != nil {
			rate += max(l.Flow.WireRate, l.Flow.WrittenRate*float64(l.WireBytes)/float64(max(l.Entries, 1)))
		}
	}
	return rate
}
