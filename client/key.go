package client

import (
	"strings"
	"sync/atomic"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/internal/logstream"
)

// keyRules records which part of a message is the key in each log of a region. It is safe for concurrent use.
//
// Only an origin's stream has that setting in its metadata, so replicas use the setting of the region's own origin.
type keyRules struct {
	byLog atomic.Pointer[map[geo.LogName]geo.Spread]
}

// update reads the rules from a list of the region's streams. It keeps the rules of logs whose origin is not listed,
// since its broker may be down. Calls must not overlap.
func (k *keyRules) update(streams []*jetstream.StreamInfo) {
	byLog := map[geo.LogName]geo.Spread{}
	for _, info := range streams {
		id, err := geo.ParseCommitLog(info.Config.Name)
		if err == nil && !logstream.IsReplica(&info.Config) && !byLog[id.Log].Several() {
			byLog[id.Log] = logstream.Spread(&info.Config)
		}
	}
	if previous := k.byLog.Load(); previous != nil {
		for log, spread := range *previous {
			if _, listed := byLog[log]; !listed {
				byLog[log] = spread
			}
		}
	}
	k.byLog.Store(&byLog)
}

// keyOf returns the key of r as a message of log: see Received.Key.
func (k *keyRules) keyOf(log geo.LogName, r *Received) string {
	byLog := k.byLog.Load()
	if byLog == nil {
		return ""
	}
	spread, known := (*byLog)[log]
	switch {
	case !known:
		return ""
	case spread.Header != "":
		return r.Header.Get(spread.Header)
	case spread.Key == 0:
		return r.Subject
	}
	position := 0
	for token := range strings.SplitSeq(r.Subject, ".") {
		position++
		if position == spread.Key {
			return unescapeKey(token)
		}
	}
	return ""
}

// unescapeKey reverses Token. It returns a token unchanged if Token truncated it or did not produce it.
func unescapeKey(token string) string {
	if strings.Contains(token, "%") {
		if key, err := Untoken(token); err == nil {
			return key
		}
	}
	return token
}
