package embedded

import (
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"sync"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/datadir"
	"geomq/geo/certs"
)

// The server's log quotes text that clients choose: bad lines, subjects and connection names. Some of that text is even
// part of the format, between the connection's address and the server's own words. A line is therefore recognized only
// by the start or the end of its format, never by its formatted text.

// The server logs one of these formats when it stops writing a stream, a consumer, a Raft log or the cluster state. It
// then stops responding until it is restarted. The log is the only in-process signal that covers all these cases.
const (
	streamWriteError   = "JetStream stream '%s > %s' critical write error: %v"
	consumerWriteError = "JetStream consumer '%s > %s > %s' critical write error: %v"
	metaWriteError     = "JetStream cluster meta group critical write error: %v"
)

// storeWriteError matches the remaining two formats, which include the name of a stream or a Raft group.
var storeWriteError = regexp.MustCompile(`^(Filestore \[\S*\]|RAFT \[\S* - \S*\]) Critical write error: %v$`)

// ownWriteError begins the formats with which geomq itself reports a write error through the server's log.
const ownWriteError = "critical write error: "

func isWriteError(format string) bool {
	switch format {
	case streamWriteError, consumerWriteError, metaWriteError:
		return true
	}
	return storeWriteError.MatchString(format) || strings.HasPrefix(format, ownWriteError)
}

var handshakeError = regexp.MustCompile(` - TLS (%s )?handshake error: %v%s$`)

// isHandshakeError reports whether a line is about a failed TLS handshake. A client's bad line can also end a format, but
// is logged without arguments.
func isHandshakeError(format string, args []any) bool {
	return len(args) > 0 && handshakeError.MatchString(format)
}

// recoveredNotice is logged by Start after the streams are recovered and before any port is opened.
const recoveredNotice = "Took %s to start JetStream"

// leaderNotice is logged by a stream's new leader before it subscribes to the stream's subjects. No lock of the stream is
// held.
const leaderNotice = "JetStream cluster new stream leader for '%s > %s'"

// sequenceMismatch detects a write error that a restart alone does not repair: a Raft log has a gap that does not follow
// the end of this server's copy.
func sequenceMismatch(format string, args []any) (id streamID, found bool) {
	if format != streamWriteError {
		return id, false
	}
	id = streamID{account: fmt.Sprint(args[0]), name: fmt.Sprint(args[1])}
	return id, strings.HasPrefix(fmt.Sprint(args[2]), server.ErrSequenceMismatch.Error())
}

const plaintextWarning = "Plaintext passwords detected, use nkeys or bcrypt"

const unverifiedRoutesWarning = "TLS certificate chain and hostname of solicited routes will not be verified. DO NOT USE IN PRODUCTION!"

// serverLog forwards the server's log to slog and records write errors and the last error. With a custom logger the
// server's Fatalf does not exit, so the last error is the only information about a failed start.
type serverLog struct {
	log *slog.Logger
	// identity, if not nil, is notified of clients whose certificates were rejected.
	identity *certs.Identity
	// recovered is called at recoveredNotice, and delays the server's start until it returns.
	recovered func()
	// leading is called at leaderNotice.
	leading func(account, stream string)
	// syncer records the server's failed syncs.
	syncer *datadir.Syncer

	mu      sync.Mutex // guards the fields below
	last    string     // the last error
	fatal   bool       // the server has logged a fatal error
	failure string     // the first line that reports a write error

	diverged   sync.Map // names of the buckets' streams that have a sequence mismatch
	mismatched sync.Map // the streamID of each other stream that has one
}

// slowConsumerNotice ends the format with which the server closes a connection, and drops the messages that wait for it.
const slowConsumerNotice = "Slow Consumer Detected: MaxPending of %d Exceeded"

func (l *serverLog) Noticef(format string, args ...any) {
	if strings.HasSuffix(format, slowConsumerNotice) {
		l.Warnf(format, args...)
		return
	}
	l.log.Debug(fmt.Sprintf(format, args...))
	if format == recoveredNotice && l.recovered != nil {
		l.recovered()
	}
	if format == leaderNotice && l.leading != nil {
		l.leading(fmt.Sprint(args[0]), fmt.Sprint(args[1]))
	}
}

func (l *serverLog) Debugf(format string, args ...any) {}
func (l *serverLog) Tracef(format string, args ...any) {}

func (l *serverLog) Warnf(format string, args ...any) {
	if format == plaintextWarning {
		return // they are derived, and stored only in a private file
	}
	if format == unverifiedRoutesWarning {
		return // certs.Identity.Routes verifies them in a callback
	}
	l.log.Warn(fmt.Sprintf(format, args...))
}

// routeError is normal while the brokers of a cluster start one after the other.
const routeError = "Error trying to connect to route (attempt %v): %v"

func (l *serverLog) Errorf(format string, args ...any) {
	if isExpectedRefusal(args) {
		return
	}
	text := l.recordError(fmt.Sprintf(format, args...))
	if format == routeError {
		l.log.Warn(text)
		return
	}
	if isHandshakeError(format, args) && l.identity.ObserveLogLine(text) {
		return // identity reports it once instead of at each attempt
	}
	l.log.Error(text)
	id, mismatch := sequenceMismatch(format, args)
	switch {
	case mismatch && id.account == datadir.AppAccount && strings.HasPrefix(id.name, "KV_"):
		// When the leader of an empty mirror skips to its source's first offset, the server does not inform
		// the followers. A bucket is rebuilt from its log instead, without a restart.
		l.diverged.Store(id.name, true)
	case mismatch:
		l.mismatched.Store(id, true)
		l.recordWriteFailure(text)
	case isWriteError(format):
		l.observeSyncFailure(args)
		l.recordWriteFailure(text)
	}
}

// observeSyncFailure passes the cause of a write error to the syncer.
func (l *serverLog) observeSyncFailure(args []any) {
	for _, arg := range args {
		if err, ok := arg.(error); ok {
			l.syncer.Observe(err)
		}
	}
}

func (l *serverLog) Fatalf(format string, args ...any) {
	l.log.Error(l.recordError(fmt.Sprintf(format, args...)), "fatal", true)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.fatal = true
}

func (l *serverLog) isFatal() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.fatal
}

func (l *serverLog) recordError(text string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.fatal {
		l.last = text
	}
	return text
}

// lastError returns the last error that the server logged.
func (l *serverLog) lastError() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.last == "" {
		return "no reason was logged"
	}
	return l.last
}

func (l *serverLog) recordWriteFailure(failure string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.failure == "" {
		l.failure = failure
	}
}

// writeFailure returns the first write error, or "".
func (l *serverLog) writeFailure() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.failure
}
