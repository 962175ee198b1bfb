package logstore

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/logdef"
	"geomq/broker/server/jsapi"
	"geomq/broker/store/engine"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/saved"
)

// IsOwn reports whether a stream's name is one that clients may not use. A log, a view, seals or a journal may have it.
func IsOwn(stream string) bool {
	_, err := geo.ParseLogOrView(stream)
	return err == nil || strings.HasPrefix(stream, ownPrefix)
}

const ownPrefix = "GEOMQ-"

// FillerPrefix begins the subject of a message with which releases up to 0.5.0 occupied the offset of a hole.
const FillerPrefix = "geomq.hole."

// partOf returns the part that has the messages of one of geomq's streams.
func partOf(stream string) geo.CommitLog {
	if id, err := geo.ParseLogOrView(stream); err == nil {
		return id
	}
	return engine.Auxiliary(stream)
}

// streamOf is the inverse of partOf.
func streamOf(id geo.CommitLog) string {
	if engine.IsAuxiliary(id) {
		return string(id.Log)
	}
	return id.Stream()
}

// Form converts between the entries of a part and the messages of its stream. Backups have such messages, and releases up to 0.5.0
// stored them. A replica's are escaped, and so are those in the ranges that an origin has restored from replicas.
//
// A backup reuses the messages of earlier ones, so a log must keep those ranges for as long as it has their entries.
type Form struct {
	role    saved.Role
	control bool
	escaped geo.Ranges
}

// FormOf returns the Form of one of geomq's streams.
func FormOf(cfg *server.StreamConfig) (Form, error) {
	id := partOf(cfg.Name)
	f := Form{role: saved.Role(cfg.Metadata[jsapi.MetaRole]), control: id.Control()}
	isAuxiliary := f.role == saved.Seals || f.role == saved.Journal
	if (!f.isLog() && !isAuxiliary) || isAuxiliary != engine.IsAuxiliary(id) {
		return f, fmt.Errorf("%w: %s has the role %q", logdef.ErrMetadata, cfg.Name, f.role)
	}
	var err error
	f.escaped, err = logdef.Escaped(cfg)
	return f, err
}

func (f *Form) isLog() bool { return f.role == saved.Origin || f.role == saved.Replica }

// Decode returns the entry of a message, which it aliases. is is false for a filler, which only occupies the offset of a hole.
func (f *Form) Decode(m *entry.Entry) (e entry.Entry, is bool, err error) {
	if f.isLog() && bytes.HasPrefix(m.Subject, []byte(FillerPrefix)) {
		return e, false, nil
	}
	e = *m
	// The brokers of a cluster wrote the control log while its leader updated the ranges, so a record can be outside them.
	mayBeEscaped := f.role == saved.Origin && (f.control || f.escaped.Contains(m.Offset))
	switch {
	case f.role == saved.Replica, mayBeEscaped && entry.MayBeStored(m.Header, m.Offset):
		e, err = entry.FromStored(m.Offset, m.Subject, m.Header, m.Body)
	case f.role == saved.Seals:
		e.Subject = []byte(sealSubject)
		_, err = DecodeSeal(m.Body)
	}
	e.Kept = m.Time
	return e, true, err
}

// encode is the inverse of Decode. The message may alias buffer, which it returns for the next call.
func (f *Form) encode(e entry.Entry, buffer []byte) (m entry.Entry, _ []byte, _ error) {
	m = entry.Entry{Offset: e.Offset, Time: e.Time, Subject: e.Subject, Header: e.Header, Body: e.Body}
	switch {
	case f.role == saved.Replica, f.escaped.Contains(e.Offset):
		m.Subject, buffer, m.Body = e.Stored(buffer[:0])
		m.Header = buffer
		m.Time = e.Kept // the origin's time is in a header
	case f.role == saved.Seals:
		seal, err := DecodeSeal(e.Body)
		if err != nil {
			return m, buffer, err
		}
		m.Subject = []byte(SealSubject(seal.Block))
	}
	return m, buffer, nil
}
