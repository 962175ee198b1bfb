package groups

import "geomq/internal/admin/api"

// Register adds the operations and queries on consumer groups to the admin API.
func (o Operations) Register(h *api.Handlers) {
	api.HandleOperation(h, o.CreateGroup)
	api.HandleOperation(h, o.DeleteGroup)
	api.HandleOperation(h, o.ResetGroup)
	api.HandleOperation(h, o.AdoptGroup)
	api.HandleOperation(h, o.AcceptGroupLoss)
	api.HandleOperation(h, o.RepublishDead)
	api.HandleOperation(h, o.RetryDead)
	api.Handle[api.ListGroups](h, o.Groups)
	api.Handle[api.ListDeadLetters](h, o.DeadLetters)
	api.Handle[api.ListDurables](h, o.Durables)
}
