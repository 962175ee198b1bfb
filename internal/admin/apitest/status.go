// Package apitest builds values of api.Status and api.Handlers for tests.
package apitest

import (
	"time"

	"geomq/geo"
	"geomq/internal/admin/api"
)

// StatusTime is the time of the Status that ThreeRegionStatus returns.
var StatusTime = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

// ThreeRegionStatus returns the Status of three reachable, empty regions.
func ThreeRegionStatus(change ...func(*api.Status)) api.Status {
	s := api.Status{At: StatusTime, Region: "us-east", Node: "n1", Scope: api.ScopeAll}
	for _, name := range []geo.Region{"us-east", "eu-west", "ap-south"} {
		s.Regions = append(s.Regions, api.Region{Name: name, Configured: true, State: api.RegionUp})
	}
	for _, c := range change {
		c(&s)
	}
	return s
}

// Held adds region's copy of ORDERS@us-east.
func Held(region geo.Region, last geo.Offset, change ...func(*api.Log)) func(*api.Status) {
	return func(s *api.Status) {
		l := api.Log{Log: "ORDERS", Queue: "0", Origin: "us-east", Region: region, Role: api.RoleReplica, Stream: "ORDERS@us-east",
			Regions: []geo.Region{"us-east", "eu-west", "ap-south"}, First: 1, Last: last, Entries: uint64(last), State: api.LogOpen}
		if region == l.Origin {
			l.Role = api.RoleOrigin
		}
		for _, c := range change {
			c(&l)
		}
		s.Logs = append(s.Logs, l)
	}
}

// Pulled adds the link of ORDERS@us-east into region.
func Pulled(region geo.Region, applied, head geo.Offset, lag *float64, change ...func(*api.Link)) func(*api.Status) {
	return func(s *api.Status) {
		l := api.Link{Log: "ORDERS", Queue: "0", Stream: "ORDERS@us-east", Origin: "us-east", From: "us-east", To: region, State: api.LinkStreaming, Applied: applied, Head: head}
		if lag != nil {
			l.LagEntries, l.LagSeconds = new(uint64(head-applied)), lag
		}
		for _, c := range change {
			c(&l)
		}
		s.Links = append(s.Links, l)
	}
}

// Local makes a Status that of one node.
func Local(s *api.Status) { s.Scope = api.ScopeLocal }

// Peer returns a node that responds.
func Peer(region, name string) api.Node {
	return api.Node{Region: geo.Region(region), Name: name, Answering: true}
}

// Confirmed gives a log the option confirm, and RPO 0 since a minute ago. A replica's state is a reported one.
func Confirmed(change ...func(*api.Confirmation)) func(*api.Log) {
	return func(l *api.Log) {
		l.Confirm = &api.Confirmation{
			Regions: 1, Fallback: "refuse", State: api.ConfirmSynchronous, RPOZero: true, Since: StatusTime.Add(-time.Minute), Reported: l.Role == api.RoleReplica,
		}
		for _, c := range change {
			c(l.Confirm)
		}
	}
}

// FromEvent marks a state as reported by the origin's event.
func FromEvent(c *api.Confirmation) { c.Reported = true }

// Asynchronous makes a log fall back to asynchronous replication.
func Asynchronous(c *api.Confirmation) {
	c.State = api.ConfirmAsynchronous
	c.RPOZero = false
	c.Why = "it has no link to eu-west"
	c.Unconfirmed = geo.Range{First: 6, Last: 9}
}
