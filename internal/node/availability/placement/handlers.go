package placement

import "geomq/internal/admin/api"

// Register adds the operations on brokers to the admin API.
func (b *Balancer) Register(h *api.Handlers) {
	remover := &Remover{Shared: b.Shared, Balancer: b}
	api.HandleOperation(h, b.Drain)
	api.HandleOperation(h, remover.Evacuate)
	api.HandleOperation(h, remover.RemoveBroker)
}
