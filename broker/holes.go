package broker

import (
	"context"

	"geomq/broker/log/logstore"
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

func (h holeReasons) Suspect(id geo.CommitLog, offset geo.Offset) {
	h.b.Suspect(id, offset)
}

// Suspect has the entries around an offset of this broker's copy checked and repaired.
func (b *Broker) Suspect(id geo.CommitLog, offset geo.Offset) {
	b.store.Suspect(id)
}

// Store returns the storage of the logs.
func (b *Broker) Store() *logstore.Store { return b.store }
