package datadir

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"geomq/internal/sys"

	"github.com/nats-io/nats-server/v2/server"
)

// The server overwrites a stream's configuration in place, so a power failure can destroy both versions. geomq keeps an
// atomically replaced copy of the acknowledged configuration. The copy lags by at most one unacknowledged change.

// copies returns the directory of the configuration copies.
func copies(data string) string { return filepath.Join(data, "stream-configurations") }

// CopyConfiguration saves a copy of a stream's current configuration. Calls for one stream must not overlap.
func CopyConfiguration(data, stream string) error {
	meta, err := os.ReadFile(filepath.Join(Stream(data, stream), server.JetStreamMetaFile))
	if errors.Is(err, fs.ErrNotExist) || unreadable(stream, meta) != "" {
		return nil // a concurrent update or removal is responsible for the copy
	}
	if err != nil {
		return err
	}
	path := filepath.Join(copies(data), stream)
	if there, err := os.ReadFile(path); err == nil && bytes.Equal(there, meta) {
		return nil
	}
	if err := sys.MkdirDurably(copies(data)); err != nil {
		return err
	}
	return sys.ReplaceFileDurably(path, meta)
}

// HasCopy reports whether the copy of a stream's configuration is current.
func HasCopy(data, stream string) bool {
	there, err := os.ReadFile(filepath.Join(copies(data), stream))
	if err != nil {
		return false
	}
	meta, err := os.ReadFile(filepath.Join(Stream(data, stream), server.JetStreamMetaFile))
	return err == nil && bytes.Equal(there, meta)
}

// copyMatches reports whether sum is the checksum of the copy of a stream's configuration.
func copyMatches(data, stream string, sum []byte) bool {
	meta, err := os.ReadFile(filepath.Join(copies(data), stream))
	return err == nil && ValidConfiguration(stream, meta, sum)
}

// restoreMeta replaces an unreadable configuration and its checksum from the copy. It returns false if there is no
// valid copy.
func restoreMeta(data, stream, dir string) (bool, error) {
	meta, err := os.ReadFile(filepath.Join(copies(data), stream))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return false, nil
	case err != nil:
		return false, err
	case unreadable(stream, meta) != "": // the copy is corrupt too
		return false, nil
	}
	sum, err := metaSum(stream, meta)
	if err != nil {
		return false, err
	}
	// Write the configuration first. The next start repairs a mismatched checksum, but not one that matches an empty
	// file.
	if err := sys.ReplaceFileDurably(filepath.Join(dir, server.JetStreamMetaFile), meta); err != nil {
		return false, err
	}
	return true, sys.ReplaceFileDurably(filepath.Join(dir, server.JetStreamMetaFileSum), []byte(sum))
}
