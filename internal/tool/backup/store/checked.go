package store

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"strings"
)

// checked wraps a Store to validate names and sizes, and to add the object name and address to errors.
type checked struct {
	Store
	address string
}

func (c checked) Put(ctx context.Context, name string, r io.Reader, size int64) error {
	err := validName(name)
	if err == nil {
		err = c.Store.Put(ctx, name, &source{ctx: ctx, r: r, size: size}, size)
	}
	return c.wrap("put", name, err)
}

func (c checked) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	if err := validName(name); err != nil {
		return nil, c.wrap("get", name, err)
	}
	r, err := c.Store.Get(ctx, name)
	return r, c.wrap("get", name, err)
}

func (c checked) List(ctx context.Context, prefix string) iter.Seq2[Object, error] {
	return func(yield func(Object, error) bool) {
		if validName(prefix+"x") != nil {
			return // no valid name has this prefix
		}
		for object, err := range c.Store.List(ctx, prefix) {
			if err != nil {
				err = fmt.Errorf("list %s: %w", c.address, err)
			}
			if !yield(object, err) {
				return
			}
		}
	}
}

func (c checked) Delete(ctx context.Context, name string) error {
	err := validName(name)
	if err == nil {
		err = c.Store.Delete(ctx, name)
	}
	return c.wrap("delete", name, err)
}

func (c checked) wrap(verb, name string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s %q at %s: %w", verb, name, c.address, err)
}

// validName rejects names that could escape a directory store or collide with its temporary files. All stores apply the
// same rule.
func validName(name string) error {
	if !fs.ValidPath(name) || hidden(name) || strings.ContainsAny(name, "\\\x00") {
		return fmt.Errorf("%w: a name consists of elements separated by single slashes, none starting with a dot", fs.ErrInvalid)
	}
	return nil
}

func hidden(name string) bool { return strings.HasPrefix(name, ".") || strings.Contains(name, "/.") }

// source wraps the reader given to Put. It fails if the context ends or the size differs from the declared one.
type source struct {
	ctx  context.Context
	r    io.Reader
	size int64 // -1 if unknown
	read int64
}

func (s *source) Read(p []byte) (int, error) {
	if err := s.ctx.Err(); err != nil {
		return 0, context.Cause(s.ctx)
	}
	n, err := s.r.Read(p)
	s.read += int64(n)
	tooLong := s.read > s.size
	tooShort := err == io.EOF && s.read < s.size
	if s.size >= 0 && (tooLong || tooShort) {
		return n, fmt.Errorf("%w: expected %d bytes, got %d", io.ErrUnexpectedEOF, s.size, s.read)
	}
	if err != nil && err != io.EOF {
		err = fmt.Errorf("read input: %w", err) // wrapped, so that io.ErrUnexpectedEOF is not mistaken for the end
	}
	return n, err
}
