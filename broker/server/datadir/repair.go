package datadir

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"geomq/internal/sys"

	"github.com/minio/highwayhash"
	"github.com/nats-io/nats-server/v2/server"
)

// The server writes a stream's configuration and its checksum to two files, without fsync. A power failure or kill can
// leave them mismatched. JetStream then skips the stream at startup, although its messages are still on disk.
//
// The server first writes the next configuration to meta.inf.new, and adopts that file at its start only if it matches the
// checksum. Repair returns to the previous configuration instead, because the update was not acknowledged. It uses the same name for
// its own temporary file, which is safe because no server is running.

// Unloaded is a stream with messages that JetStream will not load and that cannot be repaired.
type Unloaded struct {
	Stream string
	// Folder is the stream's directory, and File the damaged file in it.
	Folder string
	File   string
	// Reason is a human-readable clause.
	Reason string
	// Barred is set if the file may be intact but this process cannot open it.
	Barred error
}

// Present reports whether the stream's directory still exists.
func (u Unloaded) Present() bool {
	_, err := os.Stat(u.Folder)
	return err == nil
}

// Repair fixes the streams whose checksum is wrong and whose configuration is intact or has a copy, and returns their
// names. Call it before the server starts.
//
// A stream with messages is returned as unloaded if one of its files cannot be opened, or if its configuration is
// corrupt and has no copy. Recreating it would lose its metadata, including the log's epochs, so the caller must leave
// it until an operator has restored the file or removed the directory. Streams without messages are ignored. So are
// those with neither a configuration file nor a copy, which were being removed.
//
// The directory must belong to a standalone broker, because a cluster keeps configurations in its meta group. The error
// is ErrDataInUse or an I/O error.
func Repair(data string) (repaired []string, unloaded []Unloaded, err error) {
	streams, err := os.ReadDir(Streams(data))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil, nil
	}
	if err != nil {
		return nil, nil, fmt.Errorf("look for unloadable streams: %w", err)
	}
	lock, err := Lock(data)
	if err != nil {
		return nil, nil, err
	}
	defer lock.Close()
	for _, entry := range streams {
		if strings.HasPrefix(entry.Name(), ".") || Removing(data, entry.Name()) {
			continue
		}
		torn, done, err := repairStream(data, entry.Name())
		switch {
		case err != nil:
			return repaired, unloaded, fmt.Errorf("repair stream %s: %w", entry.Name(), err)
		case torn != nil:
			unloaded = append(unloaded, *torn)
		case done:
			repaired = append(repaired, entry.Name())
		}
	}
	return repaired, unloaded, nil
}

// repairStream checks one stream and repairs it if possible.
func repairStream(data, stream string) (torn *Unloaded, repaired bool, err error) {
	dir := filepath.Join(Streams(data), stream)
	if barred := new(UnopenableError); errors.As(checkFiles(dir), &barred) {
		return &Unloaded{Stream: stream, Folder: dir, File: barred.File, Reason: barred.Reason, Barred: barred}, false, nil
	}
	metaFile := filepath.Join(dir, server.JetStreamMetaFile)
	meta, err := os.ReadFile(metaFile)
	if errors.Is(err, fs.ErrNotExist) {
		if holdsMessages(dir) { // otherwise there is nothing to recover
			repaired, err = restoreMeta(data, stream, dir)
			return nil, repaired, err
		}
		return nil, false, nil
	}
	if err != nil {
		return nil, false, err
	}
	sum, err := metaSum(stream, meta)
	if err != nil {
		return nil, false, err
	}
	sumFile := filepath.Join(dir, server.JetStreamMetaFileSum)
	there, err := os.ReadFile(sumFile)
	reason := unreadable(stream, meta)
	switch {
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return nil, false, err
	case string(there) == sum && len(meta) > 0:
		return nil, false, nil // the checksum matches; the server validates the content
	case copyMatches(data, stream, there):
		// A flipped bit can leave a valid configuration, for example with other epochs.
		repaired, err = restoreMeta(data, stream, dir)
		return nil, repaired, err
	case reason == "":
		return nil, true, sys.ReplaceFileDurably(sumFile, []byte(sum))
	case !holdsMessages(dir):
		return nil, false, nil
	}
	if repaired, err = restoreMeta(data, stream, dir); repaired || err != nil {
		return nil, repaired, err
	}
	return &Unloaded{Stream: stream, Folder: dir, File: metaFile, Reason: reason}, false, nil
}

// metaSum computes the checksum of a stream's configuration as the server does.
func metaSum(stream string, meta []byte) (string, error) {
	key := sha256.Sum256([]byte(stream))
	hash, err := highwayhash.NewDigest64(key[:])
	if err != nil {
		return "", err
	}
	hash.Write(meta)
	return hex.EncodeToString(hash.Sum(nil)), nil
}

// unreadable returns the reason why the server could not load the configuration, or "".
func unreadable(stream string, meta []byte) string {
	var cfg server.FileStreamInfo
	switch err := json.Unmarshal(meta, &cfg); {
	case len(meta) == 0:
		return "it is empty"
	case err != nil:
		return err.Error()
	case cfg.Name != stream:
		return fmt.Sprintf("it belongs to stream %q", cfg.Name)
	}
	return ""
}

// holdsMessages reports whether a stream's directory has messages. It returns true if that cannot be determined.
func holdsMessages(dir string) bool {
	files, err := os.ReadDir(filepath.Join(dir, "msgs"))
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist)
	}
	for _, file := range files {
		if info, err := file.Info(); strings.HasSuffix(file.Name(), ".blk") && (err != nil || info.Size() > 0) {
			return true
		}
	}
	return false
}
