package embedded

import (
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"sync"

	"geomq/geo/certs"
	"geomq/internal/broker/datadir"
	"geomq/internal/broker/private"
)

// writeError occurs in every line that the server logs when it stops writing a stream, a consumer, a Raft log or the
// cluster state. The server then stops responding until it is restarted. The log is the only in-process signal that
// covers all these cases.
const writeError = "critical write error"

// recoveredNotice is logged by Start after the streams are recovered and before any port is opened.
const recoveredNotice = "Took %s to start JetStream"

// leaderNotice is logged by a stream's new leader before it subscribes to the stream's subjects. No lock of the stream is
// held.
const leaderNotice = "JetStream cluster new stream leader for '%s > %s'"

// divergedBucket matches a write error that no restart repairs. When the leader of an empty mirror skips to its source's
// first offset, nats-server 2.15.3 does not tell the followers. If a gap follows, they fail whenever they replay it.
var divergedBucket = regexp.MustCompile(`stream '` + datadir.AppAccount + ` > (KV_[^']+)' ` + writeError + `: expected sequence does not match store`)

// serverLog forwards the server's log to slog and records write errors and the last error. With a custom logger the
// server's Fatalf does not exit, so the last error is the only information about a failed start.
type serverLog struct {
	log *slog.Logger
	// identity, if not nil, is notified of clients whose certificates were rejected.
	identity *certs.Identity
	// recovered is called at recoveredNotice, and delays the server's start until it returns.
	recovered func()
	// leading is called at leaderNotice.
	leading func(stream string)
	// unloadable is Config.Unloadable.
	unloadable func(private.Warning)

	mu      sync.Mutex // guards the fields below
	last    string     // the last error
	fatal   bool       // the server has logged a fatal error
	failure string     // the first line that reports a write error

	diverged sync.Map // names of the streams that matched divergedBucket
}

func (l *serverLog) Noticef(format string, args ...any) {
	l.log.Debug(fmt.Sprintf(format, args...))
	if format == recoveredNotice && l.recovered != nil {
		l.recovered()
	}
	if format == leaderNotice && l.leading != nil && args[0] == datadir.AppAccount {
		l.leading(fmt.Sprint(args[1]))
	}
}

func (l *serverLog) Debugf(format string, args ...any) {}
func (l *serverLog) Tracef(format string, args ...any) {}

func (l *serverLog) Warnf(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if strings.Contains(text, "Plaintext passwords detected") {
		return // they are derived, and stored only in a private file
	}
	l.log.Warn(text)
	if warning, ok := private.ParseWarning(format, args); ok && l.unloadable != nil {
		l.unloadable(warning)
	}
}

func (l *serverLog) Errorf(format string, args ...any) {
	text := l.recordError(fmt.Sprintf(format, args...))
	if l.identity.ObserveLogLine(text) {
		return // identity reports it once instead of at each attempt
	}
	l.log.Error(text)
	if match := divergedBucket.FindStringSubmatch(text); match != nil {
		l.diverged.Store(match[1], true)
	} else if strings.Contains(strings.ToLower(text), writeError) {
		l.recordWriteFailure(text)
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
