package node

import (
	"context"
	"slices"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/gossip"
)

// sequenceNode implements sequences.Node.
type sequenceNode struct{ node *Node }

func (s sequenceNode) Sources() []configs.Log {
	return slices.Concat(s.node.config().Logs, s.node.deadLetterLogs.All())
}

func (s sequenceNode) ReadControlLogs(ctx context.Context, each func(control.Record)) error {
	return newControlLogs(s.node).Read(ctx, each)
}

func (s sequenceNode) InGossip(region geo.Region, name string) bool {
	known := slices.Concat(s.node.members.Region(region), s.node.members.Gone(region))
	return slices.ContainsFunc(known, func(m gossip.Node) bool { return m.Name == name })
}

func (s sequenceNode) StartLog(ctx context.Context, log configs.Log) error {
	if err := s.node.prepareLog(ctx, log); err != nil {
		return err
	}
	return s.node.startLog(log)
}
