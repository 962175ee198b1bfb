package export

import "geomq/internal/admin/api"

// Register adds the queries of a backup to the admin API.
func (s Saver) Register(h *api.Handlers) {
	api.Handle[api.DescribeBackup](h, s.Saved)
	api.Handle[api.DescribeStream](h, s.SavedStream)
	api.Handle[api.ExportMessages](h, s.SavedMessages)
}
