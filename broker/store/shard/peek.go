package shard

import (
	"encoding/json"
	"errors"
	"maps"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"geomq/broker/store/vfs"
	"geomq/broker/store/wal"
	"geomq/geo/varint"
)

// Peek returns the IDs, numbers and metadata of the parts in the directory of a closed shard, and changes no file. It includes the
// entries of the WAL that are not known to be committed, and passes over damage.
func Peek(fsys vfs.FS, dir string) ([]Info, error) {
	m, err := readManifest(fsys, dir)
	if errors.Is(err, errManifest) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	parts := peeked{}
	for _, stored := range m.Parts {
		parts[stored.Number] = Info{ID: stored.ID, Number: stored.Number, Metadata: stored.Metadata}
	}
	records, err := recordsAfter(fsys, dir, m)
	if err != nil {
		return nil, err
	}
	for _, batch := range records {
		for r := varint.NewReader(batch); r.Len() > 0 && !r.Failed(); {
			parts.apply(readRecord(r))
		}
	}
	return slices.Collect(maps.Values(parts)), nil
}

// PeekRecords is like Peek, but returns the decompressed records of each batch in the WAL.
func PeekRecords(fsys vfs.FS, dir string) ([][]byte, error) {
	m, err := readManifest(fsys, dir)
	if err != nil {
		return nil, err
	}
	return recordsAfter(fsys, dir, m)
}

func recordsAfter(fsys vfs.FS, dir string, m *manifest) (batches [][]byte, err error) {
	o := Options{}.withDefaults()
	o.Logs.FS = fsys
	recovered, _, err := wal.Inspect(o.walOptions(dir, m.WAL), m.Applied)
	if err != nil {
		return nil, err
	}
	for _, e := range recovered.Entries {
		if e.GetType() == raftpb.EntryNormal && len(e.GetData()) > 0 {
			records, _ := recordsOf(e.GetData(), new([]byte)) // Open reports an invalid batch
			batches = append(batches, records)
		}
	}
	return batches, nil
}

// peeked has the parts by their numbers.
type peeked map[uint64]Info

func (p peeked) apply(k kind, number uint64, payload []byte) {
	info, exists := p[number]
	var def definition
	var changes map[string]string
	switch {
	case k == kindCreate && json.Unmarshal(payload, &def) == nil:
		p[number] = Info{ID: def.ID, Number: number}
	case k == kindSetMetadata && exists && json.Unmarshal(payload, &changes) == nil:
		info.Metadata = merged(info.Metadata, changes)
		p[number] = info
	case k == kindRemove:
		delete(p, number)
	}
}
