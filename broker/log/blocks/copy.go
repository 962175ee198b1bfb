package blocks

import (
	"errors"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/streams"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/private"
	"geomq/geo"
	"geomq/geo/entry"
)

// ErrNotInPlace means that a copy can be repaired only by fetching all of it again.
var ErrNotInPlace = errors.New("the log's blocks cannot be repaired in place")

// Copy is this broker's copy of a log, whether or not it is the leader's. It is valid until its server stops.
type Copy struct {
	id      geo.CommitLog
	manager *Manager
	stream  private.Stream
	store   *private.Store
	guard   *guard // nil for a compacted log
}

func notInPlace(err error) error {
	if errors.Is(err, private.ErrUnsupported) || errors.Is(err, private.ErrNoRoom) {
		return fmt.Errorf("%w: %w", ErrNotInPlace, err)
	}
	return err
}

// Absent returns the number of offsets without an entry, from the first to the last. It is cheap to call.
func (c *Copy) Absent() uint64 {
	state := c.state()
	return uint64(state.NumDeleted) + c.manager.LostFront(c.id, geo.Offset(state.FirstSeq)).Len()
}

// state returns the state of the store. If the store has dropped its newest entries, it first turns them into a hole.
func (c *Copy) state() (state server.StreamState) {
	written := c.manager.Written(c.id)
	c.store.FastState(&state)
	if geo.Offset(state.LastSeq) < written {
		c.manager.RestoreEnd(c.id)
		c.store.FastState(&state)
	}
	return state
}

// Extent returns the copy's extent, including a lost front.
func (c *Copy) Extent() geo.Extent {
	info := &server.StreamInfo{State: c.state()}
	info.Config, _ = c.stream.Config() // Manager.Copy has found the stream's fields
	return c.manager.WithFront(c.id, streams.Extent(info))
}

// Missing returns the offsets of the extent that have no entry.
func (c *Copy) Missing() (geo.Ranges, error) {
	stored, gaps, err := jsapi.StoredOffsets(c.store)
	if err != nil {
		return nil, err
	}
	return gaps.Add(c.manager.LostFront(c.id, stored.First)), nil
}

// NoteFront makes r the lost front, if it ends just before the first entry.
func (c *Copy) NoteFront(r geo.Range) error {
	if r.Last+1 != c.Extent().First {
		return nil
	}
	return c.SetFront(geo.Range{First: r.First, Last: max(r.Last, c.Front().Last)})
}

// PrepareDeletion must be called before entries are deleted. If none would be left before one of the holes, that hole would look
// trimmed, so it becomes part of the lost front.
func (c *Copy) PrepareDeletion(holes, deleted geo.Ranges) error {
	if len(holes) == 0 {
		return nil
	}
	missing, err := c.Missing()
	if err != nil {
		return err
	}
	absent := geo.Union(missing, deleted)
	if len(absent) > 0 && absent[0].Contains(c.Extent().First) && len(holes.Intersect(absent[0])) > 0 {
		return c.SetFront(absent[0])
	}
	return nil
}

// NotedFront returns the lost front as it was noted. Its entries may have been restored since, or later ones removed.
func (c *Copy) NotedFront() geo.Range { return c.manager.notedFront(c.id) }

// SetFront replaces the lost front. After an error it is kept in memory, and the Manager retries writing it.
func (c *Copy) SetFront(r geo.Range) error { return c.manager.setFront(c.id, r) }

// DropFront gives up on the lost front, which then counts as trimmed.
func (c *Copy) DropFront() { c.manager.trimFront(c.id, ^geo.Offset(0)) }

// Front returns the lost front.
func (c *Copy) Front() geo.Range {
	return c.manager.LostFront(c.id, geo.Offset(c.state().FirstSeq))
}

// Suspect notes an offset for TakeSuspects.
func (c *Copy) Suspect(offset geo.Offset) { c.manager.Suspect(c.id.Stream(), offset) }

// TakeSuspects returns and forgets the offsets that readers could not read.
func (c *Copy) TakeSuspects() geo.Ranges {
	m := c.manager
	m.mu.Lock()
	defer m.mu.Unlock()
	defer delete(m.suspects, c.id.Stream())
	return m.suspects[c.id.Stream()]
}

// Check is the result of verifying the checksums in one block file.
type Check = private.BlockCheck

