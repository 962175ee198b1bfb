package logstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"geomq/broker/store/engine"
	"geomq/broker/store/shard"
	"geomq/geo"
	"geomq/geo/entry"
)

// Seals stores the seals of a log, as the entries of another part, in ascending order of their blocks. That part is on the same
// broker as a log with one copy, and otherwise on every broker. Seals that are damaged count as missing.
type Seals struct {
	store   *Store
	log, id geo.CommitLog
}

// Seals returns the Seals of a log.
func (s *Store) Seals(log geo.CommitLog) Seals { return Seals{store: s, log: log, id: sealsOf(log)} }

func sealsOf(log geo.CommitLog) geo.CommitLog { return engine.Auxiliary(SealStream(log)) }

// sealSubject is the subject of all seals.
const sealSubject = "seal"

// storedSeal is a seal with its offset in the part.
type storedSeal struct {
	geo.Seal
	offset geo.Offset
}

func (s Seals) create(ctx context.Context) error {
	log, err := s.store.read(ctx, engine.Query{Part: s.log})
	if err != nil {
		return err
	}
	placement := engine.Placement{Copies: engine.Everywhere}
	if log.Term == 0 {
		placement = engine.Placement{Copies: 1, Broker: log.Leader}
	}
	return s.store.createPart(ctx, s.id, placement, shard.Config{})
}

// newest returns the last seal, or nil, and the extent of the part.
func (s Seals) newest(ctx context.Context) (*storedSeal, geo.Range, error) {
	have, err := s.store.read(ctx, engine.Query{Part: s.id, Topics: geo.Topics{">"}})
	if errors.Is(err, engine.ErrNoPart) {
		return nil, geo.Range{First: 1}, nil
	}
	if err != nil || have.Newest == 0 {
		return nil, have.Extent.Range, err
	}
	seals, err := s.readFrom(ctx, have.Newest, 1)
	if err != nil {
		return nil, geo.Range{}, err
	}
	if len(seals) == 0 { // it has just been dropped, or found to be damaged
		return s.newest(ctx)
	}
	return &seals[0], have.Extent.Range, nil
}

// readFrom returns some seals from an offset on.
func (s Seals) readFrom(ctx context.Context, from geo.Offset, maxBytes int) (seals []storedSeal, _ error) {
	result, err := s.store.read(ctx, engine.Query{Part: s.id, From: from, MaxBytes: maxBytes})
	if err != nil {
		return nil, err
	}
	for _, e := range result.Entries {
		seal, err := DecodeSeal(e.Body)
		if err != nil {
			return nil, err
		}
		seals = append(seals, storedSeal{seal, e.Offset})
	}
	return seals, nil
}

// between returns the seals of the blocks from first to last.
func (s Seals) between(ctx context.Context, first, last geo.Block) (found []storedSeal, _ error) {
	newest, extent, err := s.newest(ctx)
	if newest == nil || first > newest.Block || first > last {
		return nil, err
	}
	// Most blocks are as far from the newest one as their seals are. Dropped seals add to that distance.
	const sealBytes = 128
	maxBytes := int(min(last-first, readBytes/sealBytes)+1) * sealBytes
	var seals []storedSeal
	for distance := geo.Offset(newest.Block - first); ; distance = 2*distance + 1 {
		from := newest.offset - min(distance, newest.offset-1)
		if seals, err = s.readFrom(ctx, from, maxBytes); err != nil {
			return nil, err
		}
		if from <= extent.First || (len(seals) > 0 && seals[0].Block <= first) {
			break
		}
	}
	for len(seals) > 0 {
		end := seals[len(seals)-1]
		found = append(found, slices.DeleteFunc(seals, func(seal storedSeal) bool { return seal.Block < first || seal.Block > last })...)
		if end.Block >= min(last, newest.Block) {
			break
		}
		if seals, err = s.readFrom(ctx, end.offset+1, readBytes); err != nil {
			return nil, err
		}
	}
	return found, nil
}

