package datadir

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"geomq/internal/sys"
)

// A stream that is deleted and recreated may show its old messages. The server removes files after it has responded,
// and leaves them in place if an earlier removal is still running or the process dies. geomq therefore records a
// removal on disk first, waits until the files are gone, and otherwise completes the removal at the next start.

// removalPoll is the interval between checks that the files are gone.
const removalPoll = 2 * time.Millisecond

// removals returns the directory of removal markers, which are named after their streams.
func removals(data string) string { return filepath.Join(data, "removing") }

// Removing reports whether a removal of the stream has begun and not finished.
func Removing(data, stream string) bool {
	_, err := os.Stat(filepath.Join(removals(data), stream))
	return !errors.Is(err, fs.ErrNotExist)
}

// NoteRemoval durably records that a stream is about to be removed.
func NoteRemoval(data, stream string) error {
	if err := sys.MkdirDurably(removals(data)); err != nil {
		return err
	}
	marker := filepath.Join(removals(data), stream)
	return errors.Join(os.WriteFile(marker, nil, 0o600), sys.Fsync(marker), sys.Fsync(removals(data)))
}

// ForgetRemoval deletes the marker once the stream's files are gone.
func ForgetRemoval(data, stream string) error {
	// The removal of the files must be durable before that of the marker.
	if err := sys.Fsync(Streams(data)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	err := os.Remove(filepath.Join(removals(data), stream))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// CompleteRemovals finishes the removals that an earlier process began. Call it before the server starts.
func CompleteRemovals(data string) error {
	markers, err := os.ReadDir(removals(data))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, marker := range markers {
		stream := marker.Name()
		err = errors.Join(err, os.RemoveAll(Stream(data, stream)))
		for _, dir := range Removed(data, stream) {
			err = errors.Join(err, os.RemoveAll(dir))
		}
		if err == nil {
			err = ForgetRemoval(data, stream)
		}
	}
	return err
}

// Removed returns the directories in which the server is still removing files of a deleted stream. Such a directory is called
// .STREAM.RANDOM, or .STREAM if an earlier release has left it. The name of a stream has no dot.
func Removed(data, stream string) []string {
	var dirs []string
	all, _ := os.ReadDir(Streams(data)) // Check reports an unreadable directory
	for _, dir := range all {
		rest, hidden := strings.CutPrefix(dir.Name(), ".")
		name, _, _ := strings.Cut(rest, ".")
		if hidden && name == stream {
			dirs = append(dirs, filepath.Join(Streams(data), dir.Name()))
		}
	}
	return dirs
}

// AwaitGone waits until the given directories no longer exist.
func AwaitGone(ctx context.Context, dirs ...string) error {
	pause := time.NewTicker(removalPoll)
	defer pause.Stop()
	for _, dir := range dirs {
		for {
			_, err := os.Stat(dir)
			if errors.Is(err, fs.ErrNotExist) {
				break
			}
			select {
			case <-ctx.Done():
				return fmt.Errorf("files in %s have not been removed: %w", dir, context.Cause(ctx))
			case <-pause.C:
			}
		}
	}
	return nil
}
