package client

import (
	"context"
	"errors"
	"testing"
)

// electing is a broker whose region has just lost another one: asked for its streams it first says
// nothing, then that it has no leader, and then that it has none of them.
func electing(t *testing.T) (url string) {
	return scriptedServer(t, map[string][]string{
		"$JS.API.STREAM.LIST":  {"", `{"error":{"code":503,"err_code":10008,"description":"JetStream system temporarily unavailable"}}`, `{"streams":[]}`},
		"$JS.API.STREAM.NAMES": {`{"streams":[]}`},
	})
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
