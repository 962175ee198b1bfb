package scrub

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/mirror"
)

// stallTimeout is how long a reader waits for an entry that precedes a patched one, which may be all that is left of
// its block.
const stallTimeout = 2 * time.Second

// patchedReader merges a log's entries with the patches of its blocks.
type patchedReader struct {
	held    mirror.HeldLog
	overlay *Overlay
	reader  mirror.Reader
	readPos geo.Offset // reader will return no earlier offset
	next    geo.Offset // all earlier offsets have been returned
	patch   *Patch     // patch for the block containing next, or for a later one; nil if not looked up
	out     []entry.Entry
	batch   []entry.Entry // read but not yet returned
}

// Next implements mirror.Reader.
func (r *patchedReader) Next(ctx context.Context) ([]entry.Entry, error) {
	for {
		r.out = r.out[:0]
		if err := r.lookUp(ctx, geo.BlockOf(r.next)); err != nil {
			return nil, err
		}
		if r.patched() { // the reader may have no further entries
			return r.out, nil
		}
		if len(r.batch) == 0 {
			if err := r.read(ctx); err != nil {
				return nil, err
			}
		}
		if given, err := r.merge(ctx); len(given) > 0 || err != nil {
			return given, err
		}
	}
}

// Close implements mirror.Reader.
func (r *patchedReader) Close() error { return r.reader.Close() }

// lookUp sets r.patch to the patch of the first patched block at or after block, or nil.
func (r *patchedReader) lookUp(ctx context.Context, block geo.Block) error {
	if r.patch != nil && r.patch.Block < block {
		r.patch = nil
	}
	for {
		first, ok := r.overlay.from(block)
		if !ok {
			return nil
		}
		if r.patch != nil && r.patch.Block <= first {
			return nil // no patch precedes the one that is already loaded
		}
		patch, err := r.overlay.patch(ctx, first)
		if err != nil {
			return err
		}
		if patch != nil {
			r.patch = patch
			return nil
		}
	}
}

// patched appends the consecutive patched entries that start at next to r.out.
func (r *patchedReader) patched() (some bool) {
	if r.patch == nil {
		return false
	}
	at := r.position(r.next)
	for ; at < len(r.patch.Entries) && r.patch.Entries[at].Offset == r.next; at++ {
		r.out = append(r.out, r.patch.Entries[at])
		r.next++
		some = true
	}
	return some
}

// position returns the index of the first patched entry at or after offset.
func (r *patchedReader) position(offset geo.Offset) int {
	at, _ := slices.BinarySearchFunc(r.patch.Entries, offset, func(e entry.Entry, o geo.Offset) int {
		switch {
		case e.Offset < o:
			return -1
		case e.Offset > o:
			return 1
		}
		return 0
	})
	return at
}

// read fetches the next batch. It may fetch none if patched entries must be returned first.
func (r *patchedReader) read(ctx context.Context) (err error) {
	due, ahead := r.ahead()
	if !ahead {
		return r.fetch(ctx)
	}
	short, cancel := context.WithTimeout(ctx, stallTimeout)
	defer cancel()
	err = r.fetch(short)
	if ctx.Err() == nil && errors.Is(err, context.DeadlineExceeded) {
		r.next = due
		return nil
	}
	if ctx.Err() == nil && errors.Is(err, entry.ErrStored) {
		return r.skipUnreadable(ctx, due)
	}
	return err
}

// fetch calls reader.Next, skipping unreadable entries before next.
func (r *patchedReader) fetch(ctx context.Context) (err error) {
	r.batch, err = r.reader.Next(ctx)
	if n := len(r.batch); n > 0 {
		r.readPos = r.batch[n-1].Offset + 1
	}
	if errors.Is(err, entry.ErrStored) && r.readPos < r.next {
		return r.reopen(ctx, r.next)
	}
	return err
}

func (r *patchedReader) reopen(ctx context.Context, offset geo.Offset) error {
	reader, err := r.held.Read(ctx, offset)
	if err != nil {
		return fmt.Errorf("read from %d: %w", offset, err)
	}
	r.reader.Close()
	r.reader, r.readPos = reader, offset
	return nil
}

// ahead returns the first patched offset after next in the same block.
func (r *patchedReader) ahead() (due geo.Offset, ok bool) {
	if r.patch == nil || r.patch.Block != geo.BlockOf(r.next) {
		return 0, false
	}
	at := r.position(r.next)
	if at == len(r.patch.Entries) {
		return 0, false
	}
	return r.patch.Entries[at].Offset, true
}

// merge returns the batch up to the first offset that a patch affects.
func (r *patchedReader) merge(ctx context.Context) ([]entry.Entry, error) {
	for len(r.batch) > 0 && r.batch[0].Offset < r.next { // already replaced by patched entries
		r.batch = r.batch[1:]
	}
	if len(r.batch) == 0 {
		return nil, nil
	}
	last := r.batch[len(r.batch)-1].Offset
	if first, ok := r.overlay.from(geo.BlockOf(r.next)); !ok || first > geo.BlockOf(last) {
		r.next = last + 1
		return r.emit(len(r.batch)), nil
	}
	given := 0
	for ; given < len(r.batch); given++ {
		offset := r.batch[given].Offset
		due, stop, err := r.stop(ctx, offset)
		if err != nil {
			return nil, err
		}
		if stop && given == 0 {
			r.next = due
			return nil, nil
		}
		if stop {
			break
		}
		r.next = offset + 1
	}
	return r.emit(given), nil
}

func (r *patchedReader) emit(n int) []entry.Entry {
	out := r.batch[:n]
	r.batch = r.batch[n:]
	return out
}

// stop reports whether a patch applies at or before offset. due is the offset of the patched entry that precedes or
// replaces it, or offset+1 if the entry is dropped.
func (r *patchedReader) stop(ctx context.Context, offset geo.Offset) (due geo.Offset, stop bool, err error) {
	for block := geo.BlockOf(r.next); ; block++ {
		if err := r.lookUp(ctx, block); err != nil {
			return 0, false, err
		}
		if r.patch == nil || r.patch.Block > geo.BlockOf(offset) {
			return 0, false, nil
		}
		if at := r.position(r.next); at < len(r.patch.Entries) && r.patch.Entries[at].Offset <= offset {
			return r.patch.Entries[at].Offset, true, nil
		}
		if block = r.patch.Block; block == geo.BlockOf(offset) {
			_, dropped := slices.BinarySearch(r.patch.Drop, offset)
			return offset + 1, dropped, nil
		}
	}
}

// skipUnreadable reopens the reader after the patched entries that start at due, because the local entries before or
// under them cannot be read.
func (r *patchedReader) skipUnreadable(ctx context.Context, due geo.Offset) error {
	end := due
	for at := r.position(due); at < len(r.patch.Entries) && r.patch.Entries[at].Offset == end; at++ {
		end++
	}
	if err := r.reopen(ctx, end); err != nil {
		return err
	}
	r.next = due
	return nil
}
