package gossip

import (
	"context"
	"log"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"time"
)

// logBridge is an io.Writer that forwards memberlist's log to slog. Errors and warnings become rate-limited warnings,
// and the rest debug messages.
type logBridge struct {
	log    *slog.Logger
	limit  *limiter
	silent atomic.Bool // set by Close, while memberlist is still shutting down
	// otherKey is the last sender that did not use our key, or nil.
	otherKey atomic.Pointer[refused]
}

type refused struct {
	host string
	at   time.Time
}

func newLogBridge(log *slog.Logger) *logBridge {
	return &logBridge{log: log, limit: newLimiter()}
}

func (b *logBridge) logger() *log.Logger { return log.New(b, "", 0) }

// Write handles one line, e.g. "[ERR] memberlist: Decrypt packet failed: … from=192.0.2.1:7946".
func (b *logBridge) Write(line []byte) (int, error) {
	if !b.silent.Load() {
		b.handle(strings.TrimSpace(string(line)))
	}
	return len(line), nil
}

func (b *logBridge) handle(line string) {
	level, text := splitLevel(line)
	what := classify(text)
	if level == slog.LevelDebug || what.expected {
		b.log.Debug("gossip", "detail", text)
		return
	}
	detail, from, _ := strings.Cut(text, " from=")
	if what.message == otherKey {
		host, _, _ := net.SplitHostPort(from)
		b.otherKey.Store(&refused{host, time.Now()})
	}
	b.warn(what.cause, what.message, "detail", detail, "from", from)
}

// warn logs a cause unless it was logged within the last minute.
func (b *logBridge) warn(cause, message string, attrs ...any) {
	ok, suppressed := b.limit.allow(cause, time.Now())
	if !ok {
		return
	}
	if suppressed > 0 {
		attrs = append(attrs, "withheld", suppressed)
	}
	b.log.Log(context.Background(), slog.LevelWarn, message, attrs...)
}

// splitLevel strips the level and the "memberlist:" prefix from a line.
func splitLevel(line string) (slog.Level, string) {
	level := slog.LevelWarn
	if rest, ok := strings.CutPrefix(line, "["); ok {
		word, rest, _ := strings.Cut(rest, "]")
		line = strings.TrimSpace(rest)
		if word == "DEBUG" || word == "INFO" {
			level = slog.LevelDebug
		}
	}
	return level, strings.TrimSpace(strings.TrimPrefix(line, "memberlist:"))
}

// finding is the classification of a memberlist log line.
type finding struct {
	cause, message string
	expected       bool // normal when a node dies or restarts; the view change is logged instead
}

const (
	otherKey      = "gossip refused: it is not encrypted with our key; give all nodes of all regions the same key, and restrict access to the port"
	foreignSender = "gossip refused: the sender is not a geomq node"
)

// findings classifies known lines by substring.
var findings = []struct {
	part string
	finding
}{
	{"Decrypt packet failed", finding{cause: "key", message: otherKey}},
	{"keys could decrypt", finding{cause: "key", message: otherKey}},
	{"is configured but remote state is not encrypted", finding{cause: "key", message: otherKey}},
	{"is encrypted and encryption is not configured", finding{cause: "key", message: otherKey}},
	{"unacceptable label", finding{cause: "label", message: foreignSender}},
	{"Got ping for unexpected node", finding{expected: true}},
	{"Push/Pull with", finding{expected: true}},
	{"Failed fallback TCP ping", finding{expected: true}},
	{"Failed to send", finding{expected: true}},
	{"Failed to forward", finding{expected: true}},
}

// classify returns the finding for a line. The cause of an unknown line is its first words, which are constant in
// memberlist's formats.
func classify(text string) finding {
	for _, known := range findings {
		if strings.Contains(text, known.part) {
			return known.finding
		}
	}
	words := strings.Fields(text)
	return finding{cause: strings.Join(words[:min(3, len(words))], " "), message: "gossip error"}
}
