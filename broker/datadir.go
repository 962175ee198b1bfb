package broker

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo"
	"geomq/internal/broker/blocks"
	"geomq/internal/broker/datadir"
	"geomq/internal/broker/streams"
)

// Types for inspecting a data directory while no Broker has it open.

type (
	// Unloaded is a stream with messages that JetStream will not load and that cannot be repaired.
	Unloaded = datadir.Unloaded
	// UnopenableError reports a store file that this process cannot open.
	UnopenableError = datadir.UnopenableError
	// DataInUseError is ErrDataInUse with the directory.
	DataInUseError = datadir.DataInUseError
)

// ErrDataInUse is returned by Open, as a *DataInUseError, if a running process has locked the data directory.
var ErrDataInUse = datadir.ErrDataInUse

// LockDataDir locks a data directory until the result is closed.
func LockDataDir(dir string) (io.Closer, error) { return datadir.Lock(dir) }

// CheckStore verifies that this process can open every store file in a data directory. It returns an *UnopenableError
// for the first one that it cannot.
func CheckStore(data string) error { return datadir.Check(data) }

// RepairStreams repairs the unloadable streams in a standalone broker's data directory. It returns the repaired streams
// and those beyond repair.
func RepairStreams(data string) (repaired []string, unloaded []Unloaded, err error) {
	return datadir.Repair(data)
}

// DropIndexes removes the indexes of all streams, so that the server rebuilds them from the blocks at its next start.
// Call it after a power failure. It reports whether there are any streams.
func DropIndexes(data string) (found bool, err error) {
	return RecoverIndexes(data, "", slog.New(slog.DiscardHandler))
}

// RecoverIndexes is like DropIndexes after a process was killed. boot is its Config.Boot, if the machine has not rebooted since.
// Logs with a checkpoint then get a current index from the blocks that have changed.
func RecoverIndexes(data, boot string, log *slog.Logger) (found bool, err error) {
	return blocks.RecoverIndexes(data, boot, log)
}

// Topics returns the topics of each log in a data directory, without starting a broker. It skips unreadable streams.
func Topics(data string) (map[geo.CommitLog][]geo.Topic, error) {
	dirs, err := os.ReadDir(datadir.Streams(data))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("look for the topics of streams: %w", err)
	}
	all := map[geo.CommitLog][]geo.Topic{}
	for _, entry := range dirs {
		id, err := geo.ParseCommitLog(entry.Name())
		if err != nil {
			continue
		}
		meta, err := os.ReadFile(filepath.Join(datadir.Streams(data), entry.Name(), server.JetStreamMetaFile))
		var info server.FileStreamInfo
		if err != nil || json.Unmarshal(meta, &info) != nil {
			continue
		}
		if topics := streams.TopicsOf(&info.StreamConfig); len(topics) > 0 {
			all[id] = topics
		}
	}
	return all, nil
}
