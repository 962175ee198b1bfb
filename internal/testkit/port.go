package testkit

import (
	"testing"

	"geomq/internal/sys"
	"geomq/internal/tool/lab"
)

// FreePort returns an unused loopback host:port that is reserved for this process and its children.
func FreePort(t testing.TB) string {
	t.Helper()
	var address string
	if err := sys.ReserveAddresses(&address); err != nil {
		t.Fatal(err)
	}
	return address
}

// NeedLoopbackRange skips the test where loopback has no address but 127.0.0.1, as on macOS.
func NeedLoopbackRange(t testing.TB) {
	t.Helper()
	if err := sys.TryPort("127.0.0.2:0"); err != nil {
		t.Skip("loopback has only 127.0.0.1")
	}
}

// StartProxy starts a loopback proxy to target that runs until the test ends.
func StartProxy(t testing.TB, target string) *lab.Proxy {
	t.Helper()
	p, err := lab.NewProxy(target)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { p.Close() })
	return p
}
