package consumers

import (
	"context"
	"errors"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/private"
	"geomq/broker/server/rpc"
	"geomq/geo/group"
)

// Only the broker that leads a JetStream consumer has its pending messages in memory. In a cluster, that may be another broker than
// the leader of the log, so requests are forwarded.

const (
	verbSnapshot     = "snapshot"
	verbStopTimer    = "stop-timer"
	verbMaskDeletion = "mask-deletion"
)

type request struct {
	Verb     string `json:"verb"`
	Stream   string `json:"stream"`
	Consumer string `json:"consumer"`
}

type response struct {
	State group.Snapshot `json:"state,omitzero"`
	Error string         `json:"error,omitempty"`
}

func leaderSubject(broker string) string { return "geomq.consumers.at." + private.RaftID(broker) }

// serveLeader starts to answer the requests of other brokers for the consumers that the named broker leads, until ctx is cancelled.
func serveLeader(ctx context.Context, api *jsapi.Client, broker string) error {
	return rpc.Serve(ctx, api.Conn, leaderSubject(broker), rpc.InOrder, func(m *nats.Msg, req request) {
		result, err := execute(api, req)
		if err != nil {
			result.Error = err.Error()
		}
		rpc.Reply(m, result)
	})
}

// execute fails unless this broker leads the consumer.
func execute(api *jsapi.Client, req request) (result response, err error) {
	s := api.Server()
	if s == nil {
		return result, server.ErrServerNotRunning
	}
	stream, err := private.StreamOf(s, datadir.AppAccount, req.Stream)
	if err != nil {
		return result, err
	}
	consumer := private.GroupConsumer{Stream: stream, Name: req.Consumer}
	switch req.Verb {
	case verbSnapshot:
		result.State, err = consumer.Snapshot()
	case verbStopTimer:
		err = consumer.StopPauseTimer()
	case verbMaskDeletion:
		err = consumer.MaskDeletion()
	default:
		err = fmt.Errorf("unknown request %q", req.Verb)
	}
	return result, err
}

// atLeader executes a request at the broker that leads the consumer.
func (j JetStream) atLeader(ctx context.Context, req request) (response, error) {
	req.Stream = j.id.Stream()
	result, localErr := execute(j.api, req)
	if localErr == nil {
		return result, nil
	}
	ctx, cancel := context.WithTimeout(ctx, jsapi.Timeout)
	defer cancel()
	info, err := j.Info(ctx, req.Consumer)
	if err != nil {
		return response{}, err
	}
	if !errors.Is(localErr, private.ErrNotLeader) {
		return response{}, localErr
	}
	if info.Cluster == nil || info.Cluster.Leader == "" {
		return response{}, private.ErrNotLeader
	}
	result, err = rpc.Call[response](ctx, j.api.Conn, leaderSubject(info.Cluster.Leader), req, jsapi.Timeout)
	if err != nil {
		return response{}, err
	}
	if result.Error != "" {
		return response{}, fmt.Errorf("broker %s: %s", info.Cluster.Leader, result.Error)
	}
	return result, nil
}
