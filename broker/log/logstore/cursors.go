package logstore

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"

	"geomq/broker/server/jsapi"
	"geomq/broker/store/engine"
	"geomq/geo"
)

// A part's cursors are a snapshot and the later batches of changes. Each is stored as one piece, unless it is too large for a request:
//
//	index:8  flags:1  data
//
// A write that has timed out is repeated with the same indexes, so a reader accepts only the piece that follows the previous one. Each
// writer begins with a snapshot, at a random index. A late piece of its predecessor is therefore ignored too.
const (
	pieceHeader = 9
	maxPiece    = 64 << 20

	beginsSnapshot = 1 << 0
	endsBatch      = 1 << 1
)

// errCursorsFenced ends the writes of a Cursors.
var errCursorsFenced = fmt.Errorf("%w: another broker has taken over the cursors, or their log was removed", jsapi.ErrFenced)

// Cursors implements cursors.Storage. Only the part's leader writes them, and only in the term in which it has loaded them. A Cursors
// belongs to one goroutine.
type Cursors struct {
	store    *Store
	id       geo.CommitLog
	maxPiece int

	// Load sets these fields.
	leadership engine.Leadership
	number     uint64
	next       uint64 // the index of the next piece
}

// Cursors returns the storage for the cursors of a log.
func (s *Store) Cursors(id geo.CommitLog) *Cursors {
	return &Cursors{store: s, id: id, maxPiece: maxPiece}
}

// Load implements cursors.Storage.
func (c *Cursors) Load(ctx context.Context) (batches [][]byte, _ error) {
	state, err := c.store.read(ctx, engine.Query{Part: c.id, Cursors: true})
	if err != nil {
		return nil, err
	}
	if state.Leader != c.store.cfg.Name {
		return nil, errCursorsFenced
	}
	c.leadership = state.Leadership
	c.number = state.Number
	c.next = rand.Uint64()
	return assemble(state.Cursors), nil
}

// Write implements cursors.Storage.
func (c *Cursors) Write(ctx context.Context, batch []byte, isSnapshot bool) error {
	pieces := split(batch, isSnapshot, c.next, c.maxPiece)
	for _, piece := range pieces {
		// A snapshot of several pieces must not replace the previous one, which is needed if it stays incomplete.
		r := engine.Request{Part: c.id, IfLeader: c.leadership, IfNumber: c.number, Cursors: piece, IsSnapshot: isSnapshot && len(pieces) == 1}
		err := c.store.do(ctx, r)
		if isConflict(err) {
			return errCursorsFenced
		}
		if err != nil {
			return err
		}
	}
	c.next += uint64(len(pieces))
	return nil
}

// split returns the pieces of a batch, of which the first has the given index.
func split(batch []byte, isSnapshot bool, index uint64, limit int) (pieces [][]byte) {
	var flags byte
	if isSnapshot {
		flags = beginsSnapshot
	}
	for flags&endsBatch == 0 {
		size := min(len(batch), limit)
		if size == len(batch) {
			flags |= endsBatch
		}
		piece := binary.BigEndian.AppendUint64(make([]byte, 0, pieceHeader+size), index+uint64(len(pieces)))
		piece = append(piece, flags)
		pieces = append(pieces, append(piece, batch[:size]...))
		batch = batch[size:]
		flags &^= beginsSnapshot
	}
	return pieces
}

// assemble returns the last complete snapshot in pieces, and the complete batches after it.
func assemble(pieces [][]byte) (batches [][]byte) {
	var next uint64
	var partial []byte
	var inSnapshot bool
	for _, piece := range pieces {
		if len(piece) < pieceHeader {
			continue
		}
		index, flags := binary.BigEndian.Uint64(piece), piece[8]
		if flags&beginsSnapshot != 0 {
			partial = nil
			inSnapshot = true
		} else if index != next {
			continue
		}
		next = index + 1
		partial = append(partial, piece[pieceHeader:]...)
		if flags&endsBatch == 0 {
			continue
		}
		if inSnapshot {
			batches = nil
		}
		batches = append(batches, partial)
		partial = nil
		inSnapshot = false
	}
	return batches
}
