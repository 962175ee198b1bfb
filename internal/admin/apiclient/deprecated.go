package apiclient

import (
	"context"

	"geomq/internal/admin/api"
)

// Deprecated: Use [Client.Delayed].
func (c *Client) Later(ctx context.Context, name string, limit int) (list api.DelayedList, err error) {
	return c.Delayed(ctx, name, limit)
}
