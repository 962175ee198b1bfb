package datafolder

import (
	"errors"
	"io/fs"
	"path/filepath"

	"geomq/geo/files"

	"github.com/nats-io/nats-server/v2/server"
)

const (
	// AppAccount holds the streams.
	AppAccount = "APP"
	// SystemAccount keeps the Raft groups' files.
	SystemAccount = "SYS"
)

// Streams is where the streams lie in a data folder.
func Streams(data string) string {
	return filepath.Join(data, server.JetStreamStoreDir, AppAccount, "streams")
}

// Stream is where one of them does.
func Stream(data, stream string) string { return filepath.Join(Streams(data), stream) }

// Group is where a Raft group's files are.
func Group(data, group string) string {
	return filepath.Join(data, server.JetStreamStoreDir, SystemAccount, "_js_", group)
}

// SyncConfiguration brings a stream's configuration to the disk, if there is one.
func SyncConfiguration(data, stream string) error {
	folder := Stream(data, stream)
	for _, path := range []string{filepath.Join(folder, server.JetStreamMetaFile), filepath.Join(folder, server.JetStreamMetaFileSum), folder} {
		if err := files.Sync(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
