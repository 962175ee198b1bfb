package node_test

import (
	"testing"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/node/service/logs"
)

// The flush policy in checkpoints and heartbeats determines what counts as lost after a power cut. It is per log,
// except that a log with several copies in a cluster is always flushed.
func TestFlushPolicyPerLog(t *testing.T) {
	orders, clicks := configs.Log{Name: "ORDERS", Flush: configs.FlushSync}, configs.Log{Name: "CLICKS", Flush: configs.FlushAsync}
	replicated := configs.Log{Name: "CLICKS", Flush: configs.FlushAsync, Mode: configs.ModeSync}
	for _, c := range []struct {
		log     geo.LogName
		brokers int
		logs    []configs.Log
		flushed bool
	}{
		{"ORDERS", 1, []configs.Log{orders, clicks}, true},
		{"CLICKS", 1, []configs.Log{orders, clicks}, false},
		{"CLICKS", 3, []configs.Log{orders, clicks}, false},
		{"UNKNOWN", 1, []configs.Log{orders, clicks}, true},
		{"UNKNOWN", 1, []configs.Log{clicks}, true},
		{"CLICKS", 3, []configs.Log{replicated}, true},
	} {
		cfg := &configs.Config{Logs: c.logs, Broker: configs.Broker{Brokers: c.brokers}}
		known := logs.Configured{Config: cfg, Logs: func() []configs.Log { return cfg.Logs }, Implicit: func() []configs.Log { return nil }}
		if is := known.Flushes(geo.CommitLog{Log: c.log, Queue: geo.SoleQueue, Origin: "us-east"}); is != c.flushed {
			t.Errorf("%s at %d brokers with %d logs: %t", c.log, c.brokers, len(c.logs), is)
		}
	}
}
