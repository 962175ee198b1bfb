package status

import (
	"math"
	"time"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/mirror"
)

// Links describes this node's links. A slave's replication from its master is shown with the log instead, because it
// does not protect against the loss of the region.
func (c *Collector) Links() []api.Link { return Links(c.Workers.StatusLogs(), c.Config.Node) }

// Links describes the links of the given logs, even while the node is starting.
func Links(all []*Log, node string) []api.Link {
	var links []api.Link
	for _, d := range all {
		if d.IsOwn() || !d.Leads.Load() {
			continue
		}
		link := d.showLink(node)
		link.NoOrigin = d.NoOrigin()
		if !link.NoOrigin || link.State == api.LinkHalted || link.Applied < link.Head { // otherwise there is nothing to replicate
			links = append(links, link)
		}
	}
	return links
}

// showLink describes the log's link, including why it is not running.
func (l *Log) showLink(node string) api.Link {
	status := l.Link.Status()
	link := describeLink(status, node)
	link.Queue, link.Stream = l.Queue.Label(), l.ID.Stream()
	if why, cause, since := l.Copy.WaitReason(); why != "" && link.State != api.LinkStreaming {
		link.State = api.LinkWaiting
		link.Cause = cause
		link.Reason = why
		link.Since = since
		link.Missing = nil
	}
	l.Tuner.Show(&link, status.Flow)
	return link
}

func describeLink(s mirror.LinkStatus, node string) api.Link {
	link := api.Link{
		Log: s.Log.Log, Origin: s.Log.Origin, From: s.From, To: s.To, Node: node,
		State: api.LinkState(s.State), Cause: string(s.Cause), Reason: s.Reason, Since: s.Since, Applied: s.Applied, Head: max(s.Head.Last, s.Applied),
		Compression: s.Codec.String(), Credit: s.Credit, CreditUsed: s.Used, Window: s.Window,
		Entries: s.Entries, Frames: s.Frames, Chunks: s.Chunks, WireBytes: s.Wire, RawBytes: s.Raw,
		Resent: s.Resent, Repeated: s.Repeated, Seals: s.Seals, LastHeartbeat: s.HeadAt,
		NotOrigin: s.Why, Switches: s.Switches, Missing: s.MissingOffsets(),
	}
	if heard := lastSeen(&s); !heard.At.IsZero() {
		link.OriginHeard = &api.OriginHeartbeat{At: heard.At, Last: heard.Last, UnheardEntries: heard.Unheard}
		if heard.Window > 0 {
			seconds := heard.Window.Seconds()
			link.OriginHeard.WindowSeconds = &seconds
		}
	}
	for _, h := range s.Holders {
		holder := describeHolder(h)
		if h.Region == s.From && s.State == mirror.StateStreaming {
			holder.Problem = "" // the problem predates the current session
		}
		link.Holders = append(link.Holders, holder)
	}
	if s.RoundTrip > 0 {
		seconds := s.RoundTrip.Seconds()
		link.RTTSeconds = &seconds
	}
	if s.Sessions > 0 {
		link.Reconnects = s.Sessions - 1
	}
	if entries, bytes, ok := s.Lag(); ok {
		link.LagEntries, link.LagBytes = &entries, &bytes
	}
	if !s.Asked.IsZero() {
		seconds := s.Age.Seconds()
		link.LagSeconds, link.OriginAsked = &seconds, s.Asked
	}
	if len(s.Refused) > 0 {
		link.Refused = make(map[string]uint64, len(s.Refused))
		for cause, count := range s.Refused {
			link.Refused[string(cause)] = count
		}
	}
	return link
}

const (
	// queryInterval is how often a replica queries its origin's last offset.
	queryInterval = time.Second
	// maxHeartbeatAge is how much older than the latest query a heartbeat may be for its write rate to count.
	maxHeartbeatAge = 3 * time.Second
)

// lastSeen returns the most advanced known state of the origin. Heartbeats stop while a link is paused, and are late on a
// saturated path. The queries for the origin's last offset continue, so they may know of a larger backlog.
func lastSeen(s *mirror.LinkStatus) geo.LastHeartbeat {
	seen := s.Heard
	if s.End > seen.Last || seen.At.IsZero() {
		if s.EndAt.Sub(seen.At) > maxHeartbeatAge {
			seen.Unheard = uint64(math.Round(s.Flow.Written * queryInterval.Seconds()))
		}
		seen.At = s.EndAt
		seen.Last = s.End
	}
	if s.End > s.Applied && !s.Asked.IsZero() {
		lagAtQuery := s.Age - time.Since(s.Asked)
		seen.Window = max(seen.Window, lagAtQuery+queryInterval)
	}
	return seen
}

func describeHolder(h mirror.HolderStatus) api.LinkHolder {
	holder := api.LinkHolder{Region: h.Region, Last: h.Last, Asked: h.At, Problem: h.Avoided, Avoided: h.AvoidedUntil}
	switch {
	case holder.Problem == "" && !h.At.IsZero() && !h.Told:
		holder.Problem = "it did not respond"
	case holder.Problem == "" && h.Told && !h.Ready:
		holder.Problem = "it does not serve the log yet"
	}
	if h.Told {
		seconds := h.RoundTrip.Seconds()
		holder.RTTSeconds = &seconds
	}
	return holder
}
