package cluster

import (
	"fmt"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/streams"
	"geomq/broker/server/datadir"
	"geomq/broker/server/embedded"
	"geomq/geo"
)

// OwnCopy is this broker's local copy of a log, regardless of the leader.
type OwnCopy struct {
	// Extent describes the local files and may lag behind the leader. Entries missing before its end are never
	// repaired: JetStream only appends to a copy, and considers one with a hole current.
	Extent geo.Extent
	group  string // Raft group, if any
}

// OwnCopies returns this broker's local copy of each log.
func (v *Inventory) OwnCopies() (map[geo.CommitLog]OwnCopy, error) {
	if v.store != nil {
		return v.storedCopies(), nil
	}
	own, err := v.Streams()
	if err != nil {
		return nil, fmt.Errorf("list the copies on %s: %w", v.name, err)
	}
	copies := map[geo.CommitLog]OwnCopy{}
	for _, stream := range own {
		if id, err := geo.ParseCommitLog(stream.Name); err == nil { // excludes seal streams and journals
			copies[id] = OwnCopy{streams.Extent(&server.StreamInfo{Config: *stream.Config, State: stream.State}), stream.RaftGroup}
		}
	}
	return copies, nil
}

// Streams returns this server's local view of its streams.
func (v *Inventory) Streams() (streams []server.StreamDetail, err error) {
	s := v.api.Server()
	if s == nil {
		return nil, embedded.ErrEngine
	}
	info, err := s.Jsz(&server.JSzOptions{Account: datadir.AppAccount, Streams: true, Config: true, RaftGroups: true, Limit: 1 << 20})
	if err != nil {
		return nil, err
	}
	for _, account := range info.AccountDetails {
		streams = append(streams, account.Streams...)
	}
	return slices.DeleteFunc(streams, func(s server.StreamDetail) bool { return s.Config == nil }), nil
}

// RenewOwnCopy discards this broker's copy of a replicated log at the next Restart, so that it is rebuilt from the
// leader. The other copies must be complete, because this one provides no redundancy until then. For a single copy it
// returns ErrRole.
func (v *Inventory) RenewOwnCopy(id geo.CommitLog) error {
	copies, err := v.OwnCopies()
	if err != nil {
		return err
	}
	own, ok := copies[id]
	if !ok || own.group == "" || v.api.Standalone {
		return fmt.Errorf("rebuild the copy of %s on %s: %w: it is the only copy", id, v.name, streams.ErrRole)
	}
	v.stale.Add(datadir.Stream(v.api.Data, id.Stream()), datadir.Group(v.api.Data, own.group))
	return nil
}
