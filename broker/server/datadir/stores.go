package datadir

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"encoding/hex"

	"geomq/broker/server/blockfile"
	"geomq/internal/sys"
)

// The names of the server's small files.
const (
	ConfigurationFile = server.JetStreamMetaFile
	ChecksumFile      = server.JetStreamMetaFileSum
	ConsumerStateFile = "o.dat"
)

// Damage is the first place at which the block files of a Store are not as the server wrote them.
type Damage = blockfile.Damage

// Store is the directory of a stream or of a Raft group. Both have their records in block files.
type Store string

// AppStreams returns the streams of AppAccount, except those that are being removed.
func AppStreams(data string) (stores []Store, _ error) {
	dirs, err := listSubdirectories(Streams(data))
	if err != nil {
		return nil, err
	}
	for _, dir := range dirs {
		_, err := os.Stat(filepath.Join(removals(data), filepath.Base(dir)))
		if errors.Is(err, fs.ErrNotExist) {
			stores = append(stores, Store(dir))
		} else if err != nil {
			return nil, err
		}
	}
	return stores, nil
}

// AllStreams returns the streams of all accounts.
func AllStreams(data string) (stores []Store) {
	for _, account := range subdirectories(filepath.Join(data, server.JetStreamStoreDir)) {
		for _, dir := range subdirectories(filepath.Join(account, "streams")) {
			stores = append(stores, Store(dir))
		}
	}
	return stores
}

// HasStreams reports whether any account has a stream.
func HasStreams(data string) bool { return len(AllStreams(data)) > 0 }

// Groups returns the Raft groups.
func Groups(data string) (stores []Store) {
	for _, dir := range subdirectories(Group(data, "")) {
		stores = append(stores, Store(dir))
	}
	return stores
}

// subdirectories is like listSubdirectories, for callers that do no harm if they miss a directory.
func subdirectories(dir string) []string {
	paths, _ := listSubdirectories(dir) // Check reports an unreadable directory
	return paths
}

// listSubdirectories returns the paths of the directories in dir, which need not exist. It omits the hidden ones that the server is removing.
func listSubdirectories(dir string) (paths []string, _ error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, entry := range entries {
		if entry.IsDir() && !strings.HasPrefix(entry.Name(), ".") {
			paths = append(paths, filepath.Join(dir, entry.Name()))
		}
	}
	return paths, err
}

// Name returns the name of the stream or group.
func (s Store) Name() string { return filepath.Base(string(s)) }

// Consumers returns the directories of a stream's consumers.
func (s Store) Consumers() []string { return subdirectories(filepath.Join(string(s), "obs")) }

// Configuration returns a stream's configuration, or the zero value if it is unreadable.
func (s Store) Configuration() server.StreamConfig {
	var info server.FileStreamInfo
	text, err := os.ReadFile(filepath.Join(string(s), ConfigurationFile))
	if err != nil || json.Unmarshal(text, &info) != nil {
		return server.StreamConfig{}
	}
	return info.StreamConfig
}

// Layout returns the number of a stream's copies in its cluster, and the stream that it mirrors, if any. It returns
// zero values if the configuration is unreadable.
func (s Store) Layout() (replicas int, mirrors string) {
	info := s.Configuration()
	if info.Mirror != nil {
		mirrors = info.Mirror.Name
	}
	return info.Replicas, mirrors
}

// Size returns the number of bytes in the block files.
func (s Store) Size() (bytes int64) {
	numbers, _ := blockfile.Files(s).Blocks() // Verify reports the error
	for _, number := range numbers {
		if info, err := os.Stat(blockfile.Files(s).Path(number)); err == nil {
			bytes += info.Size()
		}
	}
	return bytes
}

// Evict removes the block files from the page cache.
func (s Store) Evict() {
	numbers, _ := blockfile.Files(s).Blocks() // Verify reports the error
	for _, number := range numbers {
		sys.Evict(blockfile.Files(s).Path(number))
	}
}

// Verify returns the first damage in the block files, or nil. See blockfile.Files.Verify.
func (s Store) Verify(indexed bool) (*Damage, error) { return blockfile.Files(s).Verify(indexed) }

// Truncate removes everything from the damage onwards.
func (s Store) Truncate(damage Damage) error { return blockfile.Files(s).Truncate(damage) }

// CorruptSnapshot returns the name of a Raft group's snapshot whose checksum is wrong, or "".
func (s Store) CorruptSnapshot() (string, error) {
	dir := filepath.Join(string(s), "snapshots")
	files, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	for _, file := range files {
		if !strings.HasPrefix(file.Name(), "snap.") || strings.HasSuffix(file.Name(), ".tmp") {
			continue
		}
		data, err := os.ReadFile(filepath.Join(dir, file.Name()))
		if err != nil {
			return "", err
		}
		if !blockfile.ValidSnapshot(s.Name(), data) {
			return file.Name(), nil
		}
	}
	return "", err
}

// ValidConfiguration reports whether sum is the checksum of a configuration. name is that of a stream, or
// STREAM/CONSUMER.
func ValidConfiguration(name string, configuration, sum []byte) bool {
	hash := blockfile.NewHash(name)
	hash.Write(configuration)
	return hex.EncodeToString(hash.Sum(nil)) == string(sum)
}

// ValidConsumerState reports whether data has the format of a ConsumerStateFile.
func ValidConsumerState(data []byte) bool { return blockfile.ValidConsumerState(data) }
