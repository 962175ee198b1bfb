package broker

import (
	"context"

	"geomq/geo"
)

// holeRecords is implemented by the catalog of a node, which stores the reasons for holes.
type holeRecords interface {
	Explained(ctx context.Context, id geo.CommitLog) (geo.Ranges, error)
}

// holeReasons implements part.Reasons. At a broker without a node, every absent entry counts as deleted.
type holeReasons struct{ b *Broker }

func (h holeReasons) Explained(ctx context.Context, id geo.CommitLog) (geo.Ranges, error) {
	if records, ok := h.b.cfg.Catalog.(holeRecords); ok {
		return records.Explained(ctx, id)
	}
	store, err := h.b.store.Open(id)
	if err != nil {
		return nil, err
	}
	return store.Holes()
}

func (h holeReasons) Suspect(id geo.CommitLog, _ geo.Offset) { h.b.store.Suspect(id) }
