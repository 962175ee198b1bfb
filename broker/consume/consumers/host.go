package consumers

import (
	"context"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/cursors"
	"geomq/broker/log/logstore"
	"geomq/broker/server/datadir"
	"geomq/broker/server/embedded"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/private"
	"geomq/broker/server/rpc"
	"geomq/geo"
)

// host implements cursors.Host with the embedded server. The methods with a context need api.
type host struct {
	server    func() *server.Server // returns the running server
	clustered bool
	api       *jsapi.Client
	state     stateStream

	senders embedded.Senders
}

func (h *host) Parts() (ids []geo.CommitLog) {
	names, _ := private.Names(h.server(), datadir.AppAccount) // none while JetStream is stopped
	for _, name := range names {
		if id, err := geo.ParseLogOrView(name); err == nil {
			ids = append(ids, id)
		}
	}
	return ids
}

func (h *host) Elected(id geo.CommitLog) bool {
	return !h.clustered || jsapi.IsStreamLeader(h.server(), id.Stream())
}

func (h *host) Replicated(id geo.CommitLog) bool {
	stream, err := private.StreamOf(h.server(), datadir.AppAccount, id.Stream())
	if err != nil { // it is stopping
		return h.clustered
	}
	raft, _ := stream.Raft() // the broker has checked the server's layout
	return raft != nil
}

func (h *host) Created(ctx context.Context, id geo.CommitLog) (time.Time, error) {
	info, err := h.api.StoredInfo(ctx, id.Stream())
	if err != nil {
		return time.Time{}, err
	}
	return info.Created, nil
}

func (h *host) StateLog(id geo.CommitLog) cursors.StateLog { return h.state.of(id) }

func (h *host) Sender() (cursors.Sender, error) {
	sender, err := h.senders.Get(h.server(), nil)
	if err != nil {
		return nil, err
	}
	return sender, nil
}

func (h *host) Subscribe(subject string, handler func(subject, reply, header, body []byte)) (func(), error) {
	app, err := h.server().LookupAccount(datadir.AppAccount)
	if err != nil {
		return nil, err
	}
	return embedded.Subscribe(app, subject, handler)
}

func (h *host) Subscribers(subject string) int {
	subscribers, err := embedded.SubscribersOf(h.server())
	if err != nil { // the server has stopped
		return 0
	}
	return subscribers.Count(subject)
}

func (h *host) Call(ctx context.Context, subject string, request any) ([]byte, error) {
	return rpc.Call[[]byte](ctx, h.api.Conn, subject, request, jsapi.Timeout)
}

// storeHost is a host whose parts are in the storage engine.
type storeHost struct {
	*host
	store *logstore.Store
}

func (h storeHost) Parts() []geo.CommitLog                     { return h.store.Parts() }
func (h storeHost) Elected(id geo.CommitLog) bool              { return h.store.Elected(id) }
func (h storeHost) Replicated(id geo.CommitLog) bool           { return h.store.Replicated(id) }
func (h storeHost) StateLog(id geo.CommitLog) cursors.StateLog { return h.store.StateLog(id) }
