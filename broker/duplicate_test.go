package broker

import (
	"net"
	"testing"
	"time"

	"geomq/broker/server/embedded"

	"geomq/internal/testkit/must"
)

// A route that accepts connections but sends nothing must not delay startup.
func TestUnresponsivePeerDoesNotBlockStart(t *testing.T) {
	t.Parallel()
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	cfg := embedded.Config{Name: "us-east-1", Cluster: "us-east", Brokers: 3, Routes: []string{silent.Addr().String(), silent.Addr().String()}}
	began := time.Now()
	if err := cfg.AwaitUniqueName(t.Context()); err != nil || time.Since(began) > must.Bound(3*time.Second) {
		t.Errorf("after %s: %v", time.Since(began), err)
	}
}