// Check verifies the first block file that ends at or after from. ok is false if there is none.
func (c *Copy) Check(from geo.Offset) (check Check, ok bool, err error) {
	check, err = c.store.Check(from)
	if errors.Is(err, server.ErrStoreEOF) {
		return check, false, nil
	}
	return check, err == nil, err
}

// Evict makes the next reader of the block files that begin in r read the disk instead of a cache.
func (c *Copy) Evict(r geo.Range) { c.store.Evict(r) }

// Excise turns the corrupt entries of the first block file that ends at or after from into a hole.
func (c *Copy) Excise(from geo.Offset) error {
	defer c.manager.renewCheckpoint(c.id.Stream())
	return c.store.Excise(from)
}

// Search returns the offsets whose subjects match topic, and those of corrupt entries that may match. It calls progress with the
// offset that it has reached, and stops if that returns an error.
func (c *Copy) Search(topic geo.Topic, progress func(geo.Offset) error) (found, corrupt geo.Ranges, err error) {
	found, corrupt, err = c.store.Search(string(topic), progress)
	for _, r := range corrupt {
		c.Suspect(r.First)
	}
	return found, corrupt, err
}

// Entry returns the entry at an offset, if it is readable.
func (c *Copy) Entry(offset geo.Offset) (entry.Entry, bool) {
	escaped, err := c.escaped()
	if err != nil || offset == 0 {
		return entry.Entry{}, false
	}
	found, err := c.store.LoadMsg(uint64(offset), nil)
	if err != nil {
		return entry.Entry{}, false
	}
	e := storedEntry(found)
	if escaped(offset) {
		e, err = entry.FromStored(offset, e.Subject, e.Header, e.Body)
	}
	return e, err == nil
}

func storedEntry(found *server.StoreMsg) entry.Entry {
	m := private.AsMessage(found)
	e := entry.Entry{Offset: geo.Offset(m.Sequence), Time: m.Time, Subject: []byte(m.Subject), Body: m.Body}
	if len(m.Header) > 0 {
		e.Header = m.Header
	}
	return e
}

// escaped returns a function that reports whether an offset is stored in the form of replicas.
func (c *Copy) escaped() (func(geo.Offset) bool, error) {
	cfg, err := c.stream.Config()
	if err != nil {
		return nil, err
	}
	if role, _ := streams.RoleOf(&cfg); role == streams.Replica {
		return func(geo.Offset) bool { return true }, nil
	}
	ranges, err := streams.Escaped(&cfg)
	return ranges.Contains, err
}

// Fill stores entries in place of missing or corrupt ones. They must be in ascending order, and their block files must have no
// other corrupt entries. The error may wrap ErrNotInPlace.
func (c *Copy) Fill(entries []entry.Entry) error {
	escaped, err := c.escaped()
	if err != nil {
		return err
	}
	messages := make([]entry.Entry, len(entries))
	for i := range entries {
		messages[i] = entries[i]
		if escaped(entries[i].Offset) {
			messages[i].Subject, messages[i].Header, messages[i].Body = entries[i].Stored(nil)
		}
	}
	// An origin's own timestamp is part of the entry.
	return c.fill(messages, func(o geo.Offset) bool { return !escaped(o) })
}

func (c *Copy) fill(messages []entry.Entry, exact func(geo.Offset) bool) error {
	defer c.manager.renewCheckpoint(c.id.Stream())
	err := c.store.Fill(messages, exact)
	// If retention removes the restored entries, they must not look lost again.
	if front, first := c.NotedFront(), geo.Offset(c.state().FirstSeq); front.Len() > 0 && first <= front.Last {
		_ = c.SetFront(geo.Range{First: front.First, Last: first - 1}) // the guard retries, and reports the error
	}
	return notInPlace(err)
}

// Erase removes entries from this copy only. Their deletion must be recorded.
func (c *Copy) Erase(offsets geo.Ranges) error {
	for _, offset := range geo.OffsetsOf(offsets) {
		if _, err := c.store.RemoveMsg(uint64(offset)); err != nil && !errors.Is(err, server.ErrStoreMsgNotFound) {
			return fmt.Errorf("delete entry %d of %s: %w", offset, c.id, err)
		}
	}
	return nil
}

// Salvaged reports whether a corrupt file is kept.
func (c *Copy) Salvaged() bool { return c.store.Salvaged() }

// Repaired removes the corrupt files that were kept until the repair.
func (c *Copy) Repaired() error { return c.store.DropSalvaged() }
