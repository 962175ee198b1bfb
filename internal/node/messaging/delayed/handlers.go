package delayed

import "geomq/internal/admin/api"

// Register adds the operations and queries on delayed messages to the admin API.
func (s *Scheduler) Register(h *api.Handlers) {
	api.HandleOperation(h, s.DropLater)
	api.Handle[api.ListDelayed](h, s.Later)
	api.Handle[api.CountDelayed](h, Lifecycle{Scheduler: s}.LaterBacklog)
}
