package broker

import (
	"fmt"

	"geomq/broker/log/logdef"
	"geomq/broker/upgrade"
	"geomq/geo"
)

// Topics returns the topics of each log in a data directory, without starting a broker.
func Topics(data string) (map[geo.CommitLog][]geo.Topic, error) {
	definitions, err := upgrade.Definitions(data)
	if err != nil {
		return nil, fmt.Errorf("look for the topics of logs: %w", err)
	}
	all := map[geo.CommitLog][]geo.Topic{}
	for id, definition := range definitions {
		if topics := logdef.TopicsOf(definition); len(topics) > 0 {
			all[id] = topics
		}
	}
	return all, nil
}
