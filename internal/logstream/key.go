package logstream

import (
	"context"
	"errors"
	"time"

	"geomq/geo/entry"
)

// Key returns the Nats-Msg-Id of m, or "" if it has none, and the time at which the origin stored it. m need not
// include its body: if the headers are stored in the body, the message is fetched again. Errors are those of Entry.
func (f *Form) Key(ctx context.Context, m Message) (id string, stored time.Time, err error) {
	e, escaped, err := f.Entry(ctx, m)
	if errors.Is(err, entry.ErrStored) && m.Headers().Get("Geomq-Form") != "" {
		e, escaped, err = f.entryWithBody(ctx, m)
	}
	switch {
	case err != nil && !errors.Is(err, entry.ErrStored):
		return "", time.Time{}, err
	case escaped && err == nil:
		return string(entry.Value(e.Header, entry.MessageID)), e.When(), nil
	}
	return m.Headers().Get(entry.MessageID), m.Stored, nil
}

// entryWithBody refetches m with its body and decodes it.
func (f *Form) entryWithBody(ctx context.Context, m Message) (e entry.Entry, escaped bool, err error) {
	one := ReadConfig{Stream: f.name, Start: m.Offset, Until: m.Offset}
	read := Read(ctx, f.js, one, func(m Message) error {
		e, escaped, err = f.Entry(ctx, m)
		return nil
	})
	return e, escaped, errors.Join(read, err)
}
