package view

import (
	"context"

	"geomq/broker/log/logstore"
	"geomq/geo"
)

// ownCopy is this broker's copy of a view.
type ownCopy interface {
	Range() geo.Range
	// Missing returns the offsets without a readable entry.
	Missing() (geo.Ranges, error)
	// corruptIn reports whether damage may have caused some of a hole.
	corruptIn(hole geo.Range) bool
	// prepare precedes the search for losses.
	prepare(ctx context.Context) error
	// settle records that some holes need no repair.
	settle(ctx context.Context, holes geo.Ranges) error
}

// storedCopy implements ownCopy.
type storedCopy struct {
	*logstore.Copy
	store *logstore.Store
}

func (m *Manager) storedCopy(id geo.CommitLog) (ownCopy, error) {
	files, err := m.Broker.Store().Copy(id)
	return storedCopy{files, m.Broker.Store()}, err
}

func (c storedCopy) corruptIn(hole geo.Range) bool { return len(c.Damaged().Intersect(hole)) > 0 }

// prepare waits for the other brokers, because they restore entries at their own offsets.
func (c storedCopy) prepare(ctx context.Context) error {
	c.AwaitPeers(ctx)
	return nil
}

func (c storedCopy) settle(ctx context.Context, holes geo.Ranges) error {
	return c.store.Discard(ctx, c.ID, geo.Common(c.Damaged(), holes))
}
