package virtual

import (
	"context"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/datadir"
)

// maxConcurrentInfos limits how many groups details queries at once.
const maxConcurrentInfos = 16

// details returns the virtual streams as the monitoring page /jsz lists them, optionally with their durable consumers
// and with configurations. Each broker reports the counts of the whole region, and names itself as the leader: monitors
// of a cluster trust only a leader's counts.
func (s *streamAPI) details(ctx context.Context, consumers, config bool) ([]server.StreamDetail, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	streams, err := s.names.streamsOf(ctx, &Caller{Account: datadir.AppAccount})
	if err != nil {
		return nil, err
	}
	leader := &server.ClusterInfo{Leader: s.peers.name}
	var details []server.StreamDetail
	for _, stream := range streams {
		info, err := s.streamInfo(ctx, &stream, true, s.statesOf(""))
		if err != nil {
			return nil, err
		}
		detail := server.StreamDetail{Name: stream.Name, Created: info.Created, State: info.State, Cluster: leader}
		if config {
			detail.Config = &info.Config
		}
		if consumers {
			detail.Consumer = s.durableInfos(ctx, stream)
		}
		for _, consumer := range detail.Consumer {
			consumer.Cluster = leader
			if !config {
				consumer.Config = nil
			}
		}
		details = append(details, detail)
	}
	return details, nil
}

// durableInfos returns the infos of a stream's groups.
func (s *streamAPI) durableInfos(ctx context.Context, stream Stream) (all []*server.ConsumerInfo) {
	for names := range slices.Chunk(groupsOf(s.catalog, &stream), maxConcurrentInfos) {
		infos := make([]*server.ConsumerInfo, len(names))
		parallel(len(names), func(i int) (err error) {
			r := &apiRequest{Stream: stream, Consumer: names[i]}
			infos[i], err = s.consumers.consumerInfo(ctx, r, target{group: groupOf(s.catalog, &stream, names[i])})
			return err // the group has just been deleted
		})
		all = append(all, slices.DeleteFunc(infos, func(info *server.ConsumerInfo) bool { return info == nil })...)
	}
	return all
}
