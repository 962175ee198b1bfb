package checkpoint

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"geomq/geo"
	"geomq/internal/sys"
)

const (
	// minHeadroom is the minimum distance from the last offset to the ceiling, and horizon is how long the headroom
	// lasts at the peak rate. After a lost tail, every offset of the headroom is skipped.
	minHeadroom = 50_000
	horizon     = 3 * time.Second
	// maxOffset is higher than any log reaches.
	maxOffset = geo.Offset(1) << 60
	suffix    = ".note"
)

// Checkpoint bounds the offsets that a log has acknowledged.
type Checkpoint struct {
	// Seen is the log's last offset when the checkpoint was written; everything up to it may have been acknowledged.
	// Nothing beyond Ceiling has been.
	Seen    geo.Offset `json:"seen"`
	Ceiling geo.Offset `json:"ceiling"`
	// Peak is the highest rate ever reported, in entries per second.
	Peak uint64 `json:"peak"`
	// Reported indicates that Ceiling came from other nodes and the log has not been open since, so more may have been
	// acknowledged.
	Reported bool `json:"told,omitempty"`
	// RestoredFrom is the time of the backup or copy that the log came from, until Ceiling allows for that.
	RestoredFrom time.Time `json:"restored_from,omitzero"`
	// Backup means that the log comes from a backup and has not been open since.
	Backup bool `json:"backup,omitempty"`
	// Flushed indicates that everything acknowledged since was synced to this disk first.
	Flushed bool `json:"flushed,omitempty"`
	// Removed indicates that an operator removed the log, and it has not been open since.
	Removed bool `json:"removed,omitempty"`
}

// isStale reports whether the log may have continued after the checkpoint for an unknown time.
func (c Checkpoint) isStale() bool { return c.Reported || !c.RestoredFrom.IsZero() }

// headroom returns the distance from the last offset to a new ceiling.
func (c Checkpoint) headroom() geo.Offset {
	return geo.Offset(max(minHeadroom, min(c.Peak, uint64(maxOffset)/100)*uint64(horizon/time.Second)))
}

// stored is the file form of a Checkpoint, which includes the log's name.
type stored struct {
	Stream string `json:"stream"`
	Checkpoint
}

func decodeCheckpoint(body []byte) (stored, error) {
	var s stored
	if err := json.Unmarshal(body, &s); err != nil {
		return stored{}, fmt.Errorf("%w: %w", sys.ErrCorrupt, err)
	}
	if s.Stream == "" || s.Ceiling < s.Seen || s.Ceiling > 2*maxOffset {
		return stored{}, sys.ErrCorrupt
	}
	return s, nil
}

// Checkpoints holds the checkpoints of all logs of a node, one file each.
type Checkpoints struct {
	dir     string
	flushed func(stream string) bool

	mu          sync.Mutex // guards checkpoints; never held while writing
	checkpoints map[string]*slot
}

// slot holds one log's checkpoint.
type slot struct {
	mu         sync.Mutex
	checkpoint Checkpoint
	ok         bool
	// ceiling is that of the checkpoint, or 0 if there is none. It can be read while the slot is being written.
	ceiling atomic.Uint64
}

func (s *slot) set(checkpoint Checkpoint, ok bool) {
	s.checkpoint = checkpoint
	s.ok = ok
	s.ceiling.Store(uint64(checkpoint.Ceiling))
}

// OpenCheckpoints reads the checkpoints in dir, creating it if necessary. flushed reports whether a log syncs entries
// to disk before acknowledging them in this run; nil means that none does.
func OpenCheckpoints(dir string, flushed func(stream string) bool) (*Checkpoints, error) {
	if flushed == nil {
		flushed = func(string) bool { return false }
	}
	n := &Checkpoints{dir: dir, flushed: flushed, checkpoints: map[string]*slot{}}
	if err := n.open(); err != nil {
		return nil, fmt.Errorf("checkpoints in %s: %w", dir, err)
	}
	return n, nil
}

func (c *Checkpoints) open() error {
	if err := os.MkdirAll(c.dir, 0o700); err != nil {
		return err
	}
	entries, err := os.ReadDir(c.dir)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		if !strings.HasSuffix(entry.Name(), suffix) {
			continue
		}
		if err := c.load(entry.Name()); err != nil {
			return err
		}
	}
	return nil
}

func (c *Checkpoints) load(name string) error {
	body, err := Load(filepath.Join(c.dir, name))
	var s stored
	if err == nil {
		s, err = decodeCheckpoint(body)
	}
	misnamed := err == nil && fileName(s.Stream) != name
	switch {
	case errors.Is(err, sys.ErrCorrupt) || misnamed:
		// The log has no checkpoint until the next one replaces the file.
	case err != nil:
		return err
	default:
		c.slot(s.Stream).set(s.Checkpoint, true)
	}
	return nil
}

func fileName(stream string) string { return url.PathEscape(stream) + suffix }

// Checkpoint returns a log's checkpoint and whether it has one.
func (c *Checkpoints) Checkpoint(stream string) (Checkpoint, bool) {
	s := c.slot(stream)
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.checkpoint, s.ok
}

