package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"geomq/broker/private"
)

// indexFile is the server's index of a stream's blocks. At startup the server trusts it if the newest block matches,
// and checks no other block. An older block that was truncated or reverted by a power failure goes unnoticed, and reads
// then disagree with the stream's state.
const indexFile = "index.db"

// DropIndexes removes the indexes of all streams, so that the server rebuilds them from the blocks at its next start,
// which takes as long as reading them. Call it before the server starts if the files may be damaged, as after a power
// failure. Consumers with corrupt state are reset. It reports whether there are any streams. The error is ErrDataInUse
// or an I/O error.
func DropIndexes(data string) (found bool, err error) {
	if _, err := os.Stat(Streams(data)); errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	lock, err := Lock(data)
	if err != nil {
		return false, err
	}
	defer lock.Close()
	streams, err := os.ReadDir(Streams(data))
	if err != nil {
		return false, fmt.Errorf("list stream indexes: %w", err)
	}
	for _, stream := range streams {
		err := os.Remove(filepath.Join(Streams(data), stream.Name(), "msgs", indexFile))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return false, fmt.Errorf("remove the index of stream %s: %w", stream.Name(), err)
		}
		consumers, _ := os.ReadDir(filepath.Join(Streams(data), stream.Name(), "obs")) // usually absent
		for _, consumer := range consumers {
			if err := private.ResetCorrupt(Stream(data, stream.Name()), consumer.Name()); err != nil {
				return false, fmt.Errorf("check the consumers of stream %s: %w", stream.Name(), err)
			}
		}
	}
	return len(streams) > 0, nil
}
