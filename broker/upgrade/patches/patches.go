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
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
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

// Patch has the differences between a block of a log and an intact copy of it.
type Patch struct {
	Log   geo.CommitLog
	Block geo.Block
	// Entries replace the stored ones, and Drop has the offsets that must have no entry. Both ascend.
	Entries []entry.Entry
	Drop    []geo.Offset
	// Invalid is set if the patch cannot be decoded, and must not be applied.
	Invalid error
}

// Read returns the patches in the messages of Stream, ordered by log and block.
func Read(messages logstore.Messages) (all []Patch, _ error) {
	records := map[string][]byte{}
	for m, err := range messages {
		if err != nil {
			return nil, err
		}
		records[keyOf(m)] = bytes.Clone(m.Body)
	}
	for key := range records {
		name, number, _ := strings.Cut(key, "/")
		block, notBlock := strconv.ParseUint(number, 10, 64)
		id, notLog := geo.ParseCommitLog(name)
		if notBlock != nil || notLog != nil {
			continue
		}
		p := Patch{Log: id, Block: geo.Block(block)}
		p.Invalid = p.decode(records, key)
		all = append(all, p)
	}
	slices.SortFunc(all, func(a, b Patch) int {
		return cmp.Or(strings.Compare(a.Log.Stream(), b.Log.Stream()), cmp.Compare(a.Block, b.Block))
	})
	return all, nil
}

// keyOf returns the key of a record, or "" if that is invalid.
func keyOf(m *entry.Entry) string {
	key, _ := url.PathUnescape(strings.TrimPrefix(string(m.Subject), recordPrefix))
	return key
}

// Apply corrects the logs of a store with the messages of Stream. It is idempotent. It reports and skips an invalid patch, whose
// block then stays damaged until the node repairs it from another region.
func Apply(ctx context.Context, store *logstore.Store, messages logstore.Messages, log *slog.Logger) error {
	all, err := Read(messages)
	if err != nil {
		return err
	}
	for _, p := range all {
		if p.Invalid != nil {
			log.Error("the earlier release's patch for a corrupt block is invalid, so the block remains to be repaired", "log", p.Log.Stream(), "block", uint64(p.Block), "error", p.Invalid)
			continue
		}
		if err := jsapi.IgnoreNoStream(store.Correct(ctx, p.Log, p.Entries, geo.RangesOf(p.Drop))); err != nil {
			return fmt.Errorf("apply the patch for block %d of %s: %w", p.Block, p.Log, err)
		}
	}
	return nil
}

// decode reads the patch to which a key points.
func (p *Patch) decode(records map[string][]byte, key string) error {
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
	for i := range p.Entries {
		offsets = append(offsets, p.Entries[i].Offset)
	}
	if !p.ascendInBlock(offsets) || !p.ascendInBlock(p.Drop) {
		return errors.New("its offsets are out of order, or outside the block")
	}
	return nil
}

func (p *Patch) addPart(part []byte) error {
	text, rest, err := cutField(part)
	if err != nil {
		return err
	}
	var h header
	if err := json.Unmarshal(text, &h); err != nil {
		return err
	}
	if h.Version != partVersion || h.Block != p.Block {
		return fmt.Errorf("it has version %d, and is for block %d", h.Version, h.Block)
	}
	p.Drop = append(p.Drop, h.Drop...)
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

func (p *Patch) addFrame(text []byte) error {
	m, err := mirror.Decode(text)
	if err != nil {
		return err
	}
	frame, isFrame := m.(*mirror.Frame)
	if !isFrame || frame.Raw > mirror.MaxRaw || len(p.Entries)+int(frame.Count) > geo.BlockSize {
		return fmt.Errorf("it has an unexpected %s", m.Kind())
	}
	var unpacker mirror.Unpacker // it is not reused, because the entries alias its buffers
	p.Entries, err = unpacker.Unpack(p.Entries, frame)
	return err
}

func (p *Patch) ascendInBlock(offsets []geo.Offset) bool {
	for i, offset := range offsets {
		if geo.BlockOf(offset) != p.Block || (i > 0 && offset <= offsets[i-1]) {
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
