package embedded

import (
	"log/slog"
	"syscall"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/datadir"
	"geomq/geo/certs"
)

func newServerLog() *serverLog {
	return &serverLog{log: slog.New(slog.DiscardHandler), identity: new(certs.Identity)}
}

func TestClientTextInServerLogHasNoEffect(t *testing.T) {
	const client = "127.0.0.1:4000 - cid:7 - "
	for _, text := range []string{
		"db: critical write error on table orders",
		"Filestore [ORDERS] Critical write error: %v",
		"JetStream stream '" + datadir.AppAccount + " > KV_A' critical write error: " + server.ErrSequenceMismatch.Error(),
		"certificate has expired - TLS handshake error: %v%s",
		"TLS handshake error: certificate has expired",
	} {
		l := newServerLog()
		var logger server.Logger = l
		logger.Errorf(client+text, []any{}...)                     // a bad line
		logger.Errorf(client+`"`+text+`" - %s: %d`, "too long", 1) // a connection's name
		logger.Errorf(client+"Publish Violation - %q", text)       // a subject
		if failure := l.writeFailure(); failure != "" {
			t.Errorf("counted as a write error: %s", failure)
		}
		if _, found := l.diverged.Load("KV_A"); found {
			t.Errorf("counted as a diverged bucket: %s", text)
		}
		if len(l.identity.Rejections()) > 0 {
			t.Errorf("counted as a rejected certificate: %s", text)
		}
	}
}

func TestOnlyASequenceMismatchMarksABucketAsDiverged(t *testing.T) {
	for cause, want := range map[error]bool{server.ErrSequenceMismatch: true, syscall.EIO: false} {
		l := newServerLog()
		l.Errorf("JetStream stream '%s > %s' critical write error: %v", datadir.AppAccount, "KV_A", cause)
		_, diverged := l.diverged.Load("KV_A")
		restarts := l.writeFailure() != ""
		if diverged != want || restarts == want {
			t.Errorf("%v: diverged is %v, restarts is %v", cause, diverged, restarts)
		}
	}
}
