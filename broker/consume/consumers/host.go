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
	"geomq/broker/server/rpc"
	"geomq/geo"
)

// host implements cursors.Host with the embedded server and the store. Call needs api.
type host struct {
	server func() *server.Server // returns the running server
	store  *logstore.Store
	api    *jsapi.Client
	sender func() (*embedded.Sender, error)
}

func (h *host) Created(ctx context.Context, id geo.CommitLog) (time.Time, error) {
	info, err := h.store.Info(ctx, id)
	if err != nil {
		return time.Time{}, err
	}
	return info.Created, nil
}

func (h *host) Sender() (cursors.Sender, error) {
	sender, err := h.sender()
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

func (h *host) Parts() []geo.CommitLog                   { return h.store.Parts() }
func (h *host) Elected(id geo.CommitLog) bool            { return h.store.Elected(id) }
func (h *host) Replicated(id geo.CommitLog) bool         { return h.store.Replicated(id) }
func (h *host) Storage(id geo.CommitLog) cursors.Storage { return h.store.Cursors(id) }
