package geotest

import (
	"testing"

	"geomq/bench/proxy"
	"geomq/geo/ports"
)

// FreePort returns an unused loopback host:port that is reserved for this process and its children.
func FreePort(t testing.TB) string {
	t.Helper()
	var address string
	if err := ports.Addresses(&address); err != nil {
		t.Fatal(err)
	}
	return address
}

// NeedLoopbackRange skips the test where loopback has no address but 127.0.0.1, as on macOS.
func NeedLoopbackRange(t testing.TB) {
	t.Helper()
	if err := ports.Try("127.0.0.2:0"); err != nil {
		t.Skip("loopback has only 127.0.0.1")
	}
}

// StartProxy starts a loopback proxy to target that runs until the test ends.
func StartProxy(t testing.TB, target string) *proxy.Proxy {
	t.Helper()
	p, err := proxy.Listen(target)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { p.Close() })
	return p
}
