package view

import (
	"context"
	"fmt"
	"slices"

	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
)

// Name implements lifecycle.Feature.
func (m *Manager) Name() string { return "views" }

// HandOver implements lifecycle.Feature. Each region builds its own view.
func (m *Manager) HandOver(context.Context) error { return nil }

// Recovery implements lifecycle.Feature.
func (m *Manager) Recovery(log *logs.Log) string {
	if now, _ := m.Configured.Named(log.ID.Log); !now.View {
		return ""
	}
	return fmt.Sprintf("%s keeps the entries that it has merged; to rebuild it, reload without view: true and then with it", viewOf(log.ID.Log))
}

// Assess implements lifecycle.Feature.
func (m *Manager) Assess(_ context.Context, op lifecycle.Operation) (all []lifecycle.Consequence, err error) {
	for _, log := range m.Configured.All() {
		switch {
		case !log.View || !slices.Contains(log.Regions, op.Region):
		case op.Kind == lifecycle.RegionRebuild:
			all = append(all, lifecycle.Noticef("%s in %s is rebuilt with different offsets; recreate its consumers", viewOf(log.Name), op.Region))
		}
	}
	return all, nil
}
