package jsapi

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/server/datadir"
	"geomq/geo"
)

// A log must know whether a client's stream has its name or captures its topics. Only the meta leader lists streams, and a cluster
// that has just started takes 4 to 9 s to elect one. Meanwhile, each broker is asked for the streams that it stores.

// pollTimeout limits the wait for all brokers, after which the meta leader is asked.
const pollTimeout = 500 * time.Millisecond

// Names returns the names of all streams of the account.
func (c *Client) Names(ctx context.Context) ([]string, error) { return c.namesAtLeader(ctx, "") }

func (c *Client) namesAtLeader(ctx context.Context, subject geo.Topic) (names []string, err error) {
	for {
		request := server.JSApiStreamNamesRequest{ApiPagedRequest: server.ApiPagedRequest{Offset: len(names)}, Subject: string(subject)}
		var page server.JSApiStreamNamesResponse
		if err := c.Read(ctx, "STREAM.NAMES", request, &page); err != nil {
			return nil, err
		}
		names = append(names, page.Streams...)
		if len(page.Streams) == 0 || len(names) >= page.Total {
			return names, nil
		}
	}
}

// Capturing returns the names of the account's streams whose subjects overlap a topic. It needs a meta leader or all brokers.
func (c *Client) Capturing(ctx context.Context, topic geo.Topic) (names []string, err error) {
	streams, polled := c.pollWithoutLeader(ctx)
	if !polled {
		return c.namesAtLeader(ctx, topic)
	}
	for name, subjects := range streams {
		if slices.ContainsFunc(subjects, func(subject string) bool { return topic.Overlaps(geo.Topic(subject)) }) {
			names = append(names, name)
		}
	}
	return names, nil
}

// Exists reports whether the account has a stream. It needs a meta leader or all brokers.
func (c *Client) Exists(ctx context.Context, stream string) (bool, error) {
	if streams, polled := c.pollWithoutLeader(ctx); polled {
		_, exists := streams[stream]
		return exists, nil
	}
	err := c.Read(ctx, "STREAM.INFO."+stream, nil, nil)
	return err == nil, IgnoreNoStream(err)
}

// pollWithoutLeader returns the subjects of each stream of the account, if there is no meta leader and all brokers answer.
func (c *Client) pollWithoutLeader(ctx context.Context) (streams map[string][]string, ok bool) {
	meta, clustered := c.metaGroup()
	if !clustered || meta.Leader != "" {
		return nil, false
	}
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	replies, err := c.System.SubscribeSync(c.System.NewInbox())
	if err != nil {
		return nil, false
	}
	defer replies.Unsubscribe() // fails only with the connection
	account := cmp.Or(c.account, datadir.AppAccount)
	request, _ := json.Marshal(server.JSzOptions{Account: account, Streams: true, Config: true}) // it is plain data
	if c.System.PublishRequest("$SYS.REQ.SERVER.PING.JSZ", replies.Subject, request) != nil {
		return nil, false
	}
	streams = map[string][]string{}
	for range max(len(meta.Peers)+1, c.Brokers) {
		if !addStoredStreams(ctx, replies, streams) {
			return nil, false
		}
	}
	return streams, true
}

// addStoredStreams adds the streams in the next broker's reply, and reports whether there was a valid one.
func addStoredStreams(ctx context.Context, replies *nats.Subscription, streams map[string][]string) bool {
	m, err := replies.NextMsgWithContext(ctx)
	if err != nil {
		return false
	}
	var reply server.ServerAPIJszResponse
	if json.Unmarshal(m.Data, &reply) != nil || reply.Data == nil || reply.Data.Disabled {
		return false
	}
	for _, account := range reply.Data.AccountDetails {
		for _, stream := range account.Streams {
			if stream.Config != nil {
				streams[stream.Name] = stream.Config.Subjects
			}
		}
	}
	return true
}

// metaGroup returns this broker's state in the meta group, or false without a cluster.
func (c *Client) metaGroup() (server.RaftzGroup, bool) {
	if c.Standalone {
		return server.RaftzGroup{}, false
	}
	status := c.Server().Raftz(&server.RaftzOptions{AccountFilter: datadir.SystemAccount, GroupFilter: datadir.MetaGroup})
	if status == nil {
		return server.RaftzGroup{}, false
	}
	group, ok := (*status)[datadir.SystemAccount][datadir.MetaGroup]
	return group, ok
}
