package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/access"
	"geomq/broker/consume/consumers"
	"geomq/broker/consume/cursors"
	"geomq/broker/server/datadir"
	"geomq/broker/server/embedded"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/rpc"
	"geomq/geo"
)

// senderStream is an empty stream on every broker, whose send queue embedded.Sender uses.
const senderStream = "GEOMQ-SENDER"

// serveConsumers starts the consumer engine, and the few endpoints of JetStream's API that a benchmark needs.
func (b *broker) serveConsumers(ctx context.Context) error {
	api := b.server.API()
	sender := server.StreamConfig{Name: senderStream, Storage: server.FileStorage, Replicas: max(b.cfg.Broker.Brokers, 1)}
	if err := api.Await(ctx, "the stream for deliveries", func() error { return api.Create(ctx, sender) }); err != nil {
		return err
	}
	b.cursors = cursors.NewService(ctx, cursors.Config{
		Name: b.cfg.Node, Region: string(b.cfg.Region), Brokers: b.cfg.Broker.Brokers, MaxPayload: int(b.cfg.Broker.MaxPayload),
		Stores: b.engine, Reasons: host{b}, Host: host{b}, Clients: host{b}, Log: b.log,
	})
	b.cursors.Start()
	for _, prefix := range []string{b.gate.ProtectedAPI(), access.InterceptAPI} {
		_, err := api.System.QueueSubscribe(prefix+">", "brokers", func(m *nats.Msg) {
			ctx, cancel := context.WithTimeout(ctx, jsapi.Timeout)
			defer cancel()
			response, err := b.answer(ctx, consumers.ParseRequest(strings.TrimPrefix(m.Subject, prefix), m.Header, m.Data))
			if err != nil {
				response = server.ApiResponse{Error: &server.ApiError{Code: 503, Description: err.Error()}}
			}
			data, _ := json.Marshal(response) // it is plain data
			api.Respond(m, data)
		})
		if err != nil {
			return err
		}
	}
	return api.System.Flush()
}

func (b *broker) answer(ctx context.Context, r consumers.Request) (response any, _ error) {
	client := b.cursors.Client(b.id)
	switch {
	case r.Stream != b.id.Stream():
		return nil, fmt.Errorf("this broker serves only %s", b.id)
	case r.Verb == "STREAM.INFO":
		return b.streamInfo(ctx)
	case r.Verb == "CONSUMER.INFO":
		return client.Info(ctx, r.Name)
	case r.Verb == "CONSUMER.DELETE":
		return server.JSApiConsumerDeleteResponse{Success: true}, client.Remove(ctx, r.Name)
	case !r.Creates():
		return nil, fmt.Errorf("this broker does not serve %s", r.Verb)
	}
	request, err := consumers.ParseCreate(&r)
	if err != nil {
		return nil, err
	}
	if err := consumers.Normalize(r.Stream, &request.Config, request.Pedantic); err != nil {
		return nil, err
	}
	info, _, err := client.Define(ctx, cursors.Definition{Config: request.Config, Action: request.Action})
	return info, err
}

// streamInfo has the number of sealed blocks in its metadata.
func (b *broker) streamInfo(ctx context.Context) (*server.StreamInfo, error) {
	state, stateErr := b.engine.State(ctx, b.id)
	sealed, err := sealedLog{broker: b}.Unsealed(ctx)
	metadata := map[string]string{"sealed": strconv.FormatUint(uint64(sealed), 10)}
	return &server.StreamInfo{
		Config:  server.StreamConfig{Name: b.id.Stream(), Storage: server.FileStorage, Metadata: metadata},
		State:   server.StreamState{Msgs: state.Extent.Entries, FirstSeq: uint64(state.Extent.First), LastSeq: uint64(state.Extent.Last)},
		Cluster: &server.ClusterInfo{Leader: state.Leader},
	}, cmp.Or(stateErr, err)
}

// host implements cursors.Host as package consumers does, but on the engine. It also implements cursors.Clients and part.Reasons.
type host struct{ *broker }

func (h host) Parts() []geo.CommitLog                     { return slices.Collect(maps.Keys(h.parts)) }
func (h host) Elected(id geo.CommitLog) bool              { return h.engine.Leads(id) }
func (h host) Replicated(geo.CommitLog) bool              { return h.cfg.Broker.Clustered() }
func (h host) StateLog(id geo.CommitLog) cursors.StateLog { return &stateLog{engine: h.engine, id: id} }

func (h host) Created(ctx context.Context, id geo.CommitLog) (time.Time, error) {
	state, err := h.engine.State(ctx, id)
	return state.Created, err
}

func (h host) Sender() (cursors.Sender, error) {
	sender, err := h.senders.Get(h.server.Running(), nil)
	if err != nil {
		return nil, err
	}
	return sender, nil
}

func (h host) Subscribe(subject string, handler func(subject, reply, header, body []byte)) (func(), error) {
	app, err := h.server.Running().LookupAccount(datadir.AppAccount)
	if err != nil {
		return nil, err
	}
	return embedded.Subscribe(app, subject, handler)
}

func (h host) Subscribers(subject string) int {
	subscribers, err := embedded.SubscribersOf(h.server.Running())
	if err != nil { // the server has stopped
		return 0
	}
	return subscribers.Count(subject)
}

func (h host) Call(ctx context.Context, subject string, request any) ([]byte, error) {
	return rpc.Call[[]byte](ctx, h.server.API().Conn, subject, request, jsapi.Timeout)
}

func (host) CheckInbox(subject string) error {
	if !strings.HasPrefix(subject, nats.InboxPrefix) {
		return errors.New("this broker delivers only to inboxes")
	}
	return nil
}

func (host) Held(geo.CommitLog, string) bool                            { return false }
func (host) Expected(geo.CommitLog, string) bool                        { return false }
func (host) Revoked(geo.CommitLog, string) bool                         { return false }
func (host) PullLog(geo.CommitLog, string, string, string, []byte) bool { return false }

func (host) Explained(context.Context, geo.CommitLog) (geo.Ranges, error) { return nil, nil }

func (h host) Suspect(id geo.CommitLog, offset geo.Offset) {
	h.log.Error("an entry is damaged", "log", id, "offset", offset)
}
