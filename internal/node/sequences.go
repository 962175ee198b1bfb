package node

import (
	"context"
	"slices"

	"geomq/configs"
	"geomq/geo/control"
	"geomq/internal/node/replication/controllog"
)

// sequenceNode implements sequences.Node.
type sequenceNode struct{ *planner }

func (s sequenceNode) Sources() []configs.Log {
	return slices.Concat(s.shared.Settings.Current().Logs, s.metadata.deadLetterLogs.All())
}

func (s sequenceNode) ReadControlLogs(ctx context.Context, each func(control.Record)) error {
	return controllog.Copies{Shared: s.shared}.Read(ctx, each)
}

func (s sequenceNode) StartLog(ctx context.Context, log configs.Log) error {
	if err := s.prepareLog(ctx, log); err != nil {
		return err
	}
	return s.startLog(log)
}
