package importer

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/logstream"
)

const (
	lookupBatch = 5000
	// lookupIdleTimeout aborts a search during a run if the broker sends nothing. recovery then retries it.
	lookupIdleTimeout = 10 * time.Second
)

// lookup searches a log for the lines of a run or a file.
type lookup struct {
	js     jetstream.JetStream
	stream string
	id     identity
	// alias is an optional second identity of the same lines.
	alias identity
	// from is the first offset to search.
	from geo.Offset
	// idleTimeout aborts the search if the broker sends nothing for this long.
	idleTimeout time.Duration
	// found is called for each matching line, and progress periodically.
	found    func(line int, at geo.Offset, subject string)
	progress func(at, end geo.Offset)
}

// run searches up to the log's current end. It reads only headers.
func (l *lookup) run(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	idleTimeout := time.AfterFunc(l.idleTimeout, func() { cancel(errNoReply) })
	defer idleTimeout.Stop()

	stream, err := l.js.Stream(ctx, l.stream)
	if err != nil {
		return l.explain(ctx, err)
	}
	end := geo.Offset(stream.CachedInfo().State.LastSeq)
	if end == 0 {
		return nil
	}
	forms := logstream.FormOf(l.js, stream.CachedInfo())
	cfg := logstream.ReadConfig{Stream: l.stream, Start: max(l.from, 1), Until: end, HeadersOnly: true, Batch: lookupBatch}
	err = logstream.Read(ctx, l.js, cfg, func(m logstream.Message) error {
		key, subject, err := idAndSubject(ctx, forms, m)
		if err != nil {
			return err
		}
		line, ok := l.id.line(key)
		if !ok && l.alias != "" {
			line, ok = l.alias.line(key)
		}
		if ok {
			l.found(line, m.Offset, subject)
		}
		if m.Offset%1024 == 0 {
			idleTimeout.Reset(l.idleTimeout)
			l.progress(m.Offset, end)
		}
		return nil
	})
	return l.explain(ctx, err)
}

// idAndSubject returns the message ID and subject of an entry, including one that was restored from another region.
func idAndSubject(ctx context.Context, forms *logstream.Form, m logstream.Message) (key, subject string, err error) {
	e, escaped, err := forms.Entry(ctx, m)
	if err != nil && !errors.Is(err, entry.ErrStored) {
		return "", "", err
	}
	if escaped && err == nil {
		return string(entry.Value(e.Header, entry.MessageID)), string(e.Subject), nil
	}
	return m.Headers().Get(entry.MessageID), m.Subject(), nil
}

func (l *lookup) explain(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	if cause := context.Cause(ctx); cause != nil && !errors.Is(cause, context.Canceled) {
		err = cause
	}
	return fmt.Errorf("search %s for imported lines: %w", l.stream, err)
}