// PutSeal stores a seal. Blocks must be sealed in ascending order. It is idempotent, and returns ErrSealed if the block has
// a different seal.
func (s Seals) PutSeal(ctx context.Context, seal geo.Seal) error {
	for {
		err := s.tryPut(ctx, seal)
		if errors.Is(err, engine.ErrNoPart) {
			if err = s.create(ctx); err == nil {
				continue
			}
		}
		if err == nil {
			return nil
		}
		if !isConflict(err) {
			return fmt.Errorf("seal block %d of %s: %w", seal.Block, s.log, err)
		}
	}
}

func (s Seals) tryPut(ctx context.Context, seal geo.Seal) error {
	newest, extent, err := s.newest(ctx)
	if err != nil {
		return err
	}
	body := EncodeSeal(seal)
	if newest == nil || newest.Block < seal.Block {
		now := time.Now().UnixNano()
		e := entry.Entry{Offset: extent.Last + 1, Time: now, Kept: now, Subject: []byte(sealSubject), Body: body}
		return s.store.do(ctx, engine.Request{Part: s.id, IfNext: e.Offset, Append: []entry.Entry{e}})
	}
	existing, err := s.between(ctx, seal.Block, seal.Block)
	switch {
	case err != nil:
		return err
	case len(existing) == 0:
		return fmt.Errorf("the later block %d has been sealed", newest.Block)
	case !bytes.Equal(EncodeSeal(existing[0].Seal), body):
		return ErrSealed
	}
	return nil
}

// Seals returns the existing seals of the blocks from first to last inclusive, in order.
func (s Seals) Seals(ctx context.Context, first, last geo.Block) (seals []geo.Seal, _ error) {
	found, err := s.between(ctx, first, last)
	if err != nil {
		return nil, fmt.Errorf("read the seals of %s from block %d: %w", s.log, first, err)
	}
	for _, stored := range found {
		seals = append(seals, stored.Seal)
	}
	return seals, nil
}

// SealedTo returns the newest sealed block, and false if there is none.
func (s Seals) SealedTo(ctx context.Context) (block geo.Block, ok bool, _ error) {
	newest, _, err := s.newest(ctx)
	if err != nil {
		return 0, false, fmt.Errorf("read the newest seal of %s: %w", s.log, err)
	}
	if newest == nil {
		return 0, false, nil
	}
	return newest.Block, true, nil
}

// DropSeals removes the seals of blocks that end after last, the log's end. An origin that has lost its tail could otherwise never
// seal new entries at those offsets.
func (s Seals) DropSeals(ctx context.Context, last geo.Offset) error {
	dropped, err := s.between(ctx, geo.BlockOf(last+1), math.MaxInt64)
	if len(dropped) > 0 {
		offsets := geo.Range{First: dropped[0].offset, Last: dropped[len(dropped)-1].offset}
		err = s.store.do(ctx, engine.Request{Part: s.id, Delete: geo.Ranges{offsets}})
	}
	if err != nil {
		return fmt.Errorf("drop the seals of %s after offset %d: %w", s.log, last, err)
	}
	return nil
}

// TrimSeals removes the seals of blocks that end before first. The newest seal is kept for SealedTo.
func (s Seals) TrimSeals(ctx context.Context, first geo.Offset) error {
	if first == 0 || geo.BlockOf(first) == 0 {
		return nil
	}
	newest, _, err := s.newest(ctx)
	var obsolete []storedSeal
	if newest != nil && newest.Block > 0 {
		obsolete, err = s.between(ctx, 0, min(geo.BlockOf(first), newest.Block)-1)
	}
	if len(obsolete) > 0 {
		err = s.store.do(ctx, engine.Request{Part: s.id, Trim: obsolete[len(obsolete)-1].offset + 1})
	}
	if err != nil {
		return fmt.Errorf("trim the seals of %s: %w", s.log, err)
	}
	return nil
}
