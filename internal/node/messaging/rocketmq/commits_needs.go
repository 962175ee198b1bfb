package rocketmq

import (
	"context"
	"strings"

	"geomq/client"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/logs"
)

// Needs returns the messages of a log that follow the commits of pull consumers.
func (c *Commits) Needs(_ context.Context, log *logs.Log, _ geo.Range) (needs []logs.Need, err error) {
	stream := log.ID.Stream()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, known := range c.byName {
		next, exists := known.Streams[stream]
		if !exists || next.Deleted {
			continue
		}
		need := logs.Need{
			By: api.WaitsForGroup, Name: known.Consumers, Done: logs.DoneThrough(geo.Offset(max(next.Offset, 1) - 1)),
			Release: "start its pull consumers, or: mqadmin deleteSubGroup -g " + known.Consumers,
		}
		if token := client.Token(known.Topic); !strings.HasPrefix(known.Topic, deadLetterPrefix) {
			need.Topics = geo.Topics{geo.Topic(token + ".>"), geo.Topic(topicPrefix + token + ".>")}
		}
		needs = append(needs, need)
	}
	return needs, nil
}
