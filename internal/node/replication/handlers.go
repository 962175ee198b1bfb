package replication

import "geomq/internal/admin/api"

// Register adds the operations on replicas and links to the admin API.
func (mgr *Manager) Register(h *api.Handlers) {
	api.HandleOperation(h, mgr.Repair)
	api.HandleOperation(h, mgr.AcceptGap)
	api.HandleOperation(h, mgr.Tuning.PauseLinks)
	api.HandleOperation(h, mgr.Tuning.SetLinks)
}

// Register adds the operation that lifts a lag limit to the admin API.
func (l LagLimits) Register(h *api.Handlers) {
	api.HandleOperation(h, l.Admit)
}
