package datadir

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/nats-io/nats-server/v2/server"
)

const (
	// AppAccount holds the streams.
	AppAccount = "APP"
	// SystemAccount holds the files of Raft groups.
	SystemAccount = "SYS"
	// MetaGroup is the Raft group that assigns streams and consumers to brokers.
	MetaGroup = "_meta_"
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

// ServerConfig returns the path of the configuration that is generated for the server.
func ServerConfig(data string) string { return filepath.Join(data, "server.conf") }

// MetaMembers returns the number of the meta group's members as the server last stored it, or 0 if that is unknown.
func MetaMembers(data string) int {
	// The file has the expected size, the number of members, their IDs, and flags.
	const header, idSize, trailer = 8, 8, 2
	state, err := os.ReadFile(filepath.Join(Group(data, MetaGroup), "peers.idx"))
	if err != nil || len(state) < header {
		return 0
	}
	members := int(binary.LittleEndian.Uint32(state[4:]))
	if len(state) != header+members*idSize+trailer {
		return 0
	}
	return members
}

// IsForeign reports whether path is an entry that a file system keeps at its root, such as lost+found, a quota file or a
// hidden directory of snapshots. A data directory that is the root of a volume has them, and every walk must skip them:
// they may be unreadable, read-only or very large.
func IsForeign(data, path string) bool {
	data, path = filepath.Clean(data), filepath.Clean(path)
	if path == data || filepath.Dir(path) != data {
		return false
	}
	name := filepath.Base(path)
	return name == "lost+found" || strings.HasPrefix(name, ".") || strings.HasPrefix(name, "aquota.")
}
