package events

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"geomq/admin"
	"geomq/geo/control"
)

// Archive shows recent events to people, and records their orders.
type Archive struct {
	Recent *Recent
	Log    *slog.Logger
	// Record writes into the region's control log.
	Record func(control.Record) (written <-chan struct{})
}

var _ admin.OrderKeeper = Archive{}

// KeepOrder implements admin.OrderKeeper. Each order has a key of its own: a person who looks
// back wants to see the one that was broken off, too. Those about regions are rare, and kept for good.
func (a Archive) KeepOrder(r admin.OrderRecord) {
	payload, err := json.Marshal(r)
	if err != nil {
		a.Log.Error("the record of an order can't be written", "order", r.String(), "error", err)
		return
	}
	kind := control.OrderGiven
	if first, _, _ := strings.Cut(r.Verb, " "); slices.Contains([]string{"region", "failover", "failback"}, first) {
		kind = control.RegionOrder
	}
	a.Record(control.Record{
		Kind: kind, Key: fmt.Sprintf("%s/%s/%s/%s", kind, r.Region, r.Verb, r.Began.Format(time.RFC3339Nano)), Log: r.Log,
		Text: r.String(), Payload: control.Payload(payload),
	})
}

// Events implements admin.Archive.
func (a Archive) Events(_ context.Context, after admin.EventCursor, limit int) (admin.EventPage, error) {
	found, next, more := a.Recent.After(after, limit)
	page := admin.EventPage{Events: []admin.Event{}, Next: next, More: more}
	for _, e := range found {
		shown := admin.Event{
			Region: e.Origin, Offset: e.Offset, Time: e.At, Node: e.Node, Kind: string(e.Kind), Key: e.Key, Log: e.Log, Text: e.Text,
		}
		if e.Kind == control.RegionOrder || e.Kind == control.OrderGiven { // other payloads are between nodes
			shown.Data = json.RawMessage(e.Payload)
		}
		page.Events = append(page.Events, shown)
	}
	return page, nil
}
