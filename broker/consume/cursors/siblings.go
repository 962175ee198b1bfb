package cursors

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"time"

	"geomq/broker/log/part"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/sys"
)

const (
	// The extent of a part at another broker is cached for remoteInterval, and a failure to get it for remoteRetryInterval.
	remoteInterval      = 200 * time.Millisecond
	remoteRetryInterval = 3 * time.Second
)

// siblings implements copies.Log. It reads a part directly if this broker stores it, and otherwise asks the node.
type siblings struct {
	cfg      *Config
	name     geo.LogName
	parts    []geo.CommitLog
	listedAt time.Time
	local    map[geo.CommitLog]part.Store
	remote   map[geo.CommitLog]remoteExtent
}

type remoteExtent struct {
	offsets geo.Range
	err     error
	expires time.Time
}

func newSiblings(cfg *Config, name geo.LogName) *siblings {
	return &siblings{cfg: cfg, name: name, local: map[geo.CommitLog]part.Store{}, remote: map[geo.CommitLog]remoteExtent{}}
}

func (s *siblings) Parts() []geo.CommitLog {
	if time.Since(s.listedAt) > tickInterval {
		s.parts = s.cfg.Groups.Parts(s.name)
		s.listedAt = time.Now()
	}
	return s.parts
}

func (s *siblings) Warn(reason string) { s.cfg.Groups.WarnOfCopies(s.name, reason) }

func (s *siblings) localCopy(id geo.CommitLog) (part.Store, error) {
	if store, known := s.local[id]; known && !sys.IsClosed(store.Closed()) {
		return store, nil
	}
	delete(s.local, id)
	store, err := s.cfg.Stores.Open(id)
	if err == nil {
		s.local[id] = store
	}
	return store, err
}

func (s *siblings) Offsets(ctx context.Context, id geo.CommitLog) (geo.Range, <-chan struct{}, error) {
	if store, err := s.localCopy(id); err == nil {
		appended := store.Appended()
		return store.Extent().Range, appended, nil
	}
	extent := s.remote[id]
	if time.Now().After(extent.expires) && ctx.Err() == nil {
		ctx, cancel := context.WithTimeout(ctx, remoteInterval)
		defer cancel()
		extent.offsets, extent.err = s.cfg.Groups.OffsetsOf(ctx, id)
		extent.expires = time.Now().Add(remoteInterval)
		if extent.err != nil {
			extent.expires = time.Now().Add(remoteRetryInterval)
		}
		s.remote[id] = extent
	}
	return extent.offsets, nil, extent.err
}

func (s *siblings) Entries(ctx context.Context, id geo.CommitLog, r geo.Range) iter.Seq2[*entry.Entry, error] {
	store, err := s.localCopy(id)
	if err != nil {
		return s.cfg.Groups.EntriesOf(ctx, id, r)
	}
	return func(yield func(*entry.Entry, error) bool) {
		for rest := r; ; {
			wanted := true
			err := store.Read(rest, part.Canonical, func(e *entry.Entry) bool {
				wanted = yield(e, nil)
				return wanted && ctx.Err() == nil
			})
			if hole, isHole := errors.AsType[*part.HoleError](err); isHole { // a missing or corrupt entry cannot be compared
				rest.First = hole.Offsets.Last + 1
				continue
			}
			if err = cmp.Or(err, ctx.Err()); err != nil && wanted {
				yield(nil, err)
			}
			return
		}
	}
}
