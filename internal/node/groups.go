package node

import (
	"context"
	"encoding/json"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/node/availability/failover"
	"geomq/internal/node/operations/logadmin"
	"geomq/internal/node/operations/settings"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
)

// groupNode implements groups.Node.
type groupNode struct {
	*planner
	users *settings.Users
}

// GroupsOf implements groups.Node.
func (n groupNode) GroupsOf(team string) []string {
	t, _ := n.users.Now().Team(team)
	return t.Groups
}

// groupWriter provides the log operations that consumer groups need.
type groupWriter struct{ logAdmin *logadmin.Service }

func (w groupWriter) Open(log *logs.Log) error {
	_, err := w.logAdmin.OriginLog(log.ID.Stream())
	return err
}

func (w groupWriter) Publish(ctx context.Context, log *logs.Log, subject string, header, body []byte) error {
	_, err := w.logAdmin.Publish(ctx, log, subject, header, body)
	return err
}

func (w groupWriter) Erase(ctx context.Context, s lifecycle.Steps, log *logs.Log, reason string, gone geo.Ranges) error {
	return w.logAdmin.Erase(ctx, s, log, reason, gone)
}

// StartLog starts the workers of a dead-letter log. It does nothing before plan has run.
func (n groupNode) StartLog(dead configs.Log) {
	if len(n.workers.all()) == 0 {
		return
	}
	if err := n.startLog(dead); err != nil {
		n.shared.Log.Error("could not start a dead-letter log", "log", dead.Name, "error", err)
	}
	n.metadata.sequences.Wake()
}

// SendUpdate sends an update to all nodes of a region and returns one reply.
func (n groupNode) SendUpdate(ctx context.Context, region geo.Region, update []byte) ([]byte, error) {
	text, err := json.Marshal(groupMessage(n.components.failover, update))
	if err != nil {
		return nil, err
	}
	reply, err := n.shared.Network.Notify(ctx, region, text)
	var m failover.Message
	if err == nil {
		err = json.Unmarshal(reply, &m)
	}
	n.components.failover.Adopt(m)
	return m.Groups, err
}

func groupMessage(regions *failover.Controller, update []byte) failover.Message {
	m := regions.NewMessage()
	m.Groups = update
	return m
}
