package queues

import "geomq/internal/admin/api"

// Register adds the operations on queues to the admin API.
func (m *Manager) Register(h *api.Handlers) {
	api.HandleOperation(h, m.Queues)
	api.HandleOperation(h, m.Even)
}
