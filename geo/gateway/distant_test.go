package gateway_test

import (
	"testing"
	"time"

	"geomq/geo/gateway"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// At a round-trip time of 400 ms, connecting takes 1.2 s in three steps, which is more than the default timeout.
func TestDistantTLSBackendIsReachable(t *testing.T) {
	t.Parallel()
	i := newIdentity(t)
	far := backendOf("far", startServer(t, i.block("")))
	path := testkit.StartProxy(t, far.NATS)
	path.Delay(200 * time.Millisecond)
	far.NATS = path.Addr()
	g := startGateway(t, gateway.Config{Directory: gateway.Static{far}})
	must.Eventually(t, 30*time.Second, func() error { return g.are(gateway.StateUp, "far") })
}
