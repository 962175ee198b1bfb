package importer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"

	"geomq/client"
)

// record is one parsed line of the input.
type record struct {
	line     int
	subject  string
	key      string // unescaped; empty if Config.Key is not set
	body     []byte
	fault    *Fault // set if the line is malformed
	blank    bool
	imported bool // already in the log
	// moved is set if the log has the line under another subject.
	moved *Moved
}

const (
	// A batch is sent to the publisher when it has this many lines or bytes, or before the input is read again.
	batchLines = 128
	batchBytes = 64 << 10
)

// parser turns lines into records on its own goroutine.
type parser struct {
	in               *input
	split            splitter
	topic            string
	key              string
	from             int
	imported         lineSet
	importedSubjects map[int]string
	out              chan []record
	batch            []record // not sent yet
	size             int      // the sum of the batch's bodies
	// isText is set once the input has shown that it is text, or if its beginning is skipped.
	isText bool
	// err is the error that ended reading early. It is set before out is closed.
	err error
}

// run fills out until the input ends or ctx is cancelled, and then closes it.
func (p *parser) run(ctx context.Context) {
	defer close(p.out)
	p.in.beforeRead = func() { p.flush(ctx) }
	for p.err == nil {
		r, err := p.next()
		if err != nil {
			p.finish(ctx, r.line, err)
			return
		}
		if r.line < p.from {
			continue
		}
		p.batch = append(p.batch, r)
		p.size += len(r.body)
		if len(p.batch) >= batchLines || p.size >= batchBytes {
			p.flush(ctx)
		}
	}
}

// flush sends the batch, unless it is empty.
func (p *parser) flush(ctx context.Context) {
	if len(p.batch) == 0 {
		return
	}
	select {
	case <-ctx.Done():
		p.err = ctx.Err()
	case p.out <- p.batch:
		p.batch, p.size = nil, 0
	}
}

// finish sends the last batch, with a fault if the input is truncated or corrupt.
func (p *parser) finish(ctx context.Context, line int, err error) {
	if errors.Is(err, ErrFormat) {
		p.err = err
	} else if !errors.Is(err, io.EOF) {
		if fault, ok := p.in.damaged(line, err); ok {
			p.batch = append(p.batch, record{line: line, fault: fault})
		} else {
			p.err = fmt.Errorf("%w at line %d: %w", ErrInput, line, err)
		}
	}
	p.flush(ctx)
}

// next reads and validates one line.
func (p *parser) next() (record, error) {
	piece, err := p.split.next()
	r, text := record{line: piece.line}, piece.text
	p.isText = p.isText || piece.object || r.line < p.from
	switch {
	case err != nil:
		return r, err
	case r.line < p.from:
		return r, nil
	case p.imported.has(r.line):
		r.imported, r.moved = true, p.moved(r.line, text)
		return r, nil
	case !p.isText && isBinary(text):
		return r, fmt.Errorf("%w: line %d, %s: %w", ErrFormat, r.line, excerpt(text), errNotText)
	case piece.fault != nil:
		r.fault = piece.fault
		return r, nil
	case len(bytes.TrimSpace(text)) == 0:
		r.blank = true
		return r, nil
	case !utf8.Valid(text):
		r.fault = &Fault{r.line, NotUTF8, excerpt(text)}
		return r, nil
	case !piece.object && !isObject(text):
		r.fault = &Fault{r.line, NotAnObject, excerpt(text)}
		return r, nil
	}
	var detail string
	if r.subject, r.key, detail = p.subject(text); detail != "" {
		r.fault = &Fault{r.line, NoKey, detail}
		return r, nil
	}
	r.body = bytes.Clone(text)
	return r, nil
}

// subject returns the subject and key of an object. If it has no key, detail gives the reason.
func (p *parser) subject(object []byte) (subject, key, detail string) {
	if p.key == "" {
		return p.topic, "", ""
	}
	key, detail = keyOf(object, p.key)
	return p.topic + "." + client.Token(key), key, detail
}

// moved returns a non-nil result if the log is known to have the line under another subject.
func (p *parser) moved(line int, text []byte) *Moved {
	is, known := p.importedSubjects[line]
	if !known || !isObject(text) {
		return nil
	}
	if wanted, _, detail := p.subject(text); detail == "" && wanted != is {
		return &Moved{Line: line, Is: is, Wanted: wanted}
	}
	return nil
}

// isBinary reports whether a line has a zero byte after its first character, as archives and UTF-16 do. Leading zeros
// are what the rotation of an open log file leaves in text.
func isBinary(line []byte) bool {
	return bytes.IndexByte(bytes.TrimLeft(line, "\x00"), 0) >= 0
}

// excerpt returns the quoted beginning of a line.
func excerpt(text []byte) string {
	const limit = 40
	if len(text) > limit {
		return fmt.Sprintf("%q…", text[:limit])
	}
	return fmt.Sprintf("%q", text)
}
