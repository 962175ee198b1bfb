package shard

import (
	"encoding/json"
	"errors"
	"fmt"

	"geomq/broker/store/commitlog"
	"geomq/broker/store/wal"
	"geomq/geo"
	"geomq/geo/varint"
)

// snapshot is the state of a shard at an entry, with the extents of its logs instead of their entries.
type snapshot struct {
	Applied  wal.Position
	TermEnds []wal.Position
	Members  []Member
	NextPart uint64
	Parts    []snapshotPart
}

type snapshotPart struct {
	Info
	Log, IDs geo.Range
}

// Snapshot returns the applied state, for NewCatchUp at another member.
func (s *Shard) Snapshot() []byte {
	snap := snapshot{Applied: s.applied, TermEnds: s.termEnds, Members: s.members, NextPart: s.nextPart}
	for _, p := range s.visibleParts() {
		snap.Parts = append(snap.Parts, snapshotPart{Info: p.Info, Log: extentOf(p.log), IDs: extentOf(p.ids.log)})
	}
	data, _ := json.Marshal(snap) // it is plain data
	return data
}

// TermEnds returns the last committed entry of each recent term, as of a snapshot.
func TermEnds(data []byte) []wal.Position {
	var snap snapshot
	_ = json.Unmarshal(data, &snap) // NewCatchUp reports it
	return append(snap.TermEnds, snap.Applied)
}

// CatchUp brings a copy's logs to a snapshot, by requests to the member that has taken it. For each log it does this:
//
//  1. Where the copy's offsets were edited since the applied entry, compare the holes. Delete what is a hole at the source, and fetch
//     what is a hole only here. If the source is damaged there and the copy is not, wait for the source's repair.
//  2. Fetch the chunks from the copy's end to the snapshot's.
//
// The source continues to apply entries, so the logs may get ahead of the snapshot. All that they receive is committed. A CatchUp
// can therefore be abandoned at any point, and the next one does not repeat its copying.
type CatchUp struct {
	shard    *Shard
	snapshot snapshot
	steps    []Request
	warned   bool
}

// NewCatchUp begins to catch up with a snapshot of a later entry than the applied one. It asks for maxBytes at a time.
func (s *Shard) NewCatchUp(data []byte, maxBytes int) (*CatchUp, error) {
	c := &CatchUp{shard: s}
	if err := json.Unmarshal(data, &c.snapshot); err != nil {
		return nil, fmt.Errorf("decode a snapshot: %w", err)
	}
	for _, theirs := range c.snapshot.Parts {
		if theirs.Number < s.nextPart && s.parts[theirs.Number] == nil {
			return nil, fmt.Errorf("a snapshot at entry %d has %s, which was removed before entry %d", c.snapshot.Applied.Index, theirs.ID, s.applied.Index)
		}
		s.mu.Lock()
		p := s.stage(theirs.Info)
		s.mu.Unlock()
		step := Request{Part: p.Number, MinApplied: c.snapshot.Applied.Index, MaxBytes: maxBytes}
		advanceFirst(p.log, theirs.Log.First)
		for _, edited := range theirs.Edits.After(s.applied.Index) {
			c.add(step, edited.Intersect(extentOf(p.log)), true)
		}
		c.add(step, geo.Range{First: p.log.Last() + 1, Last: theirs.Log.Last}, false)

		step.IDs = true
		advanceFirst(p.ids.log, theirs.IDs.First)
		c.add(step, geo.Range{First: p.ids.log.Last() + 1, Last: theirs.IDs.Last}, false)
	}
	s.checkpointDue = true // the trims may free the space for the copies
	return c, nil
}

// add adds a step, unless it has no offsets.
func (c *CatchUp) add(step Request, offsets geo.Range, holes bool) {
	if offsets.Len() > 0 {
		step.Offsets = offsets
		step.Holes = holes
		c.steps = append(c.steps, step)
	}
}

// advanceFirst trims a log to first, even if that is beyond its end.
func advanceFirst(log *commitlog.Log, first geo.Offset) {
	log.Skip(max(first, 1) - 1)
	log.Trim(first)
}

