package storage

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/nats-io/nats.go"

	"geomq/broker/server/jsapi"
	"geomq/geo"
)

var (
	// ErrSealed is returned by PutSeal if the block has a different seal. Two writers have then seen different entries,
	// which must raise an alarm.
	ErrSealed = errors.New("block already has a different seal")
	// ErrSeal means that a stored seal cannot be decoded.
	ErrSeal = errors.New("corrupt seal")
)

// errSealsMissing makes a writer query the newest seal again.
var errSealsMissing = errors.New("earlier seals are missing, and must be stored again")

// Seals stores the seals of a CommitLog.
type Seals struct {
	id      geo.CommitLog
	streams *SealStreams
	single  bool // the log has one copy
	open    func(context.Context) error
	// newest is the newest sealed block that this handle has reported or stored, if any.
	newest *atomic.Pointer[geo.Block]
}

// SealsOf returns the Seals of a log with the given number of copies. open must call streams.Open.
func SealsOf(id geo.CommitLog, streams *SealStreams, copies int, open func(context.Context) error) Seals {
	return Seals{id, streams, copies <= 1, open, new(atomic.Pointer[geo.Block])}
}

// use calls op with the log's current store.
//
// The stream is missing if the seals have just been moved, or if the broker was killed while it created the stream. A
// restored stream has no ingest subject. In those cases, use opens the stream and tries again, which recovers any seals on disk.
func (l *Seals) use(ctx context.Context, op func(SealStore) error) error {
	for attempt := 1; ; attempt++ {
		store, err := l.streams.locate(ctx, l.id, l.single)
		if err != nil {
			return err
		}
		err = op(store)
		unopened := jsapi.HasCode(err, jsapi.CodeStreamNotFound) || errors.Is(err, nats.ErrNoResponders)
		if !unopened || attempt == 2 {
			return err
		}
		if err := l.open(ctx); err != nil {
			return err
		}
	}
}

// withNewest calls op with the log's store and its newest seal, if there is one.
func (l *Seals) withNewest(ctx context.Context, op func(SealStore, *StoredSeal) error) error {
	if !SealsExpected(l.streams.API, l.id) {
		return nil
	}
	return l.use(ctx, func(store SealStore) error {
		newest, err := store.Newest(ctx)
		if newest == nil {
			return err
		}
		return op(store, newest)
	})
}

// PutSeal stores a seal. Blocks must be sealed in ascending order. It is idempotent, and returns ErrSealed if the block
// has a different seal.
func (l *Seals) PutSeal(ctx context.Context, seal geo.Seal) error {
	defer l.streams.writing.Lock(l.id.Stream())()
	err := l.use(ctx, func(store SealStore) error {
		if err := l.checkPrevious(ctx, store); err != nil {
			return err
		}
		if !SealsExpected(l.streams.API, l.id) {
			if err := l.open(ctx); err != nil {
				return err
			}
		}
		return store.Put(ctx, seal.Block, EncodeSeal(seal))
	})
	if err != nil {
		return fmt.Errorf("seal block %d of %s: %w", seal.Block, l.id, err)
	}
	l.newest.Store(&seal.Block)
	return nil
}

// checkPrevious fails once if the seal that the writer knows as the newest has disappeared. In a cluster that happens when
// another broker creates an empty dedicated stream. Seals ascend, so the gap could not be filled after the next one.
func (l *Seals) checkPrevious(ctx context.Context, store SealStore) error {
	previous := l.newest.Load()
	if previous == nil || l.streams.API.Standalone {
		return nil
	}
	if found, err := store.get(ctx, *previous); found != nil || err != nil {
		return err
	}
	l.newest.Store(nil)
	return errSealsMissing
}

// Seals returns the existing seals of the blocks from first to last inclusive, in order. A corrupt seal results in
// ErrSeal.
func (l *Seals) Seals(ctx context.Context, first, last geo.Block) (seals []geo.Seal, err error) {
	block := first
	err = l.withNewest(ctx, func(store SealStore, newest *StoredSeal) error {
		for ; ; block++ {
			found, err := store.next(ctx, block, min(last, newest.Block))
			if found == nil {
				return err
			}
			block = found.Block
			seal, err := DecodeSeal(found.Data)
			if err != nil {
				return err
			}
			if seal.Block != block {
				return fmt.Errorf("%w: it belongs to block %d", ErrSeal, seal.Block)
			}
			seals = append(seals, seal)
		}
	})
	if err != nil {
		return nil, fmt.Errorf("read the seal of block %d of %s: %w", block, l.id, err)
	}
	return seals, nil
}

// SealedTo returns the newest sealed block, and false if there is none.
func (l *Seals) SealedTo(ctx context.Context) (block geo.Block, ok bool, err error) {
	err = l.withNewest(ctx, func(_ SealStore, newest *StoredSeal) error {
		block, ok = newest.Block, true
		return nil
	})
	if err != nil {
		return 0, false, fmt.Errorf("read the newest seal of %s: %w", l.id, err)
	}
	if ok {
		l.newest.Store(&block)
	} else {
		l.newest.Store(nil)
	}
	return block, ok, nil
}

// DropSeals removes the seals of blocks that end after last, the log's end. An origin that has lost its tail could
// otherwise never seal new entries at those offsets.
func (l *Seals) DropSeals(ctx context.Context, last geo.Offset) error {
	defer l.streams.writing.Lock(l.id.Stream())()
	l.newest.Store(nil)
	l.streams.undropped.Delete(l.id)
	err := l.withNewest(ctx, func(store SealStore, newest *StoredSeal) (err error) {
		for newest != nil && newest.Block.Range().Last > last {
			if err := store.remove(ctx, newest); err != nil {
				return err
			}
			newest, err = store.Newest(ctx)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("drop the seals of %s after offset %d: %w", l.id, last, err)
	}
	return nil
}

// TrimSeals removes the seals of blocks that end before first. The newest seal is kept for SealedTo.
func (l *Seals) TrimSeals(ctx context.Context, first geo.Offset) error {
	if first == 0 {
		return nil
	}
	err := l.withNewest(ctx, func(store SealStore, newest *StoredSeal) error {
		kept, err := store.next(ctx, min(geo.BlockOf(first), newest.Block), newest.Block)
		if kept == nil { // it may have been dropped meanwhile
			return err
		}
		return store.RemoveBefore(ctx, kept.Sequence)
	})
	if err != nil {
		return fmt.Errorf("trim the seals of %s: %w", l.id, err)
	}
	return nil
}
