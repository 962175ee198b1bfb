package shard

import (
	"cmp"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"geomq/broker/store/commitlog"
	"geomq/broker/store/wal"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/sys"
)

// Options configures a shard.
type Options struct {
	// Dir is the shard's directory in Logs.FS. Its parent must exist.
	Dir  string
	Logs commitlog.Options
	// CheckpointBytes is the uncompressed size of the batches after which a checkpoint begins. The default is 32 MiB.
	CheckpointBytes int64
	// MinFree is the free disk space below which Writer.Full is true.
	MinFree int64
	// Committed is the index that a shard with one copy had applied when it failed, or 0. A failed sync can lose the entries of lazy
	// parts without a trace, so the parts become unclean if the WAL ends earlier. Otherwise a torn write is known to be harmless.
	Committed uint64
	// Repaired, if set, is called with the offsets of a part that Shard.Repair has repaired. It must not block.
	Repaired func(geo.CommitLog, geo.Ranges)
	Log      *slog.Logger
}

const defaultCheckpointBytes = 32 << 20

// Generation identifies a founding of a replicated shard. The zero value precedes the first one.
type Generation struct {
	Number uint64
	// Founder is the ID of the member that has proposed it.
	Founder uint64
}

// Compare orders generations from old to new.
func (g Generation) Compare(other Generation) int {
	return cmp.Or(cmp.Compare(g.Number, other.Number), cmp.Compare(g.Founder, other.Founder))
}

// Member is a member of a replicated shard.
type Member struct {
	ID      uint64
	Broker  string
	Learner bool `json:",omitzero"`
}

// Identity is what a member has to remember about itself. A single broker uses only the ID.
type Identity struct {
	ID uint64
	// Generation is the one to which the shard's state and WAL belong.
	Generation Generation
	// Promise is the oldest generation in which the member may take part.
	Promise Generation
}

// Shard is a broker's copy of a shard: its state machine, and its files.
type Shard struct {
	opts Options

	// These belong to the loop.
	wal      *wal.WAL
	walID    uint64
	identity Identity
	members  []Member
	// termEnds has the last applied entries of some terms before the current one, oldest first.
	termEnds     []wal.Position
	decompressed []byte
	entries      []entry.Entry
	checkpointer

	// mu guards the fields below, each part's Info and table of IDs, and the Writer. Only the loop changes the fields and the
	// Infos, so it reads them without the lock.
	mu      sync.Mutex
	applied wal.Position
	// parts has all copies by number. Those from nextPart on have been copied from a peer before their creation was applied.
	parts    map[uint64]*partCopy
	nextPart uint64
	byID     map[geo.CommitLog]*partCopy
	progress checkpointProgress

	writer  atomic.Pointer[Writer]
	full    atomic.Bool
	changed sys.Notifier
	wake    sys.Signal

	checkpointRequested atomic.Bool
	checkpointed        sys.Notifier

	jobs jobs
	// working is held for background work, so that the loop can write a checkpoint itself.
	working sync.Mutex

	maintainedAt, erasedAt time.Time
}

// Identity returns the member's identity.
func (s *Shard) Identity() Identity { return s.identity }

// WAL returns the shard's WAL. The shard cuts and releases it, and its driver writes to it.
func (s *Shard) WAL() *wal.WAL { return s.wal }

// Members returns the members as of the applied entry. The caller must not modify them.
func (s *Shard) Members() []Member { return s.members }

// SetMembers replaces the members. The caller then applies the entry that has changed them.
func (s *Shard) SetMembers(members []Member) { s.members = members }

// Applied returns the position of the last applied entry.
func (s *Shard) Applied() wal.Position {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.applied
}

// IsEmpty reports whether the shard has applied nothing, and has copied nothing from a peer.
func (s *Shard) IsEmpty() bool { return s.applied.Index == 0 && len(s.parts) == 0 }

// Changed returns a channel that is closed at the next change of the Writer, of the set of parts, or of a part's configuration,
// metadata or being unclean.
func (s *Shard) Changed() <-chan struct{} { return s.changed.Receive() }

// Wake makes Run process the shard's input.
func (s *Shard) Wake() { s.wake.Notify() }

// allParts returns the copies in the order of their numbers. The caller is the loop, or holds s.mu.
func (s *Shard) allParts() []*partCopy {
	return slices.SortedFunc(maps.Values(s.parts), func(a, b *partCopy) int { return cmp.Compare(a.Number, b.Number) })
}

// visibleParts is like allParts, without those whose creation has not been applied.
func (s *Shard) visibleParts() []*partCopy {
	return slices.DeleteFunc(s.allParts(), func(p *partCopy) bool { return p.Number >= s.nextPart })
}

// Close ends the term of leadership, and closes all files and readers. Whatever no checkpoint has is replayed at the next start.
func (s *Shard) Close() error {
	s.Resign()
	s.working.Lock()
	defer s.working.Unlock()
	closing := slices.Concat(s.allParts(), s.removed)
	if s.running != nil {
		closing = append(closing, s.running.removed...)
	}
	var errs []error
	for _, p := range closing {
		errs = append(errs, p.close())
	}
	if s.wal != nil {
		errs = append(errs, s.wal.Close())
		s.wal = nil
	}
	return errors.Join(errs...)
}

func (p *partCopy) close() error { return errors.Join(p.log.Close(), p.ids.log.Close()) }
