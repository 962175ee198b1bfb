package engine

import (
	"errors"
	"fmt"
	"strings"

	"geomq/broker/store/commitlog"
	"geomq/broker/store/shard"
	"geomq/broker/store/vfs"
	"geomq/geo"
)

// stoppedCacheBytes is enough for the indexes of the segments that are being read.
const stoppedCacheBytes = 16 << 20

// Stopped has the parts in the directory of an Engine that is not running.
type Stopped struct {
	Parts map[geo.CommitLog]shard.StoppedPart
	// Clustered is set for a broker of a cluster.
	Clustered bool
	// Damage has the reasons why any part may lack acknowledged entries at its end, or be missing.
	Damage []error
	// Torn names the shards whose WAL ends with an incomplete write, and Aside the directories that a start has set aside.
	Torn, Aside []string

	shards []*shard.Stopped
}

// OpenStopped opens all shards in dir for reading, and changes no file.
func OpenStopped(dir string) (*Stopped, error) {
	logs := commitlog.Options{FS: vfs.Overlay(dir), Cache: commitlog.NewCache(stoppedCacheBytes)}
	names, err := logs.FS.List(".")
	if err != nil {
		return nil, fmt.Errorf("find the shards: %w", err)
	}
	s := &Stopped{Parts: map[geo.CommitLog]shard.StoppedPart{}}
	for _, name := range names {
		base, suffix, hasSuffix := strings.Cut(name, ".") // see shard.List
		switch {
		case base != soloDir && base != controlShard && copiesOf(base) <= 1: // not a shard
		case strings.HasPrefix(suffix, "aside-"):
			s.Aside = append(s.Aside, name)
		case !hasSuffix:
			if err := s.add(name, logs); err != nil {
				return nil, errors.Join(err, s.Close())
			}
		}
	}
	return s, nil
}

func (s *Stopped) add(name string, logs commitlog.Options) error {
	s.Clustered = s.Clustered || name != soloDir
	opened, err := shard.OpenStopped(name, logs)
	if shard.IsUnusable(err) {
		s.Damage = append(s.Damage, err)
		return nil
	}
	if err != nil {
		return err
	}
	s.shards = append(s.shards, opened)
	if opened.Loss != nil {
		s.Damage = append(s.Damage, opened.Loss)
	}
	if opened.Torn {
		s.Torn = append(s.Torn, name)
	}
	for _, p := range opened.Parts() {
		// During a move, two shards have the part. The target has the higher count once it is complete.
		isIncomplete := p.Move.Incoming && p.Move.Count == 0
		isOutdated := p.Move.Count < s.Parts[p.ID].Move.Count
		if p.ID != directoryID && !isIncomplete && !isOutdated {
			s.Parts[p.ID] = p
		}
	}
	return nil
}

// Close ends all readers.
func (s *Stopped) Close() (err error) {
	for _, opened := range s.shards {
		err = errors.Join(err, opened.Close())
	}
	return err
}
