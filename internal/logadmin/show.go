package logadmin

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"geomq/admin"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/logs"
	"geomq/mirror"
	"geomq/mirror/verify"
)

// Find opens a log of this region by its stream's name.
func (svc *Service) Find(ctx context.Context, stream string) (logs.Stored, error) {
	id, err := geo.ParseCommitLog(stream)
	if err != nil {
		return logs.Stored{}, fmt.Errorf("%w: %w", admin.ErrNotFound, err)
	}
	log, err := svc.Store.Lookup(ctx, id)
	if errors.Is(err, mirror.ErrNoLog) {
		return logs.Stored{}, fmt.Errorf("%w: region %s holds no %s", admin.ErrNotFound, svc.Config.Region, stream)
	}
	return log, err
}

// Digests implements admin.Backend.
func (svc *Service) Digests(ctx context.Context, q admin.DigestQuery, yield func(verify.Stretch) error) error {
	log, err := svc.Find(ctx, q.Stream)
	if err != nil {
		return err
	}
	seals, err := sealsOf(ctx, log, q.Range)
	if err != nil {
		return err
	}
	deleted, err := deletedDigests(ctx, log, q.Range)
	if err != nil {
		return err
	}
	return verify.Digest(verify.DigesterConfig{
		Range: q.Range, Step: q.Step, Yield: yield,
		Deleted: func(o geo.Offset) (entry.Digest, bool) {
			digest, ok := deleted[o]
			return digest, ok
		},
		Seal: func(block geo.Block) (entry.Digest, bool) {
			digest, ok := seals[block]
			return digest, ok
		},
	}, logs.Entries(ctx, log, q.Range))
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

// deletedDigests returns the digests of the entries in r that the origin deleted.
func deletedDigests(ctx context.Context, log logs.Stored, r geo.Range) (map[geo.Offset]entry.Digest, error) {
	known, err := log.Store.Records.Deletions.All(ctx, log.ID())
	if err != nil {
		return nil, err
	}
	digests := map[geo.Offset]entry.Digest{}
	for _, deletion := range known {
		for i, o := range deletion.Offsets {
			if r.Contains(o) {
				digests[o] = deletion.Digests[i]
			}
		}
	}
	return digests, nil
}

// Entry implements admin.Backend.
func (svc *Service) Entry(ctx context.Context, stream string, offset geo.Offset) (admin.EntryView, error) {
	log, err := svc.Find(ctx, stream)
	if err != nil {
		return admin.EntryView{}, err
	}
	for e, err := range logs.Entries(ctx, log, geo.Range{First: offset, Last: offset}) {
		if err != nil {
			return admin.EntryView{}, err
		}
		view := admin.ViewEntry(stream, e)
		view.Header, view.Body = bytes.Clone(view.Header), bytes.Clone(view.Body)
		return view, nil
	}
	return admin.EntryView{}, fmt.Errorf("%w: %s has no entry at offset %d in region %s", admin.ErrNotFound, stream, offset, svc.Config.Region)
}
