package migrate

import "geomq/internal/admin/api"

// Register adds the migration of streams to the admin API.
func (m *Migrator) Register(h *api.Handlers) {
	api.HandleOperation(h, m.TakeLog)
}
