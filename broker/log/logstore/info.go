package logstore

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/logdef"
	"geomq/broker/server/jsapi"
	"geomq/broker/store/engine"
	"geomq/geo"
)

// maxQueries limits the requests that one call has in flight.
const maxQueries = 64

// Info describes a log as JetStream describes a stream. The caller may modify the result. If this broker leads the log, it sends no
// message, so for a moment it may miss what a new leader has committed.
func (s *Store) Info(ctx context.Context, id geo.CommitLog) (*server.StreamInfo, error) {
	state, err := s.state(ctx, id)
	if err != nil {
		return nil, err
	}
	return s.infoOf(&state)
}

// state returns the current state of a part.
func (s *Store) state(ctx context.Context, id geo.CommitLog) (engine.State, error) {
	if state, leads := s.ledState(id); leads && ctx.Err() == nil {
		return state, nil
	}
	result, err := s.read(ctx, engine.Query{Part: id})
	return result.State, err
}

// End returns a log's last offset, with everything that was committed before the call.
func (s *Store) End(ctx context.Context, id geo.CommitLog) (geo.Offset, error) {
	result, err := s.read(ctx, engine.Query{Part: id})
	return result.Extent.Last, err
}

func (s *Store) infoOf(state *engine.State) (*server.StreamInfo, error) {
	definition, err := s.definitions.of(&state.Info)
	if err != nil {
		return nil, err
	}
	extent := &state.Extent
	info := &server.StreamInfo{
		Config: *definition, Created: state.Created.UTC(), Domain: s.cfg.Cluster, TimeStamp: state.Now.UTC(),
		State: server.StreamState{
			Msgs: extent.Entries, Bytes: extent.Bytes, NumSubjects: extent.Subjects, NumDeleted: int(extent.Absent),
			FirstTime: extent.FirstTime, LastSeq: uint64(extent.Last), LastTime: extent.LastTime,
		},
	}
	if extent.Last > 0 {
		info.State.FirstSeq = uint64(extent.First)
	}
	info.Config.Subjects = slices.Clone(definition.Subjects)
	info.Config.Metadata = maps.Clone(definition.Metadata)
	if state.Unclean && !state.Config.Replica {
		info.Config.Metadata[logdef.DoubtKey] = "shard " + state.Shard
	}
	info.Cluster = &server.ClusterInfo{Leader: s.cfg.Name} // as a standalone nats-server answers; it names a region's master
	if s.Clustered() {
		info.Cluster = s.clusterInfoOf(state)
	}
	return info, nil
}

// Names lists the logs of the region in the order of their streams' names. Some may not exist yet, or any more.
func (s *Store) Names() []geo.CommitLog {
	e := s.engine.Load()
	if e == nil {
		return nil
	}
	ids := slices.DeleteFunc(e.AllParts(), engine.IsAuxiliary)
	slices.SortFunc(ids, func(a, b geo.CommitLog) int { return cmp.Compare(a.Stream(), b.Stream()) })
	return ids
}

// Infos is like Info for all logs of the region, in the order of Names. silent has those whose leaders have not answered before ctx
// has ended.
func (s *Store) Infos(ctx context.Context) (infos []*server.StreamInfo, silent []geo.CommitLog, _ error) {
	e := s.engine.Load()
	if e == nil {
		return nil, nil, classified{errStopped, jsapi.ErrNotYet}
	}
	ctx, cancel := context.WithTimeout(ctx, jsapi.Timeout)
	defer cancel()
	states, silent := e.States(ctx)
	for id, state := range states {
		info, err := s.infoOf(&state)
		if err == nil {
			infos = append(infos, info)
		} else if jsapi.IgnoreNoStream(err) != nil {
			silent = append(silent, id)
		}
	}
	slices.SortFunc(infos, func(a, b *server.StreamInfo) int { return cmp.Compare(a.Config.Name, b.Config.Name) })
	slices.SortFunc(silent, func(a, b geo.CommitLog) int { return cmp.Compare(a.Stream(), b.Stream()) })
	return infos, silent, nil
}

// forEach makes up to maxQueries calls at once, and waits for all of them.
func forEach[T any](items []T, call func(T)) {
	slots := make(chan struct{}, maxQueries)
	var calls sync.WaitGroup
	for _, item := range items {
		slots <- struct{}{}
		calls.Go(func() {
			defer func() { <-slots }()
			call(item)
		})
	}
	calls.Wait()
}

// Stored returns the size of the entries in this broker's copies, before compression.
func (s *Store) Stored() (bytes uint64) {
	e := s.engine.Load()
	if e == nil {
		return 0
	}
	for _, id := range e.Parts() {
		if store, err := e.Open(id); err == nil {
			bytes += store.Extent().Bytes
		}
	}
	return bytes
}
