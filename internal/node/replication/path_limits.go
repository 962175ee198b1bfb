package replication

import (
	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/node/service"
	"geomq/mirror"
)

// rateLimit is an operator's limit for what this region receives from another. The zero value is no limit.
type rateLimit struct {
	from geo.Region
	key  string // of its record and its limiter
	rate uint64
}

// limitOf returns the limit for a log from a region, or else that for all logs.
func (s *overrideSet) limitOf(from geo.Region, log geo.LogName) rateLimit {
	for _, name := range []geo.LogName{log, ""} {
		key := overrideKey(control.LinkSet, from, name)
		for _, o := range s.at(key) {
			if o.MaxRate > 0 {
				return rateLimit{from: from, key: key, rate: o.MaxRate}
			}
		}
	}
	return rateLimit{}
}

// limitFor returns the limit of a transfer of a log from a holder: that of the holder's path or of the log's origin, whichever
// is lower. Control logs have none, because they carry the limits.
func (s *overrideSet) limitFor(id geo.CommitLog, holder geo.Region) rateLimit {
	if id.Control() {
		return rateLimit{}
	}
	ofPath := s.limitOf(holder, id.Log)
	ofOrigin := s.limitOf(id.Origin, id.Log)
	if ofOrigin.rate > 0 && (ofPath.rate == 0 || ofOrigin.rate <= ofPath.rate) {
		return ofOrigin
	}
	return ofPath
}

// limitedDialer dials the holders of one log.
type limitedDialer struct {
	service.Network
	tuning *Tuning
	log    geo.CommitLog
}

// Limiter returns the rate limiter of a transfer from a holder, or nil. Package mirror calls it.
func (d limitedDialer) Limiter(holder geo.Region) *mirror.RateLimiter {
	limit := d.tuning.overrides.limitFor(d.log, holder)
	if limit.rate == 0 {
		return nil
	}
	return d.tuning.limiters.of(limit.key)
}
