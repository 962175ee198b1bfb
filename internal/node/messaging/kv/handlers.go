package kv

import "geomq/internal/admin/api"

// Register adds the operations on buckets to the admin API.
func (mgr *Manager) Register(h *api.Handlers) {
	api.HandleOperation(h, mgr.CreateBucket)
	api.HandleOperation(h, mgr.MoveBucket)
	api.HandleOperation(h, mgr.DeleteBucket)
}
