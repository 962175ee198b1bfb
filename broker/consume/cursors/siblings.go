package cursors

import (
	"context"
	"errors"
	"iter"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/datadir"
	"geomq/broker/server/private"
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
	local    map[geo.CommitLog]private.Copy
	remote   map[geo.CommitLog]remoteExtent
}

type remoteExtent struct {
	offsets geo.Range
	err     error
	expires time.Time
}

func newSiblings(cfg *Config, name geo.LogName) *siblings {
	return &siblings{cfg: cfg, name: name, local: map[geo.CommitLog]private.Copy{}, remote: map[geo.CommitLog]remoteExtent{}}
}

func (s *siblings) Parts() []geo.CommitLog {
	if time.Since(s.listedAt) > tickInterval {
		s.parts = s.cfg.Groups.Parts(s.name)
		s.listedAt = time.Now()
	}
	return s.parts
}

func (s *siblings) Warn(reason string) { s.cfg.Groups.WarnOfCopies(s.name, reason) }

func (s *siblings) localCopy(id geo.CommitLog) (private.Copy, error) {
	if c, known := s.local[id]; known && !sys.IsClosed(c.Stopped) {
		return c, nil
	}
	delete(s.local, id)
	stream, err := private.StreamOf(s.cfg.Server(), datadir.AppAccount, id.Stream())
	if err != nil {
		return private.Copy{}, err
	}
	c, err := stream.Copy()
	if err == nil {
		s.local[id] = c
	}
	return c, err
}

func (s *siblings) Offsets(ctx context.Context, id geo.CommitLog) (geo.Range, <-chan struct{}, error) {
	if c, err := s.localCopy(id); err == nil {
		grown := c.Written()
		var state server.StreamState
		c.Store.FastState(&state)
		return geo.Range{First: geo.Offset(max(state.FirstSeq, 1)), Last: geo.Offset(state.LastSeq)}, grown, nil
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
	c, err := s.localCopy(id)
	if err != nil {
		return s.cfg.Groups.EntriesOf(ctx, id, r)
	}
	return func(yield func(*entry.Entry, error) bool) {
		var buffer server.StoreMsg
		var e entry.Entry
		for offset := r.First; offset <= r.Last; offset = e.Offset + 1 {
			m, err := c.Store.LoadMsg(uint64(offset), &buffer)
			if err != nil { // a missing or corrupt entry cannot be compared
				m, _, err = c.Store.LoadNextMsg("", false, uint64(offset)+1, &buffer)
			}
			if errors.Is(err, server.ErrStoreEOF) {
				return
			}
			if err == nil {
				err = ctx.Err()
			}
			if err != nil {
				yield(nil, err)
				return
			}
			e = entryOf(private.AsMessage(m))
			if e.Offset > r.Last || !yield(&e, nil) {
				return
			}
		}
	}
}

// entryOf returns a stored message as it was published. If a producer imitates a replica's headers, the result is wrong, so it must
// only be used to find candidates.
func entryOf(m *private.Message) entry.Entry {
	offset := geo.Offset(m.Sequence)
	if entry.MayBeStored(m.Header, offset) {
		if e, err := entry.FromStored(offset, m.SubjectBytes(), m.Header, m.Body); err == nil {
			return e
		}
	}
	return entry.Entry{Offset: offset, Time: m.Time, Subject: m.SubjectBytes(), Header: m.Header, Body: m.Body}
}
