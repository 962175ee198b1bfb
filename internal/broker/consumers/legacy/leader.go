package legacy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/broker/datadir"
	"geomq/internal/broker/jsapi"
	"geomq/internal/broker/private"
)

// Only the broker that leads a consumer has its pending messages in memory. In a cluster, that may be another broker than
// the leader of the log, so requests are forwarded.

// errEarlierRelease is returned if the consumer's leader does not serve these requests.
var errEarlierRelease = errors.New("the consumer's leader runs an earlier release")

const (
	verbSnapshot     = "snapshot"
	verbRestore      = "restore"
	verbAcknowledge  = "acknowledge"
	verbLimit        = "limit"
	verbStopTimer    = "stop-timer"
	verbMaskDeletion = "mask-deletion"
)

type request struct {
	Verb     string         `json:"verb"`
	Stream   string         `json:"stream"`
	Consumer string         `json:"consumer"`
	State    group.Snapshot `json:"state,omitzero"`
	Acks     []group.Ack    `json:"acks,omitempty"`
	Through  geo.Offset     `json:"through,omitempty"`
}

type response struct {
	State group.Snapshot `json:"state,omitzero"`
	// Held is set if the state was not restored, because the log is being repaired.
	Held  bool   `json:"held,omitempty"`
	Error string `json:"error,omitempty"`
}

func leaderSubject(broker string) string { return "geomq.consumers.at." + private.RaftID(broker) }

// ServeLeader answers the requests of other brokers for the consumers that the named broker leads, until ctx is cancelled.
func ServeLeader(ctx context.Context, api *jsapi.Client, broker string) error {
	sub, err := api.Conn.Subscribe(leaderSubject(broker), func(m *nats.Msg) {
		var req request
		if !jsapi.FromBroker(m.Reply) || json.Unmarshal(m.Data, &req) != nil {
			return
		}
		result, err := execute(api, req)
		if err != nil {
			result.Error = err.Error()
		}
		body, _ := json.Marshal(result) // cannot fail: only numbers and text
		_ = m.Respond(body)             // otherwise the request times out
	})
	if err != nil {
		return err
	}
	defer sub.Unsubscribe() // fails only with the connection
	<-ctx.Done()
	return nil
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
	case verbRestore:
		err = consumer.Restore(req.State)
	case verbAcknowledge:
		result.State.Last, err = consumer.Acknowledge(req.Acks)
	case verbLimit:
		err = consumer.Limit(req.Through)
	case verbStopTimer:
		err = consumer.StopPauseTimer()
	case verbMaskDeletion:
		err = consumer.MaskDeletion()
	default:
		err = fmt.Errorf("unknown request %q", req.Verb)
	}
	if errors.Is(err, private.ErrHeld) {
		return response{Held: true}, nil
	}
	return result, err
}

// atLeader executes a request at the broker that leads the consumer.
func atLeader(ctx context.Context, d Driver, req request) (response, error) {
	req.Stream = d.id.Stream()
	result, err := execute(d.api, req)
	if err == nil {
		return result, nil
	}
	localErr := err
	ctx, cancel := context.WithTimeout(ctx, jsapi.Timeout)
	defer cancel()
	info, err := d.Info(ctx, req.Consumer)
	if err != nil {
		return response{}, err
	}
	if !errors.Is(localErr, private.ErrNotLeader) {
		return response{}, localErr
	}
	if info.Cluster == nil || info.Cluster.Leader == "" {
		return response{}, private.ErrNotLeader
	}
	body, _ := json.Marshal(req) // cannot fail: only numbers and text
	m, err := d.api.Conn.RequestWithContext(ctx, leaderSubject(info.Cluster.Leader), body)
	if errors.Is(err, nats.ErrNoResponders) {
		return response{}, errEarlierRelease
	}
	if err != nil {
		return response{}, err
	}
	if err := json.Unmarshal(m.Data, &result); err != nil {
		return response{}, err
	}
	if result.Error != "" {
		return response{}, fmt.Errorf("broker %s: %s", info.Cluster.Leader, result.Error)
	}
	return result, nil
}
