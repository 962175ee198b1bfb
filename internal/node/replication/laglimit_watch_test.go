package replication

import (
	"context"
	"testing"
	"time"

	"geomq/configs"
	"geomq/internal/node/service/logs"
)

func TestFormerLeaderNoLongerLimitsProducers(t *testing.T) {
	limit := configs.MaxUnreplicated{Entries: 50, Action: configs.ActionRefuse}
	l := NewLagLimiter(&logs.Log{Config: configs.Log{MaxUnreplicated: limit}, Gate: logs.NewGate()}, nil, nil)
	l.set("too many messages are unreplicated")
	l.setDelay(time.Second)
	l.refuse()

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	l.Watch(ctx)
	if l.Problem() != "" || l.Gate.Why() != "" || l.Delay() != 0 {
		t.Errorf("the problem is %q, the gate is closed for %q, and the delay is %s", l.Problem(), l.Gate.Why(), l.Delay())
	}
}
