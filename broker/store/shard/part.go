package shard

import (
	"path"
	"strconv"
	"time"

	"geomq/broker/log/part"
	"geomq/broker/store/commitlog"
	"geomq/geo"
	"geomq/geo/chunk"
)

const (
	// MaxOffset is the highest offset of a part.
	MaxOffset = geo.Offset(1<<63 - 2)
	// MaxEntrySize limits entry.Entry.Size.
	MaxEntrySize = chunk.MaxEntryBytes
)

// Config is the replicated configuration of a part.
type Config struct {
	// Replica is set if the part's origin is elsewhere. It takes no publishes, and clients read it in the escaped form.
	Replica bool `json:",omitzero"`
	// Fenced closes an origin to producers.
	Fenced bool `json:",omitzero"`
	// Raw turns compression off.
	Raw bool `json:",omitzero"`
	// Lazy lets a shard with one copy commit the part's entries and cursors before they are synced. A power failure can then lose
	// those of the last TickInterval.
	Lazy bool `json:",omitzero"`
	// History is the number of entries that a compacted part keeps of each subject, or 0. The leader deletes the others once a second.
	History int `json:",omitzero"`
	// DedupeWindow is how long message IDs are remembered.
	DedupeWindow time.Duration `json:",omitzero"`
}

func (c Config) ofLog() commitlog.Config {
	return commitlog.Config{Raw: c.Raw, Replica: c.Replica, History: c.History}
}

// Info is the state of a part, apart from its entries and message IDs. Its map and its slices are never modified.
type Info struct {
	ID geo.CommitLog
	// Number distinguishes the part from an earlier one with the same ID. A shard never reuses it within a generation.
	Number  uint64
	Created time.Time
	Config  Config
	// Unclean means that acknowledged entries or changes may have been lost. The part refuses producers until Tail.BeginEpoch.
	Unclean  bool              `json:",omitzero"`
	Metadata map[string]string `json:",omitzero"`
	// Cursors has the last snapshot of the part's cursors, and the later changes.
	Cursors [][]byte `json:",omitzero"`
	// LastID is the message ID of the last entry.
	LastID []byte `json:",omitzero"`
	// Edits says where entries have been deleted or restored.
	Edits Edits `json:",omitzero"`
	Move  Move  `json:",omitzero"`
}

// partCopy is this broker's copy of a part.
type partCopy struct {
	Info // written by the loop, under Shard.mu
	dir  string
	log  *commitlog.Log
	ids  recentIDs
	// rewrites counts those of the current pass. It belongs to the worker.
	rewrites int
}

const (
	partsDir  = "parts"
	idsSuffix = ".ids"
)

// openPart performs no I/O.
func (s *Shard) openPart(opts *commitlog.Options, info Info, log, ids commitlog.State) *partCopy {
	dir := path.Join(s.opts.Dir, partsDir, strconv.FormatUint(info.Number, 10))
	return &partCopy{
		Info: info,
		dir:  dir,
		log:  commitlog.Open(opts, dir, info.Config.ofLog(), log),
		ids:  recentIDs{log: commitlog.Open(opts, dir+idsSuffix, commitlog.Config{Raw: true}, ids)},
	}
}

// stage returns the copy with the number of info, and creates an empty one if there is none. It is not visible until it is in
// s.byID. The caller holds s.mu.
func (s *Shard) stage(info Info) *partCopy {
	p := s.parts[info.Number]
	if p == nil {
		p = s.openPart(&s.opts.Logs, info, commitlog.State{}, commitlog.State{})
		s.parts[info.Number] = p
	}
	return p
}

// reveal makes the next staged copy visible. The caller holds s.mu.
func (s *Shard) reveal(p *partCopy) {
	if earlier := s.byID[p.ID]; earlier != nil && earlier != p { // its removal was lost with a WAL
		s.remove(earlier)
	}
	s.byID[p.ID] = p
	s.nextPart = p.Number + 1
	s.changed.Notify()
}

// remove hides a copy, and ends its readers. The next checkpoint closes it, and removes its files. The caller holds s.mu.
func (s *Shard) remove(p *partCopy) {
	if s.byID[p.ID] == p {
		delete(s.byID, p.ID)
	}
	delete(s.parts, p.Number)
	p.log.EndReads()
	s.removed = append(s.removed, p)
	s.checkpointDue = true
}

// logs returns the part's entries and its message IDs.
func (p *partCopy) logs() [2]*commitlog.Log { return [2]*commitlog.Log{p.log, p.ids.log} }

func extentOf(log *commitlog.Log) geo.Range { return log.NewReader().Extent().Range }

// Parts returns the state of all parts, in the order of their creation.
func (s *Shard) Parts() []Info {
	s.mu.Lock()
	defer s.mu.Unlock()
	infos := make([]Info, 0, len(s.parts))
	for _, p := range s.visibleParts() {
		infos = append(infos, p.Info)
	}
	return infos
}

// HasUnclean reports whether any part is unclean.
func (s *Shard) HasUnclean() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.parts {
		if p.Unclean {
			return true
		}
	}
	return false
}

// Part returns the state of a part, or false if the shard has none with that ID.
func (s *Shard) Part(id geo.CommitLog) (Info, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.byID[id]; p != nil {
		return p.Info, true
	}
	return Info{}, false
}

// Read returns a new reader of a part, or part.ErrNoCopy.
func (s *Shard) Read(id geo.CommitLog) (part.Store, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.byID[id]; p != nil {
		return p.log.NewReader(), nil
	}
	return nil, part.ErrNoCopy
}

// LastOf is like commitlog.Log.LastOf. Any goroutine may call it.
func (s *Shard) LastOf(id geo.CommitLog, subject string) (geo.Offset, error) {
	s.mu.Lock()
	p := s.byID[id]
	s.mu.Unlock()
	if p == nil {
		return 0, part.ErrClosed
	}
	return p.log.LastOf(subject)
}