// Next returns the request to send, which may be repeated, or false if the logs have reached the snapshot.
func (c *CatchUp) Next() (Request, bool) {
	if len(c.steps) == 0 {
		return Request{}, false
	}
	return c.steps[0], true
}

// Handle uses a response, and reports whether that was progress. It ignores refusals, and responses to other requests. After an
// error, the shard must be closed.
func (c *CatchUp) Handle(r *Response) (progress bool, err error) {
	if len(c.steps) == 0 || r.Request != c.steps[0] || r.Outcome == Refused {
		return false, nil
	}
	step := c.steps[0]
	p := c.shard.parts[step.Part]
	log := p.logOf(&step)
	if r.Outcome == Gone { // an entry after the snapshot removes it here too
		log.Lose(step.Offsets.Last)
		c.steps = c.steps[1:]
		return true, nil
	}
	next := max(r.First, r.Covered.Last+1)
	// The source's log may have been ahead of its snapshot, and have been cut back by a start.
	if next <= step.Offsets.First || next > MaxOffset+1 {
		return false, nil
	}

	hasOffsets := step.Offsets.Last <= log.Last()
	advanceFirst(log, r.First)
	switch {
	case step.Holes:
		err = c.compareHoles(log, r)
	case hasOffsets:
		err = restoreExport(log, r.Data)
	default:
		err = log.Import(r.Data)
	}
	if errors.Is(err, errDamage) {
		c.warn(p, r.Covered)
		return false, nil
	}
	c.shard.backlog += int64(len(r.Data))
	c.steps[0].Offsets.First = next
	if next > step.Offsets.Last {
		c.steps = c.steps[1:]
	}
	return true, err
}

func (c *CatchUp) warn(p *partCopy, offsets geo.Range) {
	if !c.warned {
		c.warned = true
		c.shard.opts.Log.Warn("this broker cannot catch up until the leader's damage is repaired or deleted; if the shard has no quorum for that, "+
			"move this broker's directory away", "part", p.ID, "offsets", offsets, "directory", c.shard.opts.Dir)
	}
}

func (c *CatchUp) compareHoles(log *commitlog.Log, r *Response) error {
	list := varint.NewReader(r.Data)
	theirs := list.Ranges()
	theirDamage := list.Ranges()
	if !list.Done() {
		return errors.New("another broker has sent a malformed list of holes")
	}
	own, ownDamage, err := log.Holes(r.Covered)
	if err != nil {
		return err
	}
	if len(geo.Minus(theirDamage.Intersect(extentOf(log)), ownDamage)) > 0 {
		return errDamage
	}
	log.Delete(geo.Minus(theirs, own))
	for _, restored := range geo.Minus(own, theirs) {
		c.add(r.Request, restored, false)
	}
	return nil
}

func restoreExport(log *commitlog.Log, data []byte) error {
	entries, err := commitlog.Entries(data)
	if err != nil {
		return err
	}
	if commitlog.HasDamage(data) {
		return errDamage
	}
	return restore(log, entries)
}

// Install durably replaces the applied state with the snapshot. Next must have returned false.
func (c *CatchUp) Install() error {
	s := c.shard
	listed := map[uint64]bool{}
	for _, theirs := range c.snapshot.Parts {
		listed[theirs.Number] = true
		if err := s.loadIDs(s.parts[theirs.Number]); err != nil {
			return fmt.Errorf("load the message IDs of %s: %w", theirs.ID, err)
		}
	}

	s.mu.Lock()
	for _, p := range s.allParts() {
		if p.Number < c.snapshot.NextPart && !listed[p.Number] {
			s.remove(p)
		}
	}
	for _, theirs := range c.snapshot.Parts {
		p := s.parts[theirs.Number]
		p.Info = theirs.Info
		p.log.Configure(p.Config.ofLog())
		s.byID[p.ID] = p
	}
	s.applied = c.snapshot.Applied
	s.termEnds = c.snapshot.TermEnds
	s.members = c.snapshot.Members
	s.nextPart = c.snapshot.NextPart
	s.changed.Notify()
	s.mu.Unlock()
	return s.Checkpoint()
}
