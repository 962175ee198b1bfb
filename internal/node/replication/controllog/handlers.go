package controllog

import "geomq/internal/admin/api"

// Register adds the list of events to the admin API.
func (a Archive) Register(h *api.Handlers) {
	api.Handle[api.ListEvents](h, a.Events)
}
