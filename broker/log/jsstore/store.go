// Package jsstore implements package part over the file stores of JetStream's streams.
package jsstore

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/part"
	"geomq/broker/log/streams"
	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/private"
	"geomq/geo"
	"geomq/geo/entry"
)

// FillerPrefix starts the subject of a filler, which occupies an offset until it is purged and leaves a hole. It is not an entry.
const FillerPrefix = "geomq.hole."

// Stores implements part.Stores.
type Stores struct {
	// Server returns the running server.
	Server func() *server.Server
	// API returns the client of that server, or nil while the broker starts.
	API func() *jsapi.Client
	// LostFront returns the offsets before a copy's first one that were lost, and not removed by retention.
	LostFront func(id geo.CommitLog, first geo.Offset) geo.Range
}

// Leads implements part.Stores.
func (s *Stores) Leads(id geo.CommitLog) bool {
	api := s.API()
	return api != nil && api.Leads(id.Stream())
}

// Open implements part.Stores.
func (s *Stores) Open(id geo.CommitLog) (part.Store, error) {
	running := s.Server()
	if running == nil {
		return nil, part.ErrNoCopy
	}
	stream, err := private.StreamOf(running, datadir.AppAccount, id.Stream())
	if err != nil {
		return nil, fmt.Errorf("%w: %w", part.ErrNoCopy, err)
	}
	local, err := stream.Copy()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", part.ErrNoCopy, err)
	}
	return &store{stores: s, id: id, stream: stream, local: local}, nil
}

// store implements part.Store.
type store struct {
	stores *Stores
	id     geo.CommitLog
	stream private.Stream
	local  private.Copy

	loaded  server.StoreMsg
	entry   entry.Entry
	batches batchLoader

	// escaped has the offsets up to classified that are stored in the escaped form.
	escaped    geo.Ranges
	classified geo.Offset
}

func (s *store) Appended() <-chan struct{} { return s.local.Written() }
func (s *store) Closed() <-chan struct{}   { return s.local.Stopped }

func (s *store) Extent() part.Extent {
	var state server.StreamState
	s.local.Store.FastState(&state)
	first := geo.Offset(max(state.FirstSeq, 1))
	extent := part.Extent{
		First: first, Last: geo.Offset(state.LastSeq), Absent: uint64(state.NumDeleted),
		Entries: state.Msgs, Bytes: state.Bytes, Subjects: state.NumSubjects, FirstTime: state.FirstTime, LastTime: state.LastTime,
	}
	for _, n := range s.local.Store.SubjectsTotals(string(fillers)) {
		extent.Entries -= min(n, extent.Entries)
		extent.Subjects = max(extent.Subjects-1, 0)
	}
	if lost := s.stores.LostFront(s.id, first); lost.Len() > 0 {
		extent.First = lost.First
		extent.Absent += lost.Len()
	}
	return extent
}

func (s *store) Holes() (geo.Ranges, error) {
	stored, gaps, err := jsapi.StoredOffsets(s.local.Store)
	if err != nil {
		return nil, err
	}
	return gaps.Add(s.stores.LostFront(s.id, stored.First)), nil
}

func (s *store) OffsetAt(t time.Time) geo.Offset {
	return geo.Offset(max(s.local.Store.GetSeqFromTime(t), 1))
}

func (s *store) Read(r geo.Range, form part.Form, yield func(*entry.Entry) bool) error {
	for offset := r.First; offset <= r.Last; offset++ {
		_, err := s.local.Store.LoadMsg(uint64(offset), &s.loaded)
		if err != nil {
			if offset, err = s.explain(offset, r, err); err != nil {
				return err
			}
			continue
		}
		m := private.AsMessage(&s.loaded)
		if strings.HasPrefix(m.Subject, FillerPrefix) {
			continue
		}
		if err := s.decode(m, form); err != nil {
			return err
		}
		if !yield(&s.entry) {
			return nil
		}
	}
	return nil
}

