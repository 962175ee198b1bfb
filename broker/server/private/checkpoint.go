package private

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/internal/sys"
)

// A checkpoint lets Reindex update a stream's index from the blocks that have changed since. It is a directory in the stream's:
//
//   - The file "state" has a copy of the index, and the size and modification time of each block file from before the
//     index was written.
//   - The oldest block files have hard links. If retention removes one, its messages can still be subtracted from the index.
//   - The file "recoveries" has one byte for each start from a checkpoint since the last clean shutdown.
//
// Nothing is synced, so a checkpoint is valid only until the file system is unmounted.
const (
	checkpointStart = "geomq checkpoint 1\n"
	// LinkedBlocks is how many blocks retention can remove before the checkpoint becomes useless.
	LinkedBlocks = 32
	// maxRecoveries limits the consecutive starts from a checkpoint. A server with an index loads a block without verifying
	// it, and runs out of memory if a high bit of a sequence number is flipped. Only a full rebuild ends that crash loop.
	maxRecoveries = 2
)

func (f Files) checkpoint() string      { return filepath.Join(string(f), "checkpoint") }
func (f Files) checkpointState() string { return filepath.Join(f.checkpoint(), "state") }
func (f Files) recoveries() string      { return filepath.Join(f.checkpoint(), "recoveries") }

// countRecovery records a start from the checkpoint. It fails if there have been too many.
func (f Files) countRecovery() error {
	starts, err := os.ReadFile(f.recoveries())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if len(starts) >= maxRecoveries {
		return fmt.Errorf("the last %d runs did not shut down cleanly, possibly because of a corrupt file", len(starts)+1)
	}
	return os.WriteFile(f.recoveries(), append(starts, '.'), 0o600)
}

// ResetRecoveries records a clean shutdown.
func (f Files) ResetRecoveries() error { return os.RemoveAll(f.recoveries()) }

// fileVersion changes whenever the server modifies or replaces a file.
type fileVersion struct{ size, modified uint64 }

func versionOf(info fs.FileInfo) fileVersion {
	return fileVersion{uint64(info.Size()), uint64(info.ModTime().UnixNano())}
}

// Checkpoint replaces the stream's checkpoint. boot identifies the current page cache. The stream must not remove
// messages by TTL or by a limit per subject, which leaves no record in the files.
func (s *Store) Checkpoint(boot string) error {
	d := s.files
	if err := os.Mkdir(d.checkpoint(), 0o700); err != nil && !errors.Is(err, fs.ErrExist) { // fails if the stream is gone
		return err
	}
	numbers, err := d.Blocks()
	if err != nil {
		return err
	}
	var versions []byte
	var linked []uint32
	for _, number := range numbers {
		info, err := d.Stat(number)
		if err == nil && len(linked) < LinkedBlocks {
			linked, err = append(linked, number), d.link(number, info)
		}
		if errors.Is(err, fs.ErrNotExist) { // retention has just removed it
			continue
		}
		if err != nil {
			return err
		}
		v := versionOf(info)
		versions = appendUints(versions, uint64(number), v.size, v.modified)
	}
	if err := writeIndex(s.at); err != nil {
		return err
	}
	index, err := os.ReadFile(d.indexPath())
	if err == nil {
		_, err = decodeIndex(d.stream(), index) // the server may be rewriting it
	}
	if err != nil {
		return err
	}
	state := append(appendUints([]byte(checkpointStart+boot+"\n"), uint64(len(versions))), versions...)
	if err := sys.ReplaceFile(d.checkpointState(), append(state, index...)); err != nil {
		return err
	}
	links, err := blocksIn(d.checkpoint())
	for _, number := range links {
		if !slices.Contains(linked, number) {
			err = errors.Join(err, os.Remove(blockPath(d.checkpoint(), number)))
		}
	}
	return err
}

// link gives the current file of a block a second name in the checkpoint.
func (f Files) link(number uint32, current fs.FileInfo) error {
	path := blockPath(f.checkpoint(), number)
	if old, err := os.Stat(path); err == nil {
		if os.SameFile(old, current) {
			return nil
		}
		if err := os.Remove(path); err != nil {
			return err
		}
	}
	return os.Link(blockPath(f.msgs(), number), path)
}

// DropCheckpoint removes the checkpoint, if there is one.
func (f Files) DropCheckpoint() error { return os.RemoveAll(f.checkpoint()) }

// DropCheckpoint removes the checkpoint, if there is one.
func (s *Store) DropCheckpoint() error { return s.files.DropCheckpoint() }

func (f Files) readCheckpoint() (x *index, versions map[uint32]fileVersion, boot string, err error) {
	data, err := os.ReadFile(f.checkpointState())
	if err != nil {
		return nil, nil, "", err
	}
	data, ok := bytes.CutPrefix(data, []byte(checkpointStart))
	if !ok {
		return nil, nil, "", errors.New("the checkpoint is from another version")
	}
	line, data, _ := bytes.Cut(data, []byte("\n"))
	state := decoder{data: data}
	list, versions := decoder{data: state.take(state.uint())}, map[uint32]fileVersion{}
	for len(list.data) > 0 && !list.failed {
		number := uint32(list.uint())
		versions[number] = fileVersion{list.uint(), list.uint()}
	}
	x, err = decodeIndex(f.stream(), state.data)
	return x, versions, string(line), err
}

// Reindex writes a current index from the stream's checkpoint and the blocks that have changed since. The error wraps
// fs.ErrNotExist if there is no checkpoint. After any error the caller must drop the index.
func (f Files) Reindex(boot string) error {
	if err := CheckVersion(server.VERSION); err != nil {
		return err
	}
	old, versions, written, err := f.readCheckpoint()
	if err == nil && (written != boot || boot == "") {
		err = errors.New("the checkpoint is from another boot")
	}
	if err == nil {
		err = f.countRecovery()
	}
	if err != nil {
		return err
	}
	for _, purging := range []string{"__msgs__", "__new_msgs__"} {
		if _, err := os.Stat(filepath.Join(string(f), purging)); err == nil {
			return errors.New("a purge was interrupted")
		}
	}
	r := reindexer{files: f, old: old, versions: versions, touched: map[uint32]bool{}, changes: map[string]*subjectChange{}}
	x, err := r.run()
	if err != nil {
		return fmt.Errorf("%v", err) // a missing block file must not look like a missing checkpoint
	}
	return sys.ReplaceFile(f.indexPath(), x.encode(f.stream()))
}
