package node

import (
	"context"

	"geomq/admin"
	"geomq/geo"
	"geomq/node/groups"
	"geomq/node/logs"
)

// migrationNode adapts a Node for package taking, which migrates streams into logs.
type takingNode struct{ node *Node }

func (t takingNode) Written(log geo.LogName) []*logs.Log { return retiredNode(t).Written(log) }

func (t takingNode) BeginDeletion(ctx context.Context, log *logs.Log) (end func(), err error) {
	return t.node.dutyOf(log).origin.BeginDeletion(ctx)
}

func (t takingNode) ResetGroup(ctx context.Context, group string, log geo.CommitLog, at geo.Offset) error {
	_, err := groups.Orders{Keeper: t.node.groups}.ResetGroup(ctx, admin.ResetGroupOrder{Name: group, Log: log.Stream(), Offset: at}, func(admin.Step) {})
	return err
}
