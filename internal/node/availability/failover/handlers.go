package failover

import "geomq/internal/admin/api"

// Register adds the operations on regions to the admin API.
func (c *Controller) Register(h *api.Handlers) {
	api.HandleOperation(h, c.AddRegion)
	api.HandleOperation(h, c.DrainRegion)
	api.HandleOperation(h, c.RemoveRegion)
	api.HandleOperation(h, c.RebuildRegion)
	api.HandleOperation(h, c.Failover)
	api.HandleOperation(h, c.Failback)
}
