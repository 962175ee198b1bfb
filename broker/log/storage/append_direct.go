package storage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"

	"geomq/broker/log/streams"
	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/private"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/sys"
)

// Owner records which Appender may write a stream directly. The server can revoke an Appender's subject, but not its
// direct calls.
type Owner struct {
	mu    sync.Mutex // held while the owner writes
	owner *Appender
}

// Owners holds the Owner of each of a broker's logs.
type Owners struct{ all sync.Map }

// Of returns the stream's Owner, creating it on first use.
func (o *Owners) Of(stream string) *Owner {
	owner, _ := o.all.LoadOrStore(stream, &Owner{})
	return owner.(*Owner)
}

// take makes a the owner, after the previous owner's current write has finished.
func (o *Owner) take(a *Appender) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.owner = a
}

// writer returns a direct writer for the log's stream, or nil if none is available.
func (t *AppendTarget) writer() *private.Writer {
	s := t.Server()
	if s == nil {
		return nil
	}
	w, err := private.WriterOf(s, datadir.AppAccount, t.ID.Stream())
	if err != nil {
		t.API.Log.Debug("direct writes are unavailable; writing the log over a connection", "log", t.ID.String(), "error", err)
		return nil
	}
	if t.Replica { // a replica has no limits that remove entries
		if err := w.EnableBatching(streams.Reserve); err != nil {
			t.API.Log.Debug("batched writes are unavailable; writing entries individually", "log", t.ID.String(), "error", err)
		}
	}
	return w
}

// writeError converts the error of a direct write.
func (t *AppendTarget) writeError(err error) error {
	if end := new(private.EndError); errors.As(err, &end) {
		return &jsapi.FencedError{Stream: t.ID.Stream(), Offset: end.Offset, Last: end.End}
	}
	return fmt.Errorf("%w: %w", jsapi.ErrRefused, err)
}

// appended adapts an Appender to private.Form.
type appended Appender

// Stored implements private.Form.
func (a *appended) Stored(e *entry.Entry) (subject, header, body []byte) {
	return (*Appender)(a).stored(e)
}

// TakenAt implements private.Form. A replica strips the ingest prefix from a subject, and stores subjects without one
// unchanged.
func (a *appended) TakenAt(subject []byte) string {
	if !a.log.Replica || bytes.HasPrefix(subject, []byte(streams.IngestStart)) {
		return a.ingest + string(subject)
	}
	return string(subject)
}

// skipRange skips any number of offsets with a single record. The log must end just before r, or the error is a
// *jsapi.FencedError. It does nothing if another broker leads the stream or the nats-server version is unsupported.
func (t *AppendTarget) skipRange(ctx context.Context, r geo.Range) (done bool, err error) {
	s := t.Server()
	if s == nil {
		return false, nil
	}
	if w := t.writer(); w != nil && w.Replicated() {
		return true, t.skipReplicated(ctx, w, r)
	}
	stream, err := private.StreamOf(s, datadir.AppAccount, t.ID.Stream())
	if err != nil {
		return false, nil
	}
	done, err = stream.Skip(r)
	if errors.Is(err, private.ErrUnsupported) {
		t.API.Log.Debug("range skip is unavailable; skipping offsets individually", "log", t.ID.String(), "error", err)
		return false, nil
	}
	if err != nil {
		return false, t.writeError(err)
	}
	return done, nil
}

// skipReplicated proposes the skip to all copies of the stream and waits until the local copy has applied it.
func (t *AppendTarget) skipReplicated(ctx context.Context, w *private.Writer, r geo.Range) error {
	leads, err := w.Skip(r)
	if err != nil {
		return t.writeError(err)
	}
	for err == nil && w.End() < r.Last {
		if !leads() {
			return t.writeError(private.ErrNotLeader)
		}
		if !sys.Sleep(ctx, ProbeInterval) {
			err = context.Cause(ctx)
		}
	}
	return err
}
