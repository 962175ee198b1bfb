package datafolder

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"geomq/geo/files"
)

// A stream that is deleted and made again under its name may show its old
// messages: the server removes files when it has answered already, and where an
// older removal still goes on, or the process dies, it leaves them in place to be
// found by the next stream of that name. So a removal is noted on the disk before
// it begins, waits for the files, and is completed at the next start otherwise.

// removalPoll is how often a removal looks whether the files are gone.
const removalPoll = 2 * time.Millisecond

// removals is the folder of notes, each named like a stream.
func removals(data string) string { return filepath.Join(data, "removing") }

// Removing tells whether a removal of the stream has begun; CompleteRemovals ends it.
func Removing(data, stream string) bool {
	_, err := os.Stat(filepath.Join(removals(data), stream))
	return !errors.Is(err, fs.ErrNotExist)
}

// NoteRemoval comes before a stream is removed.
func NoteRemoval(data, stream string) error {
	if err := os.MkdirAll(removals(data), 0o700); err != nil {
		return err
	}
	note := filepath.Join(removals(data), stream)
	return errors.Join(os.WriteFile(note, nil, 0o600), files.Sync(note), files.Sync(removals(data)))
}

// ForgetRemoval comes when nothing is left of the stream.
func ForgetRemoval(data, stream string) error {
	// That the files are gone must be on the disk before that nobody asked for it.
	if err := files.Sync(Streams(data)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	err := os.Remove(filepath.Join(removals(data), stream))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// CompleteRemovals does, before the server starts, what an earlier process had
// begun.
func CompleteRemovals(data string) error {
	notes, err := os.ReadDir(removals(data))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, note := range notes {
		stream := note.Name()
		err = errors.Join(err, os.RemoveAll(Stream(data, stream)), os.RemoveAll(Removed(data, stream)))
		if err == nil {
			err = ForgetRemoval(data, stream)
		}
	}
	return err
}

// Removed is where the server moves a stream's files to remove them.
func Removed(data, stream string) string { return Stream(data, "."+stream) }

// AwaitGone returns when the server has removed what it moved away, and the stream's own folder
// if that is to go, too.
func AwaitGone(ctx context.Context, folders ...string) error {
	pause := time.NewTicker(removalPoll)
	defer pause.Stop()
	for _, folder := range folders {
		for {
			_, err := os.Stat(folder)
			if errors.Is(err, fs.ErrNotExist) {
				break
			}
			select {
			case <-ctx.Done():
				return fmt.Errorf("files in %s are not removed: %w", folder, context.Cause(ctx))
			case <-pause.C:
			}
		}
	}
	return nil
}