func (s *store) Subjects(r geo.Range, yield func(geo.Offset, string) bool) error {
	for offset := r.First; offset <= r.Last; offset++ {
		subject, err := s.local.Store.SubjectForSeq(uint64(offset))
		if err != nil { // only a load distinguishes the causes
			_, err = s.local.Store.LoadMsg(uint64(offset), &s.loaded)
			subject = private.AsMessage(&s.loaded).Subject
		}
		if err != nil {
			if offset, err = s.explain(offset, r, err); err != nil {
				return err
			}
			continue
		}
		if !strings.HasPrefix(subject, FillerPrefix) && !yield(offset, subject) {
			return nil
		}
	}
	return nil
}

// explain classifies the failure to load an offset of r. If the offset is outside the extent, it returns the last one to pass.
func (s *store) explain(offset geo.Offset, r geo.Range, failure error) (through geo.Offset, err error) {
	hole := &part.HoleError{Offsets: geo.Range{First: offset, Last: offset}, Corrupt: private.IsCorrupt(failure)}
	extent := s.Extent()
	switch {
	case errors.Is(failure, server.ErrStoreClosed):
		return 0, part.ErrClosed
	case hole.Corrupt:
		return 0, hole
	case offset < extent.First:
		return extent.First - 1, nil
	case errors.Is(failure, server.ErrStoreEOF):
		return r.Last, nil
	}
	_, next, err := s.local.Store.LoadNextMsg("", false, uint64(offset), &s.loaded)
	switch {
	case err == nil && geo.Offset(next) == offset: // a repair has just restored it
		return offset - 1, nil
	case err == nil:
		hole.Offsets.Last = geo.Offset(next) - 1
	case errors.Is(err, server.ErrStoreEOF):
		hole.Offsets.Last = max(extent.Last, offset)
	}
	return 0, hole
}

// decode sets s.entry to a loaded message.
func (s *store) decode(m *private.Message, form part.Form) error {
	offset := geo.Offset(m.Sequence)
	s.entry = entry.Entry{Offset: offset, Time: m.Time, Kept: m.Time, Subject: m.SubjectBytes(), Body: m.Body}
	if len(m.Header) == 0 {
		return nil
	}
	s.entry.Header = m.Header
	if form == part.Escaped || !entry.MayBeStored(m.Header, offset) {
		return nil
	}
	escaped, err := s.isEscaped(offset)
	if err != nil || !escaped { // a producer may imitate the headers of a replica
		return err
	}
	if s.entry, err = entry.FromStored(offset, m.SubjectBytes(), m.Header, m.Body); err != nil {
		return &part.HoleError{Offsets: geo.Range{First: offset, Last: offset}, Corrupt: true}
	}
	s.entry.Kept = m.Time
	return nil
}

// isEscaped reports whether the message at an offset was written by a link or a recovery, and not by a producer.
func (s *store) isEscaped(offset geo.Offset) (bool, error) {
	if s.id.Control() { // it has no producers
		return true, nil
	}
	return s.isRecordedAsEscaped(offset)
}

// isRecordedAsEscaped reports whether the stream's configuration says that the message at an offset is escaped.
func (s *store) isRecordedAsEscaped(offset geo.Offset) (bool, error) {
	if offset <= s.classified {
		return s.escaped.Contains(offset), nil
	}
	end := s.local.End() // first, because a range is recorded before its entries are written
	cfg, err := s.stream.Config()
	if err != nil {
		return false, fmt.Errorf("%w: %w", part.ErrClosed, err)
	}
	if role, _ := streams.RoleOf(&cfg); role == streams.Replica {
		s.escaped = geo.Ranges{{First: 1, Last: lastOffset}}
		s.classified = lastOffset
		return true, nil
	}
	if s.escaped, err = streams.Escaped(&cfg); err != nil {
		return false, err
	}
	s.classified = end
	return s.escaped.Contains(offset), nil
}
