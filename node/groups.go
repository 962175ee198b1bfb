package node

import (
	"context"
	"encoding/json"
	"path/filepath"

	"geomq/admin"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/feature/failover"
	"geomq/internal/feature/groups"
	"geomq/internal/service/lifecycle"
	"geomq/internal/service/logs"
)

// groupOperations is the admin API of consumer groups.
type groupOperations interface {
	admin.GroupService
	admin.GroupRecoverer
	admin.GroupAdopter
	admin.GroupDowngrader
}

// groupNode implements groups.Node, and tells the broker which consumers belong to groups.
type groupNode struct{ *Node }

// groupNames returns the names of the known consumer groups.
func (n groupNode) groupNames() (names []string) {
	known, _ := n.positions.Definitions()
	for _, g := range known {
		if !g.Deleted {
			names = append(names, g.Name)
		}
	}
	return names
}

// GroupsOf implements groups.Node.
func (n groupNode) GroupsOf(team string) []string {
	t, _ := n.users.Now().Team(team)
	return t.Groups
}

// isGroup reports whether a consumer group of that name consumes the stream.
func (n groupNode) isGroup(stream, name string) bool {
	id, err := geo.ParseCommitLog(stream)
	g := n.positions.Definition(name)
	if err != nil || id.Origin == logs.ViewRegion || g == nil || g.Deleted {
		return false
	}
	log, _ := n.logs.Named(id.Log)
	return g.Consumes(log.Topics) || n.deadLetterLogs.Retries(&log, g) != nil
}

// groupWriter provides the log operations that consumer groups need.
type groupWriter struct{ node *Node }

func (w groupWriter) Open(log *logs.Log) error {
	_, err := w.node.logAdmin.OriginLog(log.ID.Stream())
	return err
}

func (w groupWriter) Publish(ctx context.Context, log *logs.Log, subject string, header, body []byte) error {
	_, err := w.node.logAdmin.Publish(ctx, log, subject, header, body)
	return err
}

func (w groupWriter) Erase(ctx context.Context, s lifecycle.Steps, log *logs.Log, reason string, gone geo.Ranges) error {
	return w.node.logAdmin.Erase(ctx, s, log, reason, gone)
}

// StartLog starts the workers of a dead-letter log. It does nothing before plan has run.
func (n groupNode) StartLog(dead configs.Log) {
	if len(n.workers.all()) == 0 {
		return
	}
	if err := n.startLog(dead); err != nil {
		n.log.Error("could not start a dead-letter log", "log", dead.Name, "error", err)
	}
	n.sequences.Wake()
}

// SendUpdate sends an update to all nodes of a region and returns one reply.
func (n groupNode) SendUpdate(ctx context.Context, region geo.Region, update []byte) ([]byte, error) {
	text, err := json.Marshal(n.groupMessage(update))
	if err != nil {
		return nil, err
	}
	reply, err := n.dialer.Notify(ctx, region, text)
	var m failover.Message
	if err == nil {
		err = json.Unmarshal(reply, &m)
	}
	n.failover.Adopt(m)
	return m.Groups, err
}

// loadGroups loads the saved group state. It returns the groups that are assigned to one region at a time, whose
// members must wait from the moment the broker starts.
func loadGroups(n *Node) (assigned []string) {
	if err := n.positions.Load(filepath.Join(n.cfg.Data, groups.File)); err != nil {
		n.log.Warn("could not load consumer group positions; using those of other regions", "error", err)
	}
	known, _ := n.positions.Definitions()
	n.deadLetterLogs.Ensure(known)
	return groups.ScopeOnce(known)
}
