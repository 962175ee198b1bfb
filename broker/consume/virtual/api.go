package virtual

import (
	"context"
	"encoding/json"
	"errors"
	"math"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/server/jsapi"
	"geomq/broker/server/rpc"
	"geomq/broker/server/wire"
)

// requestTimeout is below the 5 s after which most clients give up, so that they receive the reason.
const requestTimeout = 4 * time.Second

// apiRequest is a request for a virtual stream. Brokers forward it to each other as JSON.
type apiRequest struct {
	Caller Caller
	Verb   string
	Stream Stream
	// Consumer is the name that the client uses, or empty.
	Consumer string
	// Filter is the end of the subject of a request that creates a consumer, or empty.
	Filter string
	Body   []byte
	// Forwarded counts the brokers that have forwarded the request. ToLeader is set if the last one took the receiver for the leader.
	Forwarded int
	ToLeader  bool
}

// handler returns the function that serves a verb, or nil if the verb is not about one stream.
func (s *Server) handler(verb string) func(context.Context, *apiRequest) (any, error) {
	switch verb {
	case "STREAM.INFO":
		return s.streams.getStream
	case "STREAM.CREATE", "STREAM.UPDATE":
		return s.streams.declareStream
	case "STREAM.MSG.GET":
		return s.streams.getMessage
	case "CONSUMER.CREATE", "CONSUMER.DURABLE.CREATE":
		return s.consumers.createConsumer
	case "CONSUMER.INFO":
		return s.consumers.getConsumer
	case "CONSUMER.DELETE":
		return s.consumers.deleteConsumer
	case "CONSUMER.LIST", "CONSUMER.NAMES":
		return s.consumers.listConsumers
	case "STREAM.DELETE":
		return unsupported("use geomq log retire")
	case "STREAM.PURGE":
		return unsupported("use geomq log purge")
	case "STREAM.MSG.DELETE":
		return unsupported("use geomq log delete")
	case "STREAM.SNAPSHOT", "STREAM.RESTORE":
		return unsupported("use geomq backup")
	case "CONSUMER.PAUSE":
		return s.consumers.pauseConsumer
	case "CONSUMER.RESET", jsapi.VirtualReset:
		return s.consumers.resetConsumer
	case "CONSUMER.UNPIN":
		return s.consumers.unpinConsumer
	}
	return nil
}

func unsupported(alternative string) func(context.Context, *apiRequest) (any, error) {
	return func(_ context.Context, r *apiRequest) (any, error) {
		return nil, forbidden("%s is not supported on %s, a log that is replicated between regions: %s", r.Verb, r.Stream.Name, alternative)
	}
}

// Answer serves a request to a JetStream endpoint, such as CONSUMER.INFO.ORDERS.billing. It returns false if the
// request is not about a virtual stream.
func (s *Server) Answer(c Caller, endpoint string, body []byte) (response []byte, ok bool) {
	r, tokens := &apiRequest{Caller: c, Body: body}, strings.Split(endpoint, ".")
	for n := 2; n <= 3 && n < len(tokens) && !ok; n++ {
		r.Verb = strings.Join(tokens[:n], ".")
		if s.handler(r.Verb) == nil {
			continue
		}
		r.Stream, ok = s.names.stream(tokens[n])
		if n+1 < len(tokens) {
			r.Consumer = tokens[n+1]
			r.Filter = strings.Join(tokens[n+2:], ".")
		}
	}
	if !ok || !c.reads(r.Stream.Log) {
		return nil, false
	}
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	if shadowed, err := s.names.shadowed(ctx, c.Account, r.Stream.Name); shadowed || err != nil {
		return encode(r, nil, err), !shadowed
	}
	// Any broker may receive these requests. Only the client's broker knows where its last consumer stopped, and has certainly read its
	// last change.
	anyBroker := c.Team != nil || jsapi.IsIntercepted(endpoint)
	if anyBroker && c.Broker != s.cfg.Name && !s.cfg.API.Standalone {
		if response, err := s.peers.forward(ctx, brokerID(c.Broker), r); !errors.Is(err, rpc.ErrNoResponder) {
			return encode(r, response, err), true
		}
	}
	return s.execute(ctx, r), true
}

// AddToList adds the virtual streams to the response to a STREAM.NAMES or STREAM.LIST request.
func (s *Server) AddToList(c Caller, endpoint string, request, response []byte) []byte {
	return s.streams.addToList(c, endpoint, request, response)
}

// Details returns the virtual streams for the monitoring page /jsz.
func (s *Server) Details(ctx context.Context, consumers, config bool) ([]server.StreamDetail, error) {
	return s.streams.details(ctx, consumers, config)
}

func (s *Server) execute(ctx context.Context, r *apiRequest) []byte {
	response, err := s.handler(r.Verb)(ctx, r)
	return encode(r, response, err)
}

func encode(r *apiRequest, response any, err error) []byte {
	if err != nil {
		response = server.ApiResponse{Type: server.JSApiSystemResponseType, Error: apiError(r.Stream.Name, err)}
	}
	data, _ := json.Marshal(response) // JetStream's types always marshal
	return data
}

// servePeers starts to serve the requests that other brokers forward, until ctx is cancelled and conn is closed.
func (s *Server) servePeers(ctx context.Context, conn *wire.Conn) error {
	if s.cfg.API.Standalone {
		return nil
	}
	const unlimited = math.MaxInt32 // a client would not repeat a dropped request
	requests := rpc.Serve(ctx, s.cfg.API.Conn, peerPrefix+s.peers.id+".api", unlimited, func(m *nats.Msg, r apiRequest) {
		if s.handler(r.Verb) == nil {
			return
		}
		ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
		defer cancel()
		rpc.Reply(m, s.execute(ctx, &r))
	})
	_, pulls := conn.Subscribe(pullSubject(s.peers.id, "*", "*"), func(m *wire.Msg) { s.relay.pullForwarded(conn, m) })
	return errors.Join(requests, pulls)
}
