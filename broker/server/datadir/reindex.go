package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"geomq/broker/server/blockfile"
)

// DropIndexes removes the indexes of all streams, so that the server rebuilds them from the blocks at its next start,
// which takes as long as reading them. Call it before the server starts if the files may be damaged, as after a power
// failure: the server trusts an index if its newest block matches, and checks no other. keep is called
// first for each stream, and may exempt it and its consumers.
//
// Consumers with corrupt state are reset. DropIndexes reports whether there are any streams. The error is ErrDataInUse or an
// I/O error.
func DropIndexes(data string, keep func(stream string) (bool, error)) (found bool, err error) {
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
		kept, err := keep(stream.Name())
		if err == nil && kept {
			continue
		}
		if err == nil {
			err = blockfile.Files(Stream(data, stream.Name())).DropIndex()
		}
		if err != nil {
			return false, fmt.Errorf("remove the index of stream %s: %w", stream.Name(), err)
		}
		consumers, _ := os.ReadDir(filepath.Join(Streams(data), stream.Name(), "obs")) // usually absent
		for _, consumer := range consumers {
			if err := blockfile.ResetCorrupt(Stream(data, stream.Name()), consumer.Name()); err != nil {
				return false, fmt.Errorf("check the consumers of stream %s: %w", stream.Name(), err)
			}
		}
	}
	return len(streams) > 0, nil
}
