package shard

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path"
	"syscall"

	"geomq/broker/store/vfs"
	"geomq/broker/store/wal"
	"geomq/internal/sys"
)

// A shard's directory:
//
//	manifest, manifest.spare   two copies of the last checkpoint
//	wal/                       the later entries
//	parts/7/                   the CommitLog of part number 7
//	parts/7.ids/               the CommitLog of its message IDs
//
// A manifest is its checksum, and then JSON:
//
//	crc32c:4  {"Version":1, ...}
const (
	manifestVersion = 1
	walDir          = "wal"
)

// manifestNames lists the copies in the order in which they are written, so the first is never the older one.
var manifestNames = [...]string{"manifest", "manifest.spare"}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// manifest is the state of a shard at an entry. Its parts' logs may be ahead of that entry.
type manifest struct {
	Version int
	// Creating is set until the directory's name is known to be durable.
	Creating bool `json:",omitzero"`
	Identity Identity
	// WAL is the ID of the WAL's files. It stays when the member's ID changes.
	WAL      uint64
	Applied  wal.Position
	TermEnds []wal.Position `json:",omitzero"`
	Members  []Member
	NextPart uint64
	Parts    []storedPart
}

type storedPart struct {
	Info
	// Log and IDs are the encoded states of its logs.
	Log, IDs []byte
}

func (m *manifest) encode() []byte {
	m.Version = manifestVersion
	text, _ := json.Marshal(m) // it is plain data
	return append(binary.LittleEndian.AppendUint32(nil, crc32.Checksum(text, castagnoli)), text...)
}

// decodeManifest returns sys.ErrCorrupt if the checksum is wrong.
func decodeManifest(data []byte) (*manifest, error) {
	if len(data) <= crc32.Size || binary.LittleEndian.Uint32(data) != crc32.Checksum(data[crc32.Size:], castagnoli) {
		return nil, sys.ErrCorrupt
	}
	m := new(manifest)
	err := json.Unmarshal(data[crc32.Size:], m)
	if m.Version != manifestVersion {
		return nil, fmt.Errorf("it has format %d, and this release reads format %d: run the release that has written it", m.Version, manifestVersion)
	}
	return m, err
}

// writeManifest replaces the copies one after the other. Until it returns, the files of the previous manifest must remain.
func writeManifest(fsys vfs.FS, dir string, m *manifest) error {
	data := m.encode()
	for _, name := range manifestNames {
		if err := vfs.Replace(fsys, path.Join(dir, name), data); err != nil {
			return err
		}
	}
	return nil
}

// readManifest returns the first valid copy, or errManifest.
func readManifest(fsys vfs.FS, dir string) (*manifest, error) {
	var unreadable error
	for _, name := range manifestNames {
		file := path.Join(dir, name)
		data, err := vfs.ReadFile(fsys, file)
		var m *manifest
		if err == nil {
			m, err = decodeManifest(data)
		}
		switch {
		case err == nil:
			return m, nil
		case errors.Is(err, syscall.EIO): // it may be readable later
			unreadable = fmt.Errorf("read %s: %w", file, err)
		case !errors.Is(err, sys.ErrCorrupt) && !errors.Is(err, fs.ErrNotExist):
			return nil, fmt.Errorf("read %s: %w", file, err)
		}
	}
	if unreadable != nil {
		return nil, unreadable
	}
	return nil, errManifest
}
