package cluster

import (
	"context"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/logstore"
	"geomq/broker/log/streams"
	"geomq/geo"
)

// WithStore makes a new Inventory list the logs of a Store, unless that is nil. roster is nil for a standalone broker.
func (v *Inventory) WithStore(store *logstore.Store, roster *Roster) *Inventory {
	v.store = store
	v.roster = roster
	return v
}

// queryStore asks each broker for the logs that it leads.
func (v *Inventory) queryStore(ctx context.Context) ([]Held, error) {
	ctx, cancel := context.WithTimeout(ctx, v.cache.timeout())
	defer cancel()
	led, silent, err := v.store.Infos(ctx)
	if err != nil {
		return nil, fmt.Errorf("query the logs of %s: %w", v.api.Cluster, err)
	}
	var existing []geo.CommitLog
	infos := map[string]*server.StreamInfo{}
	add := func(stream string, info *server.StreamInfo) {
		if id, err := geo.ParseCommitLog(stream); err == nil { // otherwise it is a view
			existing = append(existing, id)
			infos[stream] = info
		}
	}
	for _, info := range led {
		add(info.Config.Name, info)
	}
	for _, id := range silent {
		add(id.Stream(), v.store.CopyInfo(id))
	}
	return v.merge(existing, infos), nil
}

// hasLeader reports whether a log has a leader, although that has not answered in time.
func (v *Inventory) hasLeader(h Held) bool {
	if v.store == nil {
		return hasQuorum(v.raft(h.group))
	}
	return v.store.Leads(h.ID) || v.reports.Of(h.ID).Recent()
}

func (v *Inventory) storedCopies() map[geo.CommitLog]OwnCopy {
	copies := map[geo.CommitLog]OwnCopy{}
	for _, id := range v.store.Parts() {
		_, err := geo.ParseCommitLog(id.Stream()) // it fails for a view
		if info := v.store.CopyInfo(id); err == nil && info != nil {
			copies[id] = OwnCopy{Extent: streams.Extent(info)}
		}
	}
	return copies
}
