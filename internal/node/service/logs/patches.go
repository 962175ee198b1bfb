package logs

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/google/uuid"

	"geomq/broker"
	"geomq/broker/log/storage"
	"geomq/geo"
	"geomq/internal/node/service/scrub"
)

// Patches stores the patches of one log in a journal that all logs share. The parts of a patch are written under their
// own keys before the block's key points to them, so a crash leaves the old patch, the new one, or none. A missing
// patch is fetched again.
type Patches struct {
	journal broker.Journal
	log     geo.CommitLog
}

// PatchesOf returns the patches of a log.
func (r *Records) PatchesOf(log geo.CommitLog) Patches { return Patches{r.patches, log} }

// patchRef is the value of a block's key.
type patchRef struct {
	ID    string `json:"id"`
	Parts int    `json:"parts"`
}

func (p Patches) key(block geo.Block) string {
	return p.log.Stream() + "/" + strconv.FormatUint(uint64(block), 10)
}

func (p Patches) part(block geo.Block, id string, i int) string {
	return fmt.Sprintf("%s/%s/%d", p.key(block), id, i)
}

// Put implements scrub.Patches.
func (p Patches) Put(ctx context.Context, patch scrub.Patch) error {
	ref := patchRef{ID: uuid.NewString()}
	for _, part := range patch.Parts(p.journal.MaxData() / 2) {
		if _, err := p.journal.Put(ctx, p.part(patch.Block, ref.ID, ref.Parts), part); err != nil {
			return err
		}
		ref.Parts++
	}
	if err := p.Drop(ctx, patch.Block); err != nil {
		return err
	}
	body, err := json.Marshal(ref)
	if err == nil {
		_, err = p.journal.Put(ctx, p.key(patch.Block), body)
	}
	return err
}

func (p Patches) ref(ctx context.Context, block geo.Block) (ref patchRef, seq uint64, err error) {
	record, ok, err := p.journal.RecordOf(ctx, p.key(block))
	if err == nil && !ok {
		err = scrub.ErrNoPatch
	}
	if err != nil {
		return ref, 0, err
	}
	if err := json.Unmarshal(record.Data, &ref); err != nil {
		return ref, record.Seq, fmt.Errorf("%w: %w", scrub.ErrPatch, err)
	}
	return ref, record.Seq, nil
}

// Get implements scrub.Patches.
func (p Patches) Get(ctx context.Context, block geo.Block) (scrub.Patch, error) {
	ref, _, err := p.ref(ctx, block)
	if err != nil {
		return scrub.Patch{}, err
	}
	var parts [][]byte
	for i := range ref.Parts {
		record, ok, err := p.journal.RecordOf(ctx, p.part(block, ref.ID, i))
		if err != nil {
			return scrub.Patch{}, err
		}
		if !ok {
			return scrub.Patch{}, fmt.Errorf("%w: part %d is missing", scrub.ErrPatch, i)
		}
		parts = append(parts, record.Data)
	}
	return scrub.ParsePatch(parts)
}

// Blocks implements scrub.Patches.
func (p Patches) Blocks(ctx context.Context) ([]geo.Block, error) {
	var blocks []geo.Block
	err := p.journal.Each(ctx, 1, func(r storage.Record) error {
		rest, ours := strings.CutPrefix(r.Key, p.log.Stream()+"/")
		if number, err := strconv.ParseUint(rest, 10, 64); ours && err == nil {
			blocks = append(blocks, geo.Block(number))
		}
		return nil
	})
	return blocks, err
}

// Drop implements scrub.Patches. The block's key is removed first, since unreferenced parts are harmless.
func (p Patches) Drop(ctx context.Context, block geo.Block) error {
	ref, seq, err := p.ref(ctx, block)
	if seq == 0 {
		if err == scrub.ErrNoPatch {
			return nil
		}
		return err
	}
	if err := p.journal.Delete(ctx, seq); err != nil {
		return err
	}
	for i := range ref.Parts {
		record, ok, err := p.journal.RecordOf(ctx, p.part(block, ref.ID, i))
		if err == nil && ok {
			err = p.journal.Delete(ctx, record.Seq)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
