package logstore

import (
	"cmp"
	"context"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strings"
	"time"

	"geomq/broker/log/logdef"
	"geomq/broker/server/jsapi"
	"geomq/broker/store/engine"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/sys"
)

const (
	// peerRepairTime is how long the other brokers get to repair a copy without progress.
	peerRepairTime = 3 * time.Second
	// maxRestoreBytes limits one request, unless it has a single entry. Each rewrites a segment.
	maxRestoreBytes = 16 << 20
	// lossKey is the key of a journal's metadata that has the records which Recover has dropped.
	lossKey = "lost"
)

// AwaitPeers returns when the other brokers have repaired the copy, or no longer make progress with that.
func (c *Copy) AwaitPeers(ctx context.Context) {
	if !c.store.Replicated(c.ID) {
		return
	}
	for left := c.Damaged().Len(); left > 0; {
		before := left
		waiting, cancel := context.WithTimeout(ctx, peerRepairTime)
		progressed := sys.Poll(waiting, peerRepairTime/100, func() bool {
			left = c.Damaged().Len()
			return left < before
		})
		cancel()
		if !progressed {
			return
		}
	}
}

// Damaged returns the offsets that are known to be damaged in the leader's copy of a part.
func (s *Store) Damaged(ctx context.Context, id geo.CommitLog) (geo.Ranges, error) {
	result, err := s.read(ctx, engine.Query{Part: id, Damaged: true})
	return result.Damaged, err
}

// Lost is engine.Engine.Lost.
func (s *Store) Lost(ctx context.Context, id geo.CommitLog) (lost geo.Ranges, err error) {
	err = s.call(ctx, func(ctx context.Context, e *engine.Engine) (err error) {
		lost, err = e.Lost(ctx, id)
		return err
	})
	return lost, err
}

// Restore stores entries, in ascending order, in each copy that has a hole or damage at their offsets. It also undoes a deletion, so
// the caller must apply the recorded ones afterwards.
func (s *Store) Restore(ctx context.Context, id geo.CommitLog, entries []entry.Entry) error {
	return s.restore(ctx, id, entries, false)
}

// Replace is like Restore, but also replaces the entries that can be read. A follower that is down meanwhile may keep its own.
func (s *Store) Replace(ctx context.Context, id geo.CommitLog, entries []entry.Entry) error {
	s.replacing.Lock()
	defer s.replacing.Unlock()
	return s.restore(ctx, id, entries, true)
}

func (s *Store) restore(ctx context.Context, id geo.CommitLog, entries []entry.Entry, replace bool) error {
	now := time.Now().UnixNano()
	for len(entries) > 0 {
		r := engine.Request{Part: id}
		for size := 0; len(entries) > 0 && (size == 0 || size+entries[0].Size() <= maxRestoreBytes); entries = entries[1:] {
			e := entries[0]
			e.Kept = min(cmp.Or(e.Kept, e.Time), now)
			r.Restore = append(r.Restore, e)
			size += e.Size()
			if replace {
				r.Delete = r.Delete.Add(geo.Range{First: e.Offset, Last: e.Offset})
			}
		}
		if err := s.do(ctx, r); err != nil {
			return err
		}
	}
	return nil
}

// Discard turns some offsets into holes in all copies, whether they have entries or damage. The caller must record the reason first.
func (s *Store) Discard(ctx context.Context, id geo.CommitLog, offsets geo.Ranges) error {
	if len(offsets) == 0 {
		return nil
	}
	if err := s.do(ctx, engine.Request{Part: id, Delete: offsets}); err != nil {
		return err
	}
	return s.trimHole(ctx, id)
}

// IsRecords reports whether a part has seals or a journal, and not a log.
func IsRecords(id geo.CommitLog) bool { return engine.IsAuxiliary(id) }

// JournalPart returns the part of a journal.
func JournalPart(name string) geo.CommitLog { return engine.Auxiliary(JournalStream(name)) }

// SealsPart returns the part with the seals of a log.
func SealsPart(log geo.CommitLog) geo.CommitLog { return sealsOf(log) }

// IsSeals reports whether a part has the seals of a log.
func IsSeals(id geo.CommitLog) bool {
	return IsRecords(id) && strings.HasPrefix(string(id.Log), jsapi.SealsPrefix)
}

// Loss describes what a journal or some seals have lost.
type Loss struct {
	// Records are the sequences that were damaged in all copies.
	Records geo.Ranges
	// Tail is set if the newest records may be missing.
	Tail bool
}

// Recover removes the damage of a journal or of seals that no copy can repair. Seals are written in order, so it also removes the later
// ones. It returns the same Loss again, also after a crash, until Recovered is called.
func (s *Store) Recover(ctx context.Context, id geo.CommitLog) (Loss, error) {
	state, err := s.read(ctx, engine.Query{Part: id})
	if err != nil {
		return Loss{}, err
	}
	earlier, _ := logdef.ParseRanges(state.Metadata[lossKey]) // it has been formatted here
	loss := Loss{Records: earlier, Tail: state.Unclean}
	lost, err := s.Lost(ctx, id)
	if err != nil || len(lost) == 0 {
		return loss, err
	}
	loss.Records = geo.Union(earlier, lost)
	if IsSeals(id) {
		lost = geo.Ranges{{First: lost[0].First, Last: math.MaxInt64 - 1}}
	}
	return loss, s.do(ctx, engine.Request{Part: id, Metadata: map[string]string{lossKey: logdef.FormatRanges(loss.Records)}, Delete: lost})
}

// Unclean reports whether a part may have lost acknowledged changes. That lasts until Recovered is called.
func (s *Store) Unclean(ctx context.Context, id geo.CommitLog) (bool, error) {
	state, err := s.state(ctx, id)
	return state.Unclean, err
}

// Recovered records that the result of Recover or Unclean has been dealt with. An origin must begin an epoch instead.
func (s *Store) Recovered(ctx context.Context, id geo.CommitLog) error {
	return s.do(ctx, engine.Request{Part: id, Metadata: map[string]string{lossKey: ""}, Epoch: 1})
}

// SetAside lists the shards and WALs in a data directory that the engine has set aside, because it could not use them.
func SetAside(data string) []string {
	var paths []string
	for _, pattern := range []string{"*.aside-*", "*/wal.aside-*"} {
		names, _ := fs.Glob(os.DirFS(Dir(data)), pattern) // the patterns are valid
		for _, name := range names {
			paths = append(paths, filepath.Join(Dir(data), name))
		}
	}
	return paths
}
