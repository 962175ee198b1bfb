package broker

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/streams"
	"geomq/broker/server/datadir"
	"geomq/broker/upgrade"
	"geomq/geo"
)

// Topics returns the topics of each log in a data directory, without starting a broker. It skips unreadable streams.
func Topics(data string) (map[geo.CommitLog][]geo.Topic, error) {
	if UsesEngine {
		return storedTopics(data)
	}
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

func storedTopics(data string) (map[geo.CommitLog][]geo.Topic, error) {
	definitions, err := upgrade.Definitions(data)
	if err != nil {
		return nil, fmt.Errorf("look for the topics of logs: %w", err)
	}
	all := map[geo.CommitLog][]geo.Topic{}
	for id, definition := range definitions {
		if topics := streams.TopicsOf(definition); len(topics) > 0 {
			all[id] = topics
		}
	}
	return all, nil
}
