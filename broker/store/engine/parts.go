package engine

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"slices"
	"strings"
	"time"

	"geomq/broker/store/shard"
	"geomq/broker/store/vfs"
	"geomq/geo"
	"geomq/internal/sys"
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

// partList has the parts of a shard, until the shard or the directory changes. It is immutable.
type partList struct {
	directory *directory
	outdated  <-chan struct{}
	parts     []listedPart
}

type listedPart struct {
	// Info has only the fields of whose changes shard.Shard.Changed notifies.
	shard.Info
	stream string
}

// parts lists the shard's parts, without those that a move has closed, or that the directory has in another shard. The caller must not
// modify the result. Many tasks visit all parts several times a second, so the list is kept until it changes.
func (r *replica) parts() []listedPart {
	d := r.engine.directory.Load()
	if list := r.listed.Load(); list != nil && list.directory == d && !sys.IsClosed(list.outdated) {
		return list.parts
	}
	list := &partList{directory: d, outdated: r.Changed()}
	infos := r.Parts()
	list.parts = make([]listedPart, 0, len(infos))
	for _, info := range infos {
		name := d.shardOf(info.ID)
		if info.ID == directoryID || info.Move.Closed || (name != "" && name != r.name) {
			continue
		}
		info.Cursors = nil
		info.LastID = nil
		info.Edits = nil
		list.parts = append(list.parts, listedPart{Info: info, stream: info.ID.Stream()})
	}
	r.listed.Store(list)
	return list.parts
}

// Parts lists the parts of which this broker has a copy.
func (e *Engine) Parts() (ids []geo.CommitLog) {
	for info := range e.Copies() {
		ids = append(ids, info.ID)
	}
	return ids
}

// Copies is like Parts, but yields the state of each copy, without its cursors, last ID and edits. That of a follower may lag. The caller
// must not modify it.
func (e *Engine) Copies() iter.Seq[*shard.Info] { return partsOf(e.replicas()) }

// Led is like Copies for the parts that this broker leads.
func (e *Engine) Led() iter.Seq[*shard.Info] {
	now := time.Now()
	return partsOf(slices.DeleteFunc(e.replicas(), func(r *replica) bool { return !r.leads(now) }))
}

func partsOf(replicas []*replica) iter.Seq[*shard.Info] {
	return func(yield func(*shard.Info) bool) {
		for _, r := range replicas {
			parts := r.parts()
			for i := range parts {
				if !yield(&parts[i].Info) {
					return
				}
			}
		}
	}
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

// OtherLeader returns the broker that this one follows in a part's shard, or "".
func (e *Engine) OtherLeader(id geo.CommitLog) string {
	r, _ := e.replica(e.shardOf(e.directory.Load(), id))
	if r == nil || r.member == nil || !r.has(id) || r.isLeader() {
		return ""
	}
	return r.member.Status().Leader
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
