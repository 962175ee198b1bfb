package upgrade

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/consume/cursors"
	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/private"
	"geomq/broker/server/rpc"
	"geomq/geo"
	"geomq/geo/group"
)

// PauseGroup pauses a JetStream consumer on a part if it belongs to a group, because another region may have taken over its work.
// Call it before the server begins to lead the consumer. The pause is not stored.
func PauseGroup(s *server.Server, id geo.CommitLog, name string) error {
	stream, err := private.StreamOf(s, datadir.AppAccount, id.Stream())
	if err != nil {
		return err
	}
	return private.StoredConsumer{Stream: stream, Name: name}.PauseIf(cursors.OfGroup, importPause)
}

// PauseGroups calls PauseGroup for all consumers on parts. Call it before a standalone server accepts connections.
func PauseGroups(s *server.Server) error {
	streams, err := private.Names(s, datadir.AppAccount)
	for _, stream := range streams {
		id, notPart := geo.ParseCommitLog(stream)
		if notPart != nil {
			continue
		}
		store, storeErr := private.StoreOf(s, datadir.AppAccount, stream)
		if storeErr != nil {
			err = cmp.Or(err, storeErr)
			continue
		}
		for _, name := range namesOf(configsIn(store)) {
			err = cmp.Or(err, PauseGroup(s, id, name))
		}
	}
	return err
}

func configsIn(store server.StreamStore) (all []*server.ConsumerConfig) {
	for _, consumer := range slices.Collect(store.Consumers()) {
		if cfg := consumer.GetConfig(); cfg != nil {
			all = append(all, cfg)
		}
	}
	return all
}

func namesOf(configs []*server.ConsumerConfig) (names []string) {
	for _, cfg := range configs {
		names = append(names, cmp.Or(cfg.Name, cfg.Durable))
	}
	return names
}

// Only the broker that leads a JetStream consumer has its pending messages in memory. In a cluster, that may be another broker than
// the leader of the part.

type releaseRequest struct {
	Stream   string `json:"stream"`
	Consumer string `json:"consumer"`
}

type releaseResponse struct {
	State group.Snapshot `json:"state,omitzero"`
	Error string         `json:"error,omitempty"`
}

func releaseSubject(broker string) string { return "geomq.consumers.at." + private.RaftID(broker) }

// serveReleases starts to answer the requests of other brokers for the consumers that this one leads, until ctx is cancelled.
func (c *ConsumerImport) serveReleases(ctx context.Context) error {
	return rpc.Serve(ctx, c.api.Conn, releaseSubject(c.broker), rpc.InOrder, func(m *nats.Msg, req releaseRequest) {
		state, err := c.releaseHere(req)
		response := releaseResponse{State: state}
		if err != nil {
			response.Error = err.Error()
		}
		if sender, err := c.senders.Get(c.api.Server(), nil); err == nil { // unlike a connection, it is not limited to max_payload
			text, _ := json.Marshal(response) // cannot fail: plain data
			sender.Send(m.Reply, "", "", nil, text)
		}
	})
}

// release returns the state of a consumer, and prepares its deletion. Its waiting clients are then asked to pull again.
func (c *ConsumerImport) release(ctx context.Context, info *server.ConsumerInfo) (group.Snapshot, error) {
	req := releaseRequest{Stream: info.Stream, Consumer: info.Name}
	switch {
	case c.api.Standalone || info.Cluster == nil || info.Cluster.Leader == c.broker:
		return c.releaseHere(req)
	case info.Cluster.Leader == "":
		return group.Snapshot{}, private.ErrNotLeader
	}
	response, err := rpc.Call[releaseResponse](ctx, c.api.Conn, releaseSubject(info.Cluster.Leader), req, jsapi.Timeout)
	if err == nil && response.Error != "" {
		err = errors.New(response.Error)
	}
	if err != nil {
		return group.Snapshot{}, fmt.Errorf("broker %s: %w", info.Cluster.Leader, err)
	}
	return response.State, nil
}

// releaseHere fails unless this broker leads the consumer.
func (c *ConsumerImport) releaseHere(req releaseRequest) (group.Snapshot, error) {
	stream, err := private.StreamOf(c.api.Server(), datadir.AppAccount, req.Stream)
	if err != nil {
		return group.Snapshot{}, err
	}
	consumer := private.StoredConsumer{Stream: stream, Name: req.Consumer}
	if err := consumer.MaskDeletion(); err != nil {
		return group.Snapshot{}, err
	}
	return consumer.Snapshot()
}
