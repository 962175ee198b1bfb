package jsstore

import (
	"errors"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/part"
	"geomq/broker/server/private"
	"geomq/geo"
	"geomq/geo/entry"
)

// A store that has returned scanEntries or scanBytes in batches without reaching the log's end bypasses the server's cache.
const scanEntries, scanBytes = 4096, 16 << 20

// batchLoader chooses how the messages of batches are loaded. At most one of recent and files is set.
type batchLoader struct {
	recent *private.Loader     // for a reader that has reached the log's end
	files  *private.FileLoader // for a long scan
	// entries and bytes count what has been loaded.
	entries, bytes int
}

// readFiles makes batches bypass the server's cache, until one reaches the log's end.
func (s *store) readFiles() {
	if files, err := private.OpenStore(s.local.Store); err == nil { // otherwise it is not a file store
		s.batches.files = private.NewFileLoader(files)
		s.batches.recent = nil // it keeps the store's lock between messages, which the other takes
	}
}

func (s *store) ReadBatch(from geo.Offset, maxBytes int, b *part.Batch) error {
	l := &s.batches
	scanning := l.entries >= scanEntries || l.bytes >= scanBytes
	if (scanning || b.Uncached) && l.recent == nil && l.files == nil {
		s.readFiles()
	}
	b.Reset()
	if cap(b.Buffer) > 2*maxBytes { // grown by a large entry
		b.Buffer = nil
	}
	err := s.loadBatch(from, maxBytes, b)
	l.recent.Release()
	if b.End && l.recent == nil {
		l.files = nil
		l.recent, _ = private.LoaderOf(s.local.Store) // without it, messages are loaded individually
	}
	for i := range b.Entries {
		if failure := s.toCanonical(&b.Entries[i]); failure != nil {
			b.Entries = b.Entries[:i]
			b.End = false
			return failure
		}
	}
	return err
}

// loadBatch adds messages to b as they are stored.
func (s *store) loadBatch(next geo.Offset, maxBytes int, b *part.Batch) error {
	var loaded server.StoreMsg // not s.loaded, because it points into b
	m := private.AsMessage(&loaded)
	for size := 0; size < maxBytes && !b.End; {
		m.Buffer = b.Buffer[len(b.Buffer):]
		err := s.load(next, &loaded)
		if err != nil {
			if next, err = s.passHole(next, err, b); err != nil {
				return err
			}
			continue
		}
		next++
		if strings.HasPrefix(m.Subject, FillerPrefix) {
			continue
		}
		add(b, m)
		size += len(m.Subject) + len(m.Buffer)
		s.batches.entries++
		s.batches.bytes += len(m.Buffer)
	}
	return nil
}

// load loads one message. If it fails, the store is unlocked.
func (s *store) load(offset geo.Offset, into *server.StoreMsg) error {
	l := &s.batches
	if l.files.Load(uint64(offset), private.AsMessage(into)) {
		return nil
	}
	err := l.recent.Load(uint64(offset), into)
	if err == nil {
		return nil
	}
	l.recent.Release()
	if errors.Is(err, server.ErrStoreEOF) {
		return err
	}
	_, err = s.local.Store.LoadMsg(uint64(offset), into)
	return err
}

// passHole adds the reason why an offset could not be loaded to b, and returns the next offset to load.
func (s *store) passHole(offset geo.Offset, failure error, b *part.Batch) (geo.Offset, error) {
	if errors.Is(failure, server.ErrStoreEOF) {
		b.End = true
		return offset, nil
	}
	if errors.Is(failure, server.ErrStoreClosed) {
		return 0, part.ErrClosed
	}
	extent := s.Extent()
	if offset < extent.First {
		return extent.First, nil
	}
	hole := part.HoleError{Offsets: geo.Range{First: offset, Last: offset}, Corrupt: private.IsCorrupt(failure)}
	_, next, err := s.local.Store.LoadNextMsg(">", true, uint64(offset), &s.loaded)
	switch {
	case err == nil && geo.Offset(next) == offset: // a repair has just restored it
		return offset, nil
	case err == nil:
		hole.Offsets.Last = geo.Offset(next) - 1
	case errors.Is(err, server.ErrStoreEOF):
		hole.Offsets.Last = max(extent.Last, offset)
		b.End = true
		err = nil
	}
	b.Holes = append(b.Holes, hole)
	return hole.Offsets.Last + 1, err
}

// add adds a message that has been loaded into the spare capacity of b's buffer, or into a new one if that was too small.
func add(b *part.Batch, m *private.Message) {
	if len(m.Buffer) <= cap(b.Buffer)-len(b.Buffer) {
		b.Buffer = b.Buffer[:len(b.Buffer)+len(m.Buffer)]
	} else {
		b.Buffer = make([]byte, 0, 2*cap(b.Buffer)+len(m.Buffer)) // for later messages
	}
	e := entry.Entry{Offset: geo.Offset(m.Sequence), Time: m.Time, Kept: m.Time, Subject: m.SubjectBytes(), Body: m.Body}
	if len(m.Header) > 0 {
		e.Header = m.Header
	}
	if e.Body == nil { // nil would be null in JSON
		e.Body = []byte{}
	}
	b.Entries = append(b.Entries, e)
}

// toCanonical decodes a stored message in place. Unlike decode, it fails for a message that no link has written to a replica.
func (s *store) toCanonical(e *entry.Entry) error {
	looksEscaped := entry.MayBeStored(e.Header, e.Offset)
	if !looksEscaped && s.classified > 0 && s.classified < lastOffset && !s.escaped.Contains(e.Offset) {
		return nil // a producer's message in an origin, which is the common case
	}
	escaped, err := s.isRecordedAsEscaped(e.Offset)
	if s.id.Control() && looksEscaped { // it has no producers
		escaped = true
	}
	if err != nil || !escaped {
		return err
	}
	decoded, err := entry.FromStored(e.Offset, e.Subject, e.Header, e.Body)
	decoded.Kept = e.Kept
	*e = decoded
	return err
}
