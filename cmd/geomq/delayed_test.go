package main

import (
	"context"
	"os"
	"strings"
	"testing"

	"geomq/internal/admin/api"
	"geomq/internal/tool/dev"
)

func (r *fakeRegion) Delayed(_ context.Context, _ string, limit int) (api.DelayedList, error) {
	all := []api.DelayedMessage{
		{Log: "ORDERS-LATER@us-east", Offset: 1, Subject: "orders.unpaid.1", Due: noon},
		{Log: "ORDERS-LATER@us-east", Offset: 2, Subject: "orders.unpaid.2", Due: noon},
	}
	return api.DelayedList{Waiting: len(all), Messages: all[:min(limit, len(all))]}, nil
}

// startDelayedRegion runs a region with delayed messages enabled, and returns a function that runs commands against it.
func startDelayedRegion(t *testing.T) func(line ...string) result {
	t.Helper()
	data, c := t.TempDir(), newCLI(nil)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan result, 1)
	go func() {
		ended <- c.run(ctx, "dev", "--data", data, "--ports", "random", "--regions", "tokyo", "--later", "24h")
	}()
	t.Cleanup(func() {
		cancel()
		if r := <-ended; r.code != exitOK {
			t.Errorf("geomq dev ended with exit code %d:\n%s%s", r.code, r.out, r.err)
		}
	})
	awaitTrue(t, func() bool {
		_, err := os.Stat(dev.AddressesFile(data))
		return err == nil || len(ended) > 0
	}, func() string { return "no dev.json:\n" + c.errBuffer.String() })
	return func(line ...string) result { return newCLI(nil).run(t.Context(), append(line, "--dev", data)...) }
}

func TestShowAndTraceReportDelayedMessageState(t *testing.T) {
	t.Parallel()
	do := startDelayedRegion(t)
	const id = "ORDERS-LATER@tokyo/1"
	var r result
	reported := func() string { return r.out + r.err }
	awaitTrue(t, func() bool {
		r = do("pub", "orders.unpaid.42", "--after", "1h", "--header", "Nats-Msg-Id:remind")
		return r.code == exitOK
	}, reported)
	awaitTrue(t, func() bool { r = do("delayed", "ls"); return strings.Contains(r.out, id) }, reported)
	expectState := func(state string) {
		t.Helper()
		contains(t, do("delayed", "show", id).out, state)
		contains(t, do("trace", "remind", "--from", "beginning").out, "subject    orders.unpaid.42", state)
	}
	expectState("pending until 20")
	contains(t, do("delayed", "show", id).out, "  Nats-Msg-Id: remind\n")
	contains(t, do("delayed", "drop", id, "--yes").out, "was dropped")
	expectState("was dropped")
	// The command's former name still works.
	contains(t, do("delayed", "show", id, "--json").out, `"state": "dropped"`, `"subject": "orders.unpaid.42"`)
}
