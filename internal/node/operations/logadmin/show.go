package logadmin

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/logs"
	"geomq/mirror"
	"geomq/mirror/verify"
)

// Find opens a log of this region by its stream's name.
func (svc *Service) Find(ctx context.Context, stream string) (logs.Stored, error) {
	id, err := geo.ParseCommitLog(stream)
	if err != nil {
		return logs.Stored{}, fmt.Errorf("%w: %w", api.ErrNotFound, err)
	}
	log, err := svc.Store.Lookup(ctx, id)
	if errors.Is(err, mirror.ErrNoLog) {
		return logs.Stored{}, fmt.Errorf("%w: region %s holds no %s", api.ErrNotFound, svc.Config.Region, stream)
	}
	return log, err
}

// Digests implements api.ReadDigests.
func (svc *Service) Digests(ctx context.Context, q api.DigestQuery, yield func(verify.Stretch) error) error {
	return svc.digests(ctx, q, logs.EntriesOnDisk, yield)
}

// CopyDigests implements api.ReadCopyDigests.
func (svc *Service) CopyDigests(ctx context.Context, q api.DigestQuery, yield func(verify.Stretch) error) error {
	q.Quick = false
	return svc.digests(ctx, q, logs.EntriesOfOwnCopy, yield)
}

func (svc *Service) digests(ctx context.Context, q api.DigestQuery, entries logs.EntrySource, yield func(verify.Stretch) error) error {
	log, err := svc.Find(ctx, q.Stream)
	if err != nil {
		return err
	}
	deleted, unverifiable, err := deletedDigests(ctx, log, q.Range)
	if err != nil {
		return err
	}
	d := digester{log: log, entries: entries, query: q, deleted: deleted, unverifiable: unverifiable, yield: yield}
	if q.Quick && q.Step == geo.BlockSize {
		if d.present, err = log.Present(ctx, q.Range); err != nil {
			return err
		}
		if d.lost, err = log.Unexplained(ctx); err != nil {
			return err
		}
	}
	for r := q.Range; r.Len() > 0; {
		part := r.Intersect(geo.Range{First: r.First, Last: (geo.BlockOf(r.First) + sealPage - 1).Range().Last})
		if err := d.digest(ctx, part); err != nil {
			return err
		}
		r.First = part.Last + 1
	}
	return nil
}

// sealPage is the number of seals that are read at once. Reading all of a large log's first would exceed the caller's
// timeout.
const sealPage = 1024

// digester answers one DigestQuery.
type digester struct {
	log     logs.Stored
	entries logs.EntrySource
	query   api.DigestQuery
	deleted map[geo.Offset]entry.Digest
	// unverifiable are the blocks with a recorded loss. Their seals are ignored, and their holders compared with each other.
	unverifiable []geo.Block
	// present are the offsets that have an entry, and lost those that have none for no recorded reason. Both are empty
	// unless the query is quick.
	present, lost geo.Ranges
	yield         func(verify.Stretch) error
}

// digest yields the stretches of r. A quick query reads only the blocks that are partial, unsealed, empty or have lost
// entries.
func (d *digester) digest(ctx context.Context, r geo.Range) error {
	seals, err := sealsOf(ctx, d.log, r)
	if err != nil {
		return err
	}
	for _, block := range d.unverifiable {
		delete(seals, block)
	}
	unread := r
	for block := geo.BlockOf(r.First); len(d.present) > 0 && block <= geo.BlockOf(r.Last); block++ {
		whole := block.Range()
		seal, sealed := seals[block]
		entries := d.present.Intersect(whole).Len()
		if !sealed || entries == 0 || whole.Intersect(r) != whole || len(d.lost.Intersect(whole)) > 0 {
			continue
		}
		if err := d.read(ctx, geo.Range{First: unread.First, Last: whole.First - 1}, seals); err != nil {
			return err
		}
		if err := d.yield(verify.Stretch{Range: whole, Digest: seal, Entries: entries, Sealed: &seal}); err != nil {
			return err
		}
		unread.First = whole.Last + 1
	}
	return d.read(ctx, unread, seals)
}

// read computes the stretches of r from its entries.
func (d *digester) read(ctx context.Context, r geo.Range, seals map[geo.Block]entry.Digest) error {
	if r.Len() == 0 {
		return nil
	}
	return verify.Digest(verify.DigesterConfig{
		Range: r, Step: d.query.Step, Yield: d.yield,
		Deleted: func(o geo.Offset) (entry.Digest, bool) {
			digest, ok := d.deleted[o]
			return digest, ok
		},
		Seal: func(block geo.Block) (entry.Digest, bool) {
			digest, ok := seals[block]
			return digest, ok
		},
	}, d.entries(ctx, d.log, r))
}

// sealsOf reads the seals of the blocks in r: 16 bytes for each 1,024 entries.
func sealsOf(ctx context.Context, log logs.Stored, r geo.Range) (map[geo.Block]entry.Digest, error) {
	seals, err := log.Seals(ctx, geo.BlockOf(r.First), geo.BlockOf(r.Last))
	if err != nil {
		return nil, err
	}
	digests := make(map[geo.Block]entry.Digest, len(seals))
	for _, seal := range seals {
		digests[seal.Block] = seal.Digest
	}
	return digests, nil
}

// deletedDigests returns the digests of the entries in r that were deleted, and the blocks in which some were lost.
func deletedDigests(ctx context.Context, log logs.Stored, r geo.Range) (digests map[geo.Offset]entry.Digest, lost []geo.Block, err error) {
	known, err := log.Store.Records.Provisional.WithNumbered(ctx, log.ID())
	if err != nil {
		return nil, nil, err
	}
	digests = map[geo.Offset]entry.Digest{}
	for _, deletion := range known {
		if deletion.Block.Range().Intersect(r).Len() == 0 {
			continue
		}
		if deletion.Lost() {
			lost = append(lost, deletion.Block)
		}
		for i, o := range deletion.Offsets {
			if r.Contains(o) {
				digests[o] = deletion.Digests[i]
			}
		}
	}
	return digests, lost, nil
}

// Entry implements api.ReadEntry.
func (svc *Service) Entry(ctx context.Context, stream string, offset geo.Offset) (api.EntryView, error) {
	log, err := svc.Find(ctx, stream)
	if err != nil {
		return api.EntryView{}, err
	}
	for e, err := range logs.Entries(ctx, log, geo.Range{First: offset, Last: offset}) {
		if err != nil {
			return api.EntryView{}, err
		}
		view := api.ViewEntry(stream, e)
		view.Header, view.Body = bytes.Clone(view.Header), bytes.Clone(view.Body)
		return view, nil
	}
	return api.EntryView{}, fmt.Errorf("%w: %s has no entry at offset %d in region %s", api.ErrNotFound, stream, offset, svc.Config.Region)
}
