package api

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/states"
)

// Dashboard is the dashboard's summary of a deployment. It aggregates all logs per pair of regions, so it stays small with
// thousands of logs.
type Dashboard struct {
	At time.Time `json:"at"`
	// Region and Node identify the node that responded.
	Region           geo.Region        `json:"region"`
	Node             string            `json:"node"`
	ToleranceSeconds float64           `json:"tolerance_seconds"`
	Regions          []DashboardRegion `json:"regions"`
	Witnesses        []Witness         `json:"witnesses,omitempty"`
	Copies           []DashboardLinks  `json:"copies"`
	Verdict          Assessment        `json:"verdict"`
	Problems         []string          `json:"problems,omitempty"`
}

// DashboardRegion is one region of a Dashboard.
type DashboardRegion struct {
	Name     geo.Region      `json:"name"`
	State    RegionState     `json:"state"`
	Standing states.Decision `json:"standing"`
	// Nodes is the number of known nodes and Answering the number that respond.
	Nodes     int `json:"nodes"`
	Answering int `json:"answering"`
	// Logs is the number of CommitLogs that the region writes. Written is the total number of entries ever written to
	// them.
	Logs    int        `json:"logs"`
	Written geo.Offset `json:"written"`
	// FreeRatio is the free fraction of the region's fullest disk, or nil if unknown.
	FreeRatio *float64 `json:"free_ratio,omitempty"`
}

// DashboardLinks summarizes replication from one region to another.
type DashboardLinks struct {
	From geo.Region `json:"from"` // the logs' origin
	To   geo.Region `json:"to"`
	Logs int        `json:"logs"`
	// State is the worst link state and Reason comes from a link in that state. Halted counts the links that need an
	// operator.
	State  LinkState `json:"state"`
	Halted int       `json:"halted,omitempty"`
	// Paused counts the links that an operator paused.
	Paused int    `json:"paused,omitempty"`
	Reason string `json:"reason,omitempty"`
	// LagSeconds is the highest lag, or nil if any link's lag is unknown. Furthest is the stream of that link.
	LagSeconds *float64 `json:"lag_seconds,omitempty"`
	Furthest   string   `json:"furthest,omitempty"`
	// LagEntries and LagBytes are the sums of the known lags.
	LagEntries uint64 `json:"lag_entries"`
	LagBytes   uint64 `json:"lag_bytes"`
	// Entries and WireBytes are totals since the nodes that run the links started.
	Entries   uint64 `json:"entries"`
	WireBytes uint64 `json:"wire_bytes"`
	// RTTSeconds is the longest round trip, nil if unknown.
	RTTSeconds *float64 `json:"rtt_seconds,omitempty"`
	// Path is the direct path, as the node of the link with the highest lag measures it.
	Path *Path `json:"path,omitempty"`
	// MaxRate is the operator's rate limit in bytes per second, or 0.
	MaxRate uint64 `json:"max_rate,omitempty"`
	// HeldBack explains the bottleneck.
	HeldBack *Explanation `json:"held_back,omitempty"`
}

// Dashboard returns the dashboard summary of s.
func (s *Status) Dashboard() Dashboard {
	d := Dashboard{
		At: s.At, Region: s.Region, Node: s.Node, ToleranceSeconds: s.ToleranceSeconds,
		Regions: []DashboardRegion{}, Witnesses: s.Witnesses, Copies: []DashboardLinks{}, Verdict: s.Verdict, Problems: s.Problems,
	}
	for _, r := range s.Regions {
		if !IsWitness(s, r.Name) {
			d.Regions = append(d.Regions, s.dashboardRegion(r))
		}
	}
	all := *s
	all.Links = slices.Concat(s.Links, s.unreachableLinks())
	for _, l := range all.Links {
		if l.Log.Internal() {
			continue
		}
		at := slices.IndexFunc(d.Copies, func(c DashboardLinks) bool { return c.From == l.Origin && c.To == l.To })
		if at < 0 {
			at = len(d.Copies)
			var none float64
			d.Copies = append(d.Copies, DashboardLinks{From: l.Origin, To: l.To, State: l.State, Reason: l.Reason, LagSeconds: &none})
		}
		d.Copies[at].add(l, l.Stream)
	}
	for i := range d.Copies {
		d.Copies[i].HeldBack = all.explain(d.Copies[i].From, d.Copies[i].To)
	}
	slices.SortFunc(d.Copies, func(a, b DashboardLinks) int { return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.To, b.To)) })
	return d
}

