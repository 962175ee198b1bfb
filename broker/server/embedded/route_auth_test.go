package embedded

import (
	"crypto/tls"
	"io"
	"log/slog"
	"strings"
	"testing"

	"geomq/geo/certs"
	"geomq/internal/testkit/must"
)

// routePeer returns the address of a route port that greets its callers.
func routePeer(t *testing.T, secure *tls.Config) string {
	listener := must.Get(tls.Listen("tcp", "127.0.0.1:0", secure))(t)
	t.Cleanup(func() { listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			_, _ = io.WriteString(conn, "INFO {}\r\n") // fails if the caller refuses the certificate
			conn.Close()
		}
	}()
	return listener.Addr().String()
}

func TestStartExplainsRefusedPeers(t *testing.T) {
	files := must.Get(certs.Create(t.TempDir(), "brokers", []string{"127.0.0.1"}))(t)
	own := Config{Cluster: "us-east", Brokers: 3, Shared: []byte("key"), Identity: must.Get(certs.Load(files))(t)}
	stranger := own
	stranger.Shared = []byte("another key")
	current, otherKey := routePeer(t, own.routeTLS()), routePeer(t, stranger.routeTLS())
	outdated := routePeer(t, own.Identity.Server(certs.RequireClientCert))

	for _, c := range []struct {
		name    string
		routes  []string
		warning string
	}{
		{"an earlier release", []string{outdated, current}, `start them with this release" address=` + outdated},
		{"another key", []string{otherKey, current}, "differ in gossip.key"},
	} {
		var logged strings.Builder
		own.Routes, own.Log = c.routes, slog.New(slog.NewTextHandler(&logged, nil))
		own.checkPeers(t.Context())
		if !strings.Contains(logged.String(), c.warning) {
			t.Errorf("%s: the log lacks %q: %s", c.name, c.warning, &logged)
		}
	}
}
