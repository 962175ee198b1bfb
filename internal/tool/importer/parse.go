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
	// A batch is sent to the publisher when it has this many lines or bytes, or when reading more would block.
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
	imported         *lineSet
	importedSubjects map[int]string
	out              chan []record
	// err is the error that ended reading early. It is set before out is closed.
	err error
}

// run fills out until the input ends or ctx is cancelled, and then closes it.
func (p *parser) run(ctx context.Context) {
	defer close(p.out)
	var batch []record
	size := 0
	for {
		r, err := p.next()
		if err != nil {
			p.finish(ctx, batch, r.line, err)
			return
		}
		if r.line < p.from {
			continue
		}
		batch = append(batch, r)
		size += len(r.body)
		if len(batch) < batchLines && size < batchBytes && p.split.ready() {
			continue
		}
		if !p.send(ctx, batch) {
			return
		}
		batch, size = nil, 0
	}
}

func (p *parser) send(ctx context.Context, batch []record) bool {
	select {
	case <-ctx.Done():
		p.err = ctx.Err()
		return false
	case p.out <- batch:
		return true
	}
}

// finish sends the last batch, with a fault if the input is truncated or corrupt.
func (p *parser) finish(ctx context.Context, batch []record, line int, err error) {
	if errors.Is(err, ErrFormat) {
		p.err = err
	} else if !errors.Is(err, io.EOF) {
		if fault, ok := p.in.damaged(line, err); ok {
			batch = append(batch, record{line: line, fault: fault})
		} else {
			p.err = fmt.Errorf("%w at line %d: %w", ErrInput, line, err)
		}
	}
	if len(batch) > 0 {
		p.send(ctx, batch)
	}
}

// next reads and validates one line.
func (p *parser) next() (record, error) {
	piece, err := p.split.next()
	r, text := record{line: piece.line}, piece.text
	switch {
	case err != nil:
		return r, err
	case r.line < p.from:
		return r, nil
	case p.imported.has(r.line):
		r.imported, r.moved = true, p.moved(r.line, text)
		return r, nil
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

// excerpt returns the quoted beginning of a line.
func excerpt(text []byte) string {
	const limit = 40
	if len(text) > limit {
		return fmt.Sprintf("%q…", text[:limit])
	}
	return fmt.Sprintf("%q", text)
}
