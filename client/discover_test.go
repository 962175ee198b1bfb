package client

import (
	"context"
	"errors"
	"testing"
)

// electingServer simulates a broker during a leader election. Requests to list streams get no reply, then an error,
// then an empty list.
func electingServer(t *testing.T) (url string) {
	return scriptedServer(t, map[string][]string{
		"$JS.API.STREAM.LIST":  {"", `{"error":{"code":503,"err_code":10008,"description":"JetStream system temporarily unavailable"}}`, `{"streams":[]}`},
		"$JS.API.STREAM.NAMES": {`{"streams":[]}`},
	})
}

func TestFollowRetriesDiscoveryDuringAnElection(t *testing.T) {
	t.Parallel()
	err := Follow(t.Context(), FollowConfig{URL: electingServer(t), Log: "ORDERS"}, func(Received) error { return nil })
	if !errors.Is(err, ErrNoLog) {
		t.Errorf("returned %v", err)
	}
}

func TestWorkRetriesDiscoveryDuringAnElection(t *testing.T) {
	t.Parallel()
	err := Work(t.Context(), WorkConfig{URL: electingServer(t), Group: "billing"}, func(context.Context, Received) error { return nil })
	if !errors.Is(err, ErrNoGroup) {
		t.Errorf("returned %v", err)
	}
}
