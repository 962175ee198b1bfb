package node

import (
	"context"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/node/messaging/groups"
)

// migrationNode implements migrate.Node.
type migrationNode struct {
	*workerSet
	*planner
}

func (n migrationNode) ResetGroup(ctx context.Context, group string, log geo.CommitLog, at geo.Offset) error {
	op := api.ResetGroupRequest{Name: group, Log: log.Stream(), Offset: at}
	_, err := groups.Operations{Coordinator: n.components.groups}.ResetGroup(ctx, op, func(api.Step) {})
	return err
}
