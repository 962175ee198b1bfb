package node

import (
	"context"

	"geomq/admin"
	"geomq/geo"
	"geomq/internal/feature/groups"
	"geomq/internal/service/logs"
)

// migrationNode adapts a Node for package migrate.
type migrationNode struct {
	*workerSet
	node *Node
}

func (n migrationNode) BeginDeletion(ctx context.Context, log *logs.Log) (end func(), err error) {
	return n.node.workerOf(log).origin.BeginDeletion(ctx)
}

func (n migrationNode) ResetGroup(ctx context.Context, group string, log geo.CommitLog, at geo.Offset) error {
	_, err := groups.Operations{Coordinator: n.node.groups}.ResetGroup(ctx, admin.ResetGroupRequest{Name: group, Log: log.Stream(), Offset: at}, func(admin.Step) {})
	return err
}
