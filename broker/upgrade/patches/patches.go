// Package patches applies the journal in which releases up to 0.5.0 kept the correct entries of corrupt blocks. Those releases could
// not always change a block's file, and served the patch in its place. It may have the only intact copy of an entry.
//
// # Format
//
//	key LOG/BLOCK       {"id": ID, "parts": N}
//	key LOG/BLOCK/ID/I  part I of N: a header as JSON, and then frames of the link protocol, each after its length as a uvarint
//
// The parts were written before the key that points to them, and removed after it, so parts without that key mean nothing.
package patches

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"geomq/broker/log/logstore"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/mirror"
)

// Stream is the name of the journal's stream.
const Stream = "GEOMQ-PATCHES"

// recordPrefix, followed by a percent-encoded key, is the subject of a record.
const recordPrefix = "geomq.j."

// partVersion is the only version of a header.
const partVersion = 1

// header begins a part.
type header struct {
	Version int          `json:"version"`
	Block   geo.Block    `json:"block"`
	Drop    []geo.Offset `json:"drop"`
}

// patch has the differences between a block and an intact copy of it.
type patch struct {
	block geo.Block
	// entries replace the stored ones, and drop has the offsets that must have no entry.
	entries []entry.Entry
	drop    []geo.Offset
}

// Apply corrects the logs of a store with the messages of Stream. It is idempotent. It reports and skips an invalid patch, whose
// block then stays damaged until the node repairs it from another region.
func Apply(ctx context.Context, store *logstore.Store, messages logstore.Messages, log *slog.Logger) error {
	records := map[string][]byte{}
	for m, err := range messages {
		if err != nil {
			return err
		}
		if key, err := url.PathUnescape(strings.TrimPrefix(string(m.Subject), recordPrefix)); err == nil {
			records[key] = bytes.Clone(m.Body)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(records)) {
		name, number, _ := strings.Cut(key, "/")
		block, notBlock := strconv.ParseUint(number, 10, 64)
		id, notLog := geo.ParseCommitLog(name)
		if notBlock != nil || notLog != nil {
			continue
		}
		p := patch{block: geo.Block(block)}
		if err := p.decode(records, key); err != nil {
			log.Error("the earlier release's patch for a corrupt block is invalid, so the block remains to be repaired", "log", name, "block", block, "error", err)
			continue
		}
		if err := jsapi.IgnoreNoStream(store.Correct(ctx, id, p.entries, geo.RangesOf(p.drop))); err != nil {
			return fmt.Errorf("apply the patch for block %d of %s: %w", block, name, err)
		}
	}
	return nil
}

// decode reads the patch to which a key points.
func (p *patch) decode(records map[string][]byte, key string) error {
	var ref struct {
		ID    string `json:"id"`
		Parts int    `json:"parts"`
	}
	if err := json.Unmarshal(records[key], &ref); err != nil {
		return err
	}
	for i := range ref.Parts {
		if err := p.addPart(records[fmt.Sprintf("%s/%s/%d", key, ref.ID, i)]); err != nil {
			return fmt.Errorf("part %d: %w", i, err)
		}
	}
	var offsets []geo.Offset
	for i := range p.entries {
		offsets = append(offsets, p.entries[i].Offset)
	}
	if !p.ascendInBlock(offsets) || !p.ascendInBlock(p.drop) {
		return errors.New("its offsets are out of order, or outside the block")
	}
	return nil
}

func (p *patch) addPart(part []byte) error {
	text, rest, err := cutField(part)
	if err != nil {
		return err
	}
	var h header
	if err := json.Unmarshal(text, &h); err != nil {
		return err
	}
	if h.Version != partVersion || h.Block != p.block {
		return fmt.Errorf("it has version %d, and is for block %d", h.Version, h.Block)
	}
	p.drop = append(p.drop, h.Drop...)
	for len(rest) > 0 {
		if text, rest, err = cutField(rest); err != nil {
			return err
		}
		if err := p.addFrame(text); err != nil {
			return err
		}
	}
	return nil
}

func (p *patch) addFrame(text []byte) error {
	m, err := mirror.Decode(text)
	if err != nil {
		return err
	}
	frame, isFrame := m.(*mirror.Frame)
	if !isFrame || frame.Raw > mirror.MaxRaw || len(p.entries)+int(frame.Count) > geo.BlockSize {
		return fmt.Errorf("it has an unexpected %s", m.Kind())
	}
	var unpacker mirror.Unpacker // it is not reused, because the entries alias its buffers
	p.entries, err = unpacker.Unpack(p.entries, frame)
	return err
}

func (p *patch) ascendInBlock(offsets []geo.Offset) bool {
	for i, offset := range offsets {
		if geo.BlockOf(offset) != p.block || (i > 0 && offset <= offsets[i-1]) {
			return false
		}
	}
	return true
}

// cutField removes a field and its length from the front of b.
func cutField(b []byte) (field, rest []byte, _ error) {
	length, n := binary.Uvarint(b)
	if n <= 0 || length > uint64(len(b)-n) {
		return nil, nil, errors.New("it is missing or truncated")
	}
	return b[n : n+int(length)], b[n+int(length):], nil
}
