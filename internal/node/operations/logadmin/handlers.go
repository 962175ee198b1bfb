package logadmin

import "geomq/internal/admin/api"

// Register adds the operations and queries on logs and the ledger to the admin API.
func (svc *Service) Register(h *api.Handlers) {
	api.HandleOperation(h, svc.Purge)
	api.HandleOperation(h, svc.Delete)
	api.HandleOperation(h, svc.Republish)
	api.HandleOperation(h, svc.Replay)
	api.HandleOperation(h, svc.PublishMessage)
	api.HandleOperation(h, svc.DropDead)
	api.Handle[api.ListMessages](h, svc.Messages)
	api.Handle[api.ReadEntry](h, svc.Entry)
	api.Handle[api.ReadDigests](h, svc.Digests)
	api.Handle[api.ReadCopyDigests](h, svc.CopyDigests)
	api.Handle[api.ListLedger](h, svc.LedgerEntries)
	api.Handle[api.ReadLedgerEntry](h, svc.LedgerEntry)
}

// Register adds the retirement and removal of logs to the admin API.
func (r *RetiredLogs) Register(h *api.Handlers) {
	api.HandleOperation(h, r.RetireLog)
	api.HandleOperation(h, r.RemoveLog)
}
