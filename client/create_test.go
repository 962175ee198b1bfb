package client

import (
	"context"
	"errors"
	"strings"
	"testing"
)

func TestInvalidGroupConfigFailsBeforeConnecting(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	topics := []string{"orders.>"}
	for want, cfg := range map[string]WorkConfig{
		"Topics is empty":  {Group: "BILLING", Create: &GroupConfig{}},
		"orders..paid":     {Group: "BILLING", Create: &GroupConfig{Topics: []string{"orders..paid"}}},
		"its own offsets":  {Group: "BILLING", Create: &GroupConfig{Topics: topics, From: FromOffset(7)}},
		"not be negative":  {Group: "BILLING", Create: &GroupConfig{Topics: topics, MaxDeliver: -1}},
		"letters, digits,": {Group: "BILL.ING", Create: &GroupConfig{Topics: topics}},
	} {
		cfg.URL = "nats://127.0.0.1:0"
		if err := Work(ctx, cfg, nil); !errors.Is(err, ErrCreateGroup) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want ErrCreateGroup with %q", err, want)
		}
	}
}

// The broker has only per-origin streams, like a version of geomq that does not answer under a log's plain name.
func TestCreateAtAnOlderBrokerNamesTheAlternative(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	r := b.region()
	r.origin("ORDERS@us-east", "orders.>")
	r.origin("OWN", "own.>")
	for topic, want := range map[string]string{
		"orders.>": "geomq group create", "unknown.>": "see geomq log ls", "own.>": "not a geomq log",
	} {
		ctx, cancel := context.WithTimeout(t.Context(), deadline)
		err := Work(ctx, WorkConfig{URL: b.url(), Group: "BILLING", Create: &GroupConfig{Topics: []string{topic}}}, nil)
		if cancel(); !errors.Is(err, ErrCreateGroup) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want ErrCreateGroup with %q", topic, err, want)
		}
	}
}
