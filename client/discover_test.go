package client

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
)

// electing is a broker whose region has just lost another one: asked for its streams it first says
// nothing, then that it has no leader, and then that it has none of them.
func electing(t *testing.T) (url string) {
	s, err := server.NewServer(&server.Options{Host: "127.0.0.1", Port: server.RANDOM_PORT, NoLog: true, NoSigs: true})
	if err != nil {
		t.Fatal(err)
	}
	s.Start()
	t.Cleanup(s.Shutdown)
	if !s.ReadyForConnections(deadline) {
		t.Fatal("the broker does not start")
	}
	nc, err := nats.Connect(s.ClientURL())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	var asked atomic.Int32
	_, err = nc.Subscribe("$JS.API.STREAM.LIST", func(m *nats.Msg) {
		switch asked.Add(1) {
		case 1:
		case 2:
			_ = m.Respond([]byte(`{"error":{"code":503,"err_code":10008,"description":"JetStream system temporarily unavailable"}}`))
		default:
			_ = m.Respond([]byte(`{"streams":[]}`))
		}
	})
	if err = errors.Join(err, nc.Flush()); err != nil {
		t.Fatal(err)
	}
	return s.ClientURL()
}

func TestAReaderThatBeginsDuringAnElectionWaitsForTheAnswer(t *testing.T) {
	t.Parallel()
	err := Follow(t.Context(), FollowConfig{URL: electing(t), Log: "ORDERS"}, func(Received) error { return nil })
	if !errors.Is(err, ErrNoLog) {
		t.Errorf("it ends with %v", err)
	}
}

func TestAMemberThatBeginsDuringAnElectionWaitsForTheAnswer(t *testing.T) {
	t.Parallel()
	err := Work(t.Context(), WorkConfig{URL: electing(t), Group: "billing"}, func(context.Context, Received) error { return nil })
	if !errors.Is(err, ErrNoGroup) {
		t.Errorf("it ends with %v", err)
	}
}