// Limit returns a function that reports the last offset that a log may acknowledge, because any new epoch would begin after it. That
// function never blocks. A log without a checkpoint has no limit, because it gets one before producers are admitted.
func (c *Checkpoints) Limit(log geo.CommitLog) func() geo.Offset {
	s := c.slot(log.Stream())
	return func() geo.Offset {
		if ceiling := s.ceiling.Load(); ceiling > 0 {
			return geo.Offset(ceiling) + Margin
		}
		return maxOffset
	}
}

// Streams returns the logs for which a checkpoint was read, written or requested.
func (c *Checkpoints) Streams() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Keys(c.checkpoints))
}

// Seen reports a log's current last offset and its rate. It writes a new checkpoint if the log has none or is halfway
// to its ceiling. A ceiling is never lowered. After an error the old checkpoint remains, and the log must not outrun
// its Ceiling.
//
// Seen rarely writes and may be called often. An idle log that grows by more than the headroom between two calls
// outruns its checkpoint.
func (c *Checkpoints) Seen(stream string, end geo.Offset, ratePerSecond uint64) error {
	s := c.slot(stream)
	s.mu.Lock()
	defer s.mu.Unlock()
	next := s.checkpoint
	next.Peak = max(next.Peak, ratePerSecond)
	end = min(end, maxOffset)
	if s.ok && !s.checkpoint.isStale() && !s.checkpoint.Removed && s.checkpoint.Flushed == c.flushed(stream) && end+next.headroom()/2 <= next.Ceiling {
		s.checkpoint.Peak = next.Peak
		return nil
	}
	next.Seen = max(end, next.Seen)
	next.Ceiling = max(end+next.headroom(), next.Ceiling)
	next.Flushed = c.flushed(stream)
	next.Reported = false
	next.Removed = false
	next.RestoredFrom = time.Time{}
	next.Backup = false
	return c.write(stream, s, next)
}

// RaiseCeiling raises a log's ceiling to a value learned from other nodes, so that a new epoch starts beyond it even if
// they are unreachable by then. After an error the old checkpoint remains.
func (c *Checkpoints) RaiseCeiling(stream string, ceiling geo.Offset) error {
	return c.raise(stream, ceiling, false)
}

// RaiseFloor is RaiseCeiling for the floor of a recovery, which allows for the growth since Checkpoint.RestoredFrom. It
// clears that time, so that a repeated recovery does not add the growth again.
func (c *Checkpoints) RaiseFloor(stream string, floor geo.Offset) error {
	return c.raise(stream, floor, true)
}

func (c *Checkpoints) raise(stream string, ceiling geo.Offset, coversRestore bool) error {
	s := c.slot(stream)
	s.mu.Lock()
	defer s.mu.Unlock()
	next := s.checkpoint
	if coversRestore && !next.RestoredFrom.IsZero() {
		next.RestoredFrom, next.Reported = time.Time{}, true
	} else if min(ceiling, maxOffset) <= next.Ceiling {
		return nil
	}
	next.Ceiling = max(min(ceiling, maxOffset), next.Ceiling)
	next.Reported = next.Reported || !s.ok
	next.Flushed = false
	return c.write(stream, s, next)
}

// restored records that a log comes from a backup or copy of the given time, and raises its ceiling.
func (c *Checkpoints) restored(stream string, from time.Time, ceiling geo.Offset, backup bool) error {
	s := c.slot(stream)
	s.mu.Lock()
	defer s.mu.Unlock()
	next := s.checkpoint
	next.Ceiling = min(max(next.Ceiling, ceiling), maxOffset)
	if next.RestoredFrom.IsZero() {
		next.RestoredFrom = from
	}
	next.Backup = next.Backup || backup
	return c.write(stream, s, next)
}

// Removed records that an operator removed a log: its entries do not count as lost, and no offset is reused.
func (c *Checkpoints) Removed(stream string) error {
	s := c.slot(stream)
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.ok { // the log was never written
		return nil
	}
	next := s.checkpoint
	next.Removed = true
	return c.write(stream, s, next)
}

// write requires the slot's lock.
func (c *Checkpoints) write(stream string, s *slot, next Checkpoint) error {
	body, err := json.Marshal(stored{stream, next})
	if err == nil {
		err = Save(filepath.Join(c.dir, fileName(stream)), body)
	}
	if err != nil {
		return fmt.Errorf("checkpoint of %s: %w", stream, err)
	}
	s.set(next, true)
	return nil
}

// Forget deletes the checkpoint of a log that was removed permanently.
func (c *Checkpoints) Forget(stream string) error {
	s := c.slot(stream)
	s.mu.Lock()
	defer s.mu.Unlock()
	err := os.Remove(filepath.Join(c.dir, fileName(stream)))
	if err = errors.Join(ignoreNotExist(err), sys.Fsync(c.dir)); err != nil {
		return fmt.Errorf("checkpoint of %s: %w", stream, err)
	}
	s.set(Checkpoint{}, false)
	return nil
}

func (c *Checkpoints) slot(stream string) *slot {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.checkpoints[stream]
	if s == nil {
		s = &slot{}
		c.checkpoints[stream] = s
	}
	return s
}
