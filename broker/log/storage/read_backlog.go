package storage

import (
	"bytes"
	"errors"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/private"
	"geomq/geo"
	"geomq/geo/entry"
)

// errMissingLocally means that a follower's copy cannot provide an offset, which other copies may have.
var errMissingLocally = errors.New("the offset is missing from this broker's copy")

// backlog reads stored entries directly from the server's store. It is not safe for concurrent use.
type backlog struct {
	store      server.StreamStore
	loader     *private.Loader     // loads recent entries; may be nil
	files      *private.FileLoader // bypasses the store's cache; may be nil
	next       geo.Offset
	form       form
	batchBytes int // bytes per read
	msg        server.StoreMsg
	borrowed   segment
	err        error // returned after the entries that were read before it
}

// read returns the next entries, or none at the log's end. They are valid until the next call.
func (b *backlog) read() ([]entry.Entry, error) {
	if b.err != nil {
		return nil, b.err
	}
	b.borrowed.reset()
	if cap(b.borrowed.bytes) > 2*b.batchBytes { // grown by a large entry
		b.borrowed.bytes = nil
	}
	for b.borrowed.size < b.batchBytes {
		err := b.load()
		if errors.Is(err, server.ErrStoreEOF) {
			break
		}
		if err != nil {
			b.err = err
			break
		}
		if m := private.AsMessage(&b.msg); !bytes.HasPrefix(m.SubjectBytes(), fillerSubject) {
			b.borrowed.addLoaded(m)
		}
	}
	b.loader.Release() // decoding may query the server
	entries, err := b.borrowed.canonical(&b.form)
	if err != nil {
		b.err = err
	}
	if len(entries) > 0 {
		return entries, nil
	}
	return nil, b.err
}

// useLoader switches to the loader for recently stored entries.
func (b *backlog) useLoader() {
	b.files = nil // it takes the store's lock, which the loader keeps between messages
	if b.loader == nil {
		b.loader, _ = private.LoaderOf(b.store) // without it, messages are loaded individually
	}
}

// load reads the next message, skipping holes as a consumer would.
func (b *backlog) load() error {
	m := private.AsMessage(&b.msg)
	m.Buffer = b.borrowed.bytes[len(b.borrowed.bytes):]
	if b.files.Load(uint64(b.next), m) {
		b.next++
		return nil
	}
	if err := b.loader.Load(uint64(b.next), &b.msg); err != nil {
		if errors.Is(err, server.ErrStoreEOF) {
			return err
		}
		b.loader.Release()
		if _, err := b.store.LoadMsg(uint64(b.next), &b.msg); err != nil {
			if errors.Is(err, server.ErrStoreEOF) {
				return err
			}
			if private.IsCorrupt(err) {
				b.form.log.Unreadable(b.next)
			}
			if log := b.form.log; !log.API.Leads(log.ID.Stream()) {
				return errMissingLocally
			}
			if _, _, err = b.store.LoadNextMsg(">", true, uint64(b.next), &b.msg); err != nil {
				return err
			}
		}
	}
	b.next = geo.Offset(m.Sequence) + 1
	return nil
}

// addLoaded adds a message that the store has loaded into the segment's spare capacity, or into a new buffer if that
// was too small.
func (s *segment) addLoaded(m *private.Message) {
	if free := s.bytes[len(s.bytes):cap(s.bytes)]; len(m.Buffer) <= len(free) {
		s.bytes = s.bytes[:len(s.bytes)+len(m.Buffer)]
	} else {
		s.bytes = make([]byte, 0, 2*cap(s.bytes)+len(m.Buffer)) // for later messages
	}
	e := entry.Entry{Offset: geo.Offset(m.Sequence), Time: m.Time, Kept: m.Time, Subject: m.SubjectBytes(), Body: m.Body}
	if len(m.Header) > 0 {
		e.Header = m.Header
	}
	if e.Body == nil { // as from a Reader; nil would be null in JSON
		e.Body = []byte{}
	}
	s.entries = append(s.entries, e)
	s.size += len(m.Subject) + len(m.Buffer)
}