func (s *Status) dashboardRegion(r Region) DashboardRegion {
	d := DashboardRegion{Name: r.Name, State: r.State, Standing: r.Standing, Nodes: len(r.Nodes)}
	for _, n := range r.Nodes {
		if n.Answering {
			d.Answering++
		}
	}
	for _, l := range s.Logs {
		if l.Region == r.Name && l.Origin == r.Name && !l.Log.Internal() {
			d.Logs++
			d.Written += l.Last
		}
	}
	for _, disk := range s.Disks {
		if free, known := disk.Ratio(); known && disk.Region == r.Name && (d.FreeRatio == nil || free < *d.FreeRatio) {
			d.FreeRatio = &free
		}
	}
	return d
}

// linkStates lists all states, worst first.
var linkStates = []LinkState{LinkHalted, LinkUnreachable, LinkWaiting, LinkClosed, LinkConnecting, LinkHandshake, LinkStreaming}

func (d *DashboardLinks) add(l Link, stream string) {
	d.Logs++
	d.Entries += l.Entries
	d.WireBytes += l.WireBytes
	if l.State == LinkHalted {
		d.Halted++
	}
	if l.Cause == LinkPaused {
		d.Paused++
	}
	if slices.Index(linkStates, l.State) < slices.Index(linkStates, d.State) {
		d.State, d.Reason = l.State, l.Reason
	}
	d.MaxRate = max(d.MaxRate, l.MaxRate)
	if l.LagEntries != nil {
		d.LagEntries += *l.LagEntries
	}
	if l.LagBytes != nil {
		d.LagBytes += *l.LagBytes
	}
	if l.RTTSeconds != nil && (d.RTTSeconds == nil || *l.RTTSeconds > *d.RTTSeconds) {
		d.RTTSeconds = l.RTTSeconds
	}
	if d.LagSeconds != nil && (l.LagSeconds == nil || *l.LagSeconds >= *d.LagSeconds) {
		d.LagSeconds, d.Furthest = l.LagSeconds, stream
		d.Path = DirectPath(&l)
	}
}

// unreachableLinks synthesizes the links of regions that do not respond from other regions' logs. Otherwise their
// replicas would seem not to exist.
func (s *Status) unreachableLinks() (all []Link) {
	if s.Scope != ScopeAll { // a node reports only its own region's links
		return nil
	}
	unreachable := slices.DeleteFunc(slices.Clone(s.Regions), func(r Region) bool { return r.State == RegionUp || IsWitness(s, r.Name) })
	if len(unreachable) == 0 {
		return nil
	}
	result := map[copyID]bool{}
	for _, l := range s.Links {
		result[copyID{l.Stream, l.To}] = true
	}
	for _, r := range unreachable {
		for _, l := range s.Logs {
			into := copyID{l.Stream, r.Name}
			if l.Log.Internal() || l.NoOrigin || l.Origin == r.Name || result[into] || !slices.Contains(l.Regions, r.Name) {
				continue
			}
			result[into] = true
			all = append(all, Link{
				Log: l.Log, Queue: l.Queue, Stream: l.Stream, Origin: l.Origin, From: l.Origin, To: r.Name,
				State: LinkUnreachable, Reason: r.unreachableText(), HeldBack: HeldByRegion,
			})
		}
	}
	return all
}

// unreachableText describes why and since when the region is unreachable, and what to do.
func (r *Region) unreachableText() string {
	switch {
	case r.State == RegionSlow:
		return fmt.Sprintf("%s responds too slowly: try again", r.Name)
	case !r.Stopped.IsZero():
		return fmt.Sprintf("%s was shut down cleanly at %s: start its nodes to resume", r.Name, r.Stopped.UTC().Format(time.RFC3339))
	case r.Standing.State == states.Suspect: // this is not a decision, so Since does not apply to it
		return fmt.Sprintf("%s; start its nodes, or check the network", r.Standing)
	case r.Standing.State == states.Down && !r.Standing.Since.IsZero():
		return fmt.Sprintf("%s has been down since %s: start its nodes, or check the network", r.Name, r.Standing.Since.UTC().Format(time.RFC3339))
	}
	return fmt.Sprintf("%s does not respond: start its nodes, or check the network", r.Name)
}

// copyID identifies one region's copy of a CommitLog.
type copyID struct {
	stream string
	region geo.Region
}
