package engine

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"geomq/broker/store/shard"
	"geomq/broker/store/vfs"
	"geomq/geo"
)

// auxiliaryOrigin is not the name of any region.
const auxiliaryOrigin = "+"

// Auxiliary returns the ID of a part that is not a log, such as a journal.
func Auxiliary(name string) geo.CommitLog {
	return geo.CommitLog{Log: geo.LogName(name), Queue: geo.SoleQueue, Origin: auxiliaryOrigin}
}

// IsAuxiliary reports whether an ID is a result of Auxiliary.
func IsAuxiliary(id geo.CommitLog) bool { return id.Origin == auxiliaryOrigin }

// parseID is the inverse of geo.CommitLog.Stream for the IDs that a Request may name.
func parseID(stream string) (geo.CommitLog, error) {
	if name, found := strings.CutSuffix(stream, "@"+auxiliaryOrigin); found && name != "" {
		return Auxiliary(name), nil
	}
	return geo.ParseLogOrView(stream)
}

// Parts lists the parts of which this broker has a copy.
func (e *Engine) Parts() (ids []geo.CommitLog) {
	for _, info := range e.Copies() {
		ids = append(ids, info.ID)
	}
	return ids
}

// Copies is like Parts, but returns the state of each copy. That of a follower may lag.
func (e *Engine) Copies() []shard.Info {
	var ofShards [][]shard.Info
	for _, r := range e.replicas() {
		ofShards = append(ofShards, r.parts(e.directory.Load()))
	}
	return slices.Concat(ofShards...)
}

// HasUnclean reports whether Copies may have an unclean part. It is much cheaper.
func (e *Engine) HasUnclean() bool {
	return slices.ContainsFunc(e.replicas(), func(r *replica) bool { return r.HasUnclean() })
}

// AllParts lists the parts of the region, as far as this broker knows them. Some may be in the middle of their creation or removal.
func (e *Engine) AllParts() (ids []geo.CommitLog) {
	d := e.directory.Load()
	for _, id := range e.Parts() {
		if d.shardOf(id) == "" {
			ids = append(ids, id)
		}
	}
	for key := range d.info.Metadata {
		stream, isPart := strings.CutPrefix(key, partPrefix)
		if id, err := parseID(stream); isPart && err == nil && d.shardOf(id) != "" {
			ids = append(ids, id)
		}
	}
	return ids
}

// Follows reports whether this broker has a copy of a part, whose shard has a leader.
func (e *Engine) Follows(id geo.CommitLog) bool {
	r, _ := e.replica(e.shardOf(e.directory.Load(), id))
	return r != nil && r.has(id) && (r.member == nil || r.member.Status().Leader != "")
}

// Elected reports whether this broker takes itself for the leader of a part. Unlike Leads, that needs no quorum.
func (e *Engine) Elected(id geo.CommitLog) bool {
	r, _ := e.replica(e.shardOf(e.directory.Load(), id))
	return r != nil && r.Writer() != nil && !r.isWithdrawn() && r.has(id)
}

// Replicated reports whether a part is known to be in a shard with consensus.
func (e *Engine) Replicated(id geo.CommitLog) bool {
	name := e.shardOf(e.directory.Load(), id)
	return name != "" && copiesOf(name) != 1
}

// Peek is like shard.Peek for all shards in the directory of an Engine that is not running.
func Peek(fsys vfs.FS) (all []shard.Info, _ error) {
	names, err := fsys.List(".")
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("find the shards: %w", err)
	}
	for _, name := range names {
		isShard := name == soloDir || name == controlShard || copiesOf(name) > 1
		if !isShard || strings.Contains(name, ".") { // see shard.List
			continue
		}
		infos, err := shard.Peek(fsys, name)
		if err != nil {
			return nil, fmt.Errorf("read shard %s: %w", name, err)
		}
		all = append(all, infos...)
	}
	return all, nil
}

// Queued returns the size of the batches that wait for their commit at this broker.
func (e *Engine) Queued() (bytes int64) {
	for _, s := range e.supervisors() {
		r := s.replica.Load()
		if r == nil {
			continue
		}
		if w := r.Writer(); w != nil {
			w.Lock()
			bytes += int64(w.Queued())
			w.Unlock()
		}
	}
	return bytes
}

// AwaitProducers waits briefly until the parts that this broker leads receive their publishes. Call it when the server has started.
func (e *Engine) AwaitProducers(ctx context.Context) {
	for _, s := range e.supervisors() {
		r := s.replica.Load()
		if r == nil {
			continue
		}
		if t := r.term.Load(); t != nil {
			t.awaitUpdate(ctx)
		}
	}
}

// DiscardQueued drops the changes to this broker's single copies that have not been written yet. Their outcome is reported as unknown.
func (e *Engine) DiscardQueued() {
	r, _ := e.replica(soloShard(e.cfg.Broker))
	if r == nil {
		return
	}
	r.driver.(*shard.Solo).Discard()
}
