//go:build slow

package node_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/internal/testkit"
)

// BenchmarkViewBuild measures how fast a view is built from an existing log.
func BenchmarkViewBuild(b *testing.B) {
	const entries = 200_000
	w := newDeployment(b, func(c *configs.Config) {}, "us-east")
	js := w.client("us-east")
	body := make([]byte, 400)
	for n := range entries {
		if _, err := js.PublishAsync(fmt.Sprintf("orders.%d", n%50), body, jetstream.WithMsgID(uuid.Must(uuid.NewV7()).String())); err != nil {
			b.Fatal(err)
		}
	}
	<-js.PublishAsyncComplete()
	w.stop("us-east")
	w.cfgs["us-east"].Logs[0].View = true
	w.start("us-east")
	w.await("us-east")
	began := time.Now()
	js = w.client("us-east")
	testkit.Await(b, 5*time.Minute, func(ctx context.Context) error {
		stream, err := js.Stream(ctx, "ORDERS@all")
		if err == nil && stream.CachedInfo().State.Msgs < entries {
			err = fmt.Errorf("%d merged", stream.CachedInfo().State.Msgs)
		}
		return err
	})
	b.ReportMetric(entries/time.Since(began).Seconds(), "messages/s")
}
