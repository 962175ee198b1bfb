package datadir

import (
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/nats-io/nats-server/v2/server"
)

const (
	// AppAccount holds the streams.
	AppAccount = "APP"
	// SystemAccount holds the files of Raft groups.
	SystemAccount = "SYS"
)

// Streams returns the directory of all streams in a data directory.
func Streams(data string) string {
	return filepath.Join(data, server.JetStreamStoreDir, AppAccount, "streams")
}

// Stream returns a stream's directory.
func Stream(data, stream string) string { return filepath.Join(Streams(data), stream) }

// Group returns a Raft group's directory.
func Group(data, group string) string {
	return filepath.Join(data, server.JetStreamStoreDir, SystemAccount, "_js_", group)
}

// SyncConfiguration syncs a stream's configuration files, if they exist.
func (s *Syncer) SyncConfiguration(data, stream string) error {
	dir := Stream(data, stream)
	for _, path := range []string{filepath.Join(dir, server.JetStreamMetaFile), filepath.Join(dir, server.JetStreamMetaFileSum), dir} {
		if err := s.Fsync(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
