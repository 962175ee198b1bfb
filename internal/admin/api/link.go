package api

import (
	"time"

	"geomq/geo"
)

// LinkState is the state of a replication link.
type LinkState string

// Link states, in the order in which a healthy link goes through them.
const (
	LinkConnecting LinkState = "connecting"
	LinkHandshake  LinkState = "handshake"
	LinkStreaming  LinkState = "streaming"
	// LinkWaiting retries automatically. Reason has the last failure.
	LinkWaiting LinkState = "waiting"
	// LinkHalted waits for an operator; Reason says why.
	LinkHalted LinkState = "halted"
	LinkClosed LinkState = "closed"
	// LinkUnreachable is used in a Dashboard for links whose region does not respond.
	LinkUnreachable LinkState = "unheard"
)

// LinkPaused is the Cause of a link that an operator paused.
const LinkPaused = "paused"

// LinkDiskFull is the Cause of a link that is waiting for free disk space.
const LinkDiskFull = "disk"

// Link replicates one CommitLog into one region. Counters are totals since the node that runs the link started.
type Link struct {
	Log geo.LogName `json:"log"`
	// Queue is as in Log. Stream names the CommitLog.
	Queue  string     `json:"queue"`
	Stream string     `json:"stream,omitempty"`
	Origin geo.Region `json:"origin"`
	// NoOrigin is as in Log. Such a link is listed only while it is halted or behind.
	NoOrigin bool `json:"no_origin,omitempty"`
	// From is the source region and To is the replica's region.
	From geo.Region `json:"from"`
	To   geo.Region `json:"to"`
	// Node is the node of To that runs the link.
	Node  string    `json:"node"`
	State LinkState `json:"state"`
	// Cause is a one-word code for why the link is waiting or halted. Reason explains it.
	Cause  string `json:"cause,omitempty"`
	Reason string `json:"reason,omitempty"`
	// Since is when the link entered State. While a link alternates between waiting and connecting, it is the time of the
	// first failure.
	Since time.Time `json:"since,omitzero"`

	// Applied is the replica's last offset. Head is the latest known last offset at From or at the origin.
	Applied geo.Offset `json:"applied"`
	Head    geo.Offset `json:"head"`
	// LagEntries and LagBytes are nil if Head is stale.
	LagEntries *uint64 `json:"lag_entries,omitempty"`
	LagBytes   *uint64 `json:"lag_bytes,omitempty"`
	// LagSeconds is an upper bound on the age of the oldest acknowledged entry that the replica is missing, or nil if
	// unknown. It is based on OriginAsked, the last time that the origin's last offset was reported.
	LagSeconds  *float64  `json:"lag_seconds,omitempty"`
	OriginAsked time.Time `json:"origin_asked,omitzero"`

	Compression string `json:"compression"`
	// Credit is the number of bytes that the sink allows in flight. CreditUsed is the number in flight.
	Credit     uint64 `json:"credit"`
	CreditUsed uint64 `json:"credit_used"`
	// Window is the part of Credit that may currently be on the network.
	Window uint64 `json:"window,omitempty"`
	// MaxRate is the operator's limit, in bytes per second, for this link and those that share the limit. Zero means
	// unlimited.
	MaxRate uint64 `json:"max_rate,omitempty"`
	// RelayLimited is set if that is the limit of the path from a relay, not the one for the origin.
	RelayLimited bool `json:"relay_limited,omitempty"`
	// Settings are the link's effective settings and their sources.
	Settings []LinkSetting `json:"settings,omitempty"`
	// Flow has recent throughput statistics. HeldBack is the bottleneck.
	Flow     *LinkFlow  `json:"flow,omitempty"`
	HeldBack Bottleneck `json:"held_back,omitempty"`
	// Path is the network from From. OriginPath is that from Origin, if the two differ.
	Path       *Path `json:"path,omitempty"`
	OriginPath *Path `json:"origin_path,omitempty"`

	Entries   uint64 `json:"entries"`
	Frames    uint64 `json:"frames"`
	Chunks    uint64 `json:"chunks,omitzero"` // the frames that were stored chunks
	WireBytes uint64 `json:"wire_bytes"`
	RawBytes  uint64 `json:"raw_bytes"`
	// Resent counts entries received again at the same offset. Repeated counts entries whose key also appears at
	// another offset because a producer retried late.
	Resent     uint64 `json:"resent"`
	Repeated   uint64 `json:"repeated"`
	Seals      uint64 `json:"seals"`
	Reconnects uint64 `json:"reconnects"`
	// Refused counts refused frames and entries by cause.
	Refused map[string]uint64 `json:"refused,omitempty"`

	LastHeartbeat time.Time `json:"last_heartbeat,omitzero"`
	RTTSeconds    *float64  `json:"rtt_seconds,omitempty"`

	// OriginHeard is the origin's last heartbeat, regardless of the current source, or its reply to a query if that has
	// a higher offset. It is nil if neither has arrived since the node started.
	OriginHeard *OriginHeartbeat `json:"origin_heard,omitempty"`

	// NotOrigin explains why From is not the origin, if it is not.
	NotOrigin string `json:"not_origin,omitempty"`
	// Holders lists the possible sources, origin first, with the result of the last probe of each.
	Holders []LinkHolder `json:"holders,omitempty"`
	// Switches counts changes of source.
	Switches uint64 `json:"holder_switches"`
	// Missing lists the unavailable offsets of a link halted with cause "trimmed" or "gap".
	Missing geo.Ranges `json:"missing,omitempty"`
}

// OriginHeartbeat is the last heartbeat received from a log's origin.
type OriginHeartbeat struct {
	At time.Time `json:"at"`
	// Last is the log's last offset at that time.
	Last geo.Offset `json:"last"`
	// UnheardEntries estimates, from the write rate, how many entries the origin accepted before its next heartbeat was
	// due. It is not a bound.
	UnheardEntries uint64 `json:"unheard_entries"`
	// WindowSeconds is the time from the replica's newest entry to when that heartbeat was due, or nil if unknown.
	WindowSeconds *float64 `json:"window_seconds,omitempty"`
}

// Control reports whether l replicates a control log.
func (l *Link) Control() bool { return l.Log == geo.ControlLog(l.Origin).Log }

// HasElsewhere reports whether a region other than the origin and to replicates the stream with a lag within the
// tolerance.
func (s *Status) HasElsewhere(stream string, to geo.Region) bool {
	for i := range s.Links {
		l := &s.Links[i]
		if l.Stream == stream && l.To != to && l.Cause != LinkPaused && l.State != LinkHalted && l.LagSeconds != nil && *l.LagSeconds <= s.ToleranceSeconds {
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

// CountLag sets the lag and the head of l from the copies of its origin and its replica. It does nothing unless both are known.
func CountLag(l *Link, origin, replica *Log) {
	if origin == nil || replica == nil || origin.Unknown || replica.Unknown {
		return
	}
	var entries, bytes uint64
	if from := max(l.Applied, replica.Last, max(origin.First, 1)-1); origin.Last > from {
		entries = origin.Epochs.Between(from, origin.Last)
	}
	if origin.Entries > 0 {
		bytes = uint64(float64(entries) * float64(origin.Bytes) / float64(origin.Entries))
	}
	l.LagEntries, l.LagBytes = &entries, &bytes
	l.Head = max(l.Head, origin.Last) // a link that is not running does not learn of new entries
}
