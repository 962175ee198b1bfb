package node

import (
	"context"

	"geomq/admin"
	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/groups"
	"geomq/internal/lifecycle"
	"geomq/internal/logs"
)

// groupOperations is the admin API of consumer groups.
type groupOperations interface {
	admin.GroupService
	admin.GroupRecoverer
	admin.GroupAdopter
}

// groupRegions provides the state of regions to consumer groups.
type groupRegions struct{ node *Node }

func (r groupRegions) Standings() (states.Table, <-chan struct{}) { return r.node.regions.Standings() }
func (r groupRegions) Silent() []geo.Region                       { return r.node.regions.Silent() }
func (r groupRegions) Learn(ctx context.Context)                  { r.node.regions.Learn(ctx) }

// groupCatalog tells the broker which consumers belong to groups.
type groupCatalog struct{ *Node }

// groupNames returns the names of the known consumer groups.
func (n groupCatalog) groupNames() (names []string) {
	known, _ := n.positions.Definitions()
	for _, g := range known {
		if !g.Deleted {
			names = append(names, g.Name)
		}
	}
	return names
}

func (n groupCatalog) adopter() groups.Adopter {
	return groups.Adopter{Operations: groups.Operations{Coordinator: n.groups}}
}

// GroupsOf implements groups.Teams.
func (n groupCatalog) GroupsOf(team string) []string {
	t, _ := n.users.Now().Team(team)
	return t.Groups
}

// isGroup reports whether a consumer group of that name consumes the stream.
func (n groupCatalog) isGroup(stream, name string) bool {
	id, err := geo.ParseCommitLog(stream)
	g := n.positions.Definition(name)
	if err != nil || id.Origin == logs.ViewRegion || g == nil || g.Deleted {
		return false
	}
	log, _ := n.logs.Named(id.Log)
	return g.Consumes(log.Topics) || n.dead.Retries(&log, g) != nil
}

// groupWriter provides the log operations that consumer groups need.
type groupWriter struct{ node *Node }

func (o groupWriter) Open(log *logs.Log) error {
	_, err := o.node.ledger.Own(log.ID.Stream())
	return err
}

func (o groupWriter) Publish(ctx context.Context, log *logs.Log, subject string, header, body []byte) error {
	_, err := o.node.ledger.Publish(ctx, log, subject, header, body)
	return err
}

func (o groupWriter) Erase(ctx context.Context, s lifecycle.Steps, log *logs.Log, reason string, gone geo.Ranges) error {
	return o.node.ledger.Erase(ctx, s, log, reason, gone)
}
