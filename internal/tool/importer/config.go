package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/client"
	"geomq/geo"
)

// Policy selects how malformed lines are handled.
type Policy int

const (
	// Skip reports the line and continues.
	Skip Policy = iota
	// Stop ends the import at the line.
	Stop
)

// ParsePolicy reads "skip" or "stop". The error wraps ErrConfig.
func ParsePolicy(text string) (Policy, error) {
	switch text {
	case "skip":
		return Skip, nil
	case "stop":
		return Stop, nil
	}
	return Skip, fmt.Errorf("%w: %q is neither skip nor stop", ErrConfig, text)
}

// Format is an input format.
type Format string

const (
	// JSON is a sequence of objects: one per line, in arrays, indented, or concatenated.
	JSON Format = "json"
	// CSV has the column names in its first row. All values are strings.
	CSV Format = "csv"
)

const (
	defaultStallTimeout = time.Minute
	defaultWindow       = 4096
	defaultWindowBytes  = 16 << 20
	defaultReports      = 20
	defaultAckWait      = 5 * time.Second
)

// Config configures an import. URL, Input and Topic are required.
type Config struct {
	URL string
	// Find, if set, is called to look up a new URL while the current one is unreachable. It runs on a separate
	// goroutine.
	Find func(ctx context.Context) (url string, err error)
	// Input is the file. With Dedupe it is read twice, so an input that cannot seek is copied to a temporary file.
	Input io.Reader
	// Format defaults to JSON. Separator is the CSV column separator, which is detected if it is 0.
	Format    Format
	Separator rune
	// Topic is the topic to publish to. Key is a field name, or a dotted path such as "user.id". If it is set, the
	// field's value becomes the subject's last token (see client.Token), and the value of the log's key header if it
	// has one.
	Topic string
	Key   string
	// Stream is the log's stream, e.g. "ORDERS@us-east". If empty, the stream that stores Topic is used.
	Stream  string
	OnError Policy
	Dedupe  bool
	// FromLine is the first line to import. 0 and 1 both mean the first line.
	FromLine int
	// MaxLine is the maximum line length in bytes, excluding the line ending. The limits of the broker and the log
	// always apply; 0 adds no other.
	MaxLine int
	// Window and WindowBytes limit the unacknowledged data in flight. The defaults are 4,096 lines and 16 MiB.
	Window      int
	WindowBytes int
	// Patience is how long the import may make no progress before it fails, 60 s if 0. AckWait is how long it may
	// receive no acknowledgement before it reconnects, 5 s if 0.
	Patience time.Duration
	AckWait  time.Duration
	// MaxReports is the number of malformed lines that Result lists individually, 20 if 0.
	MaxReports int
	// Progress is called at most every 100 ms, and once at the end.
	Progress func(Progress)
	// OnAck is called for every acknowledged line, but not for lines that Dedupe skipped. duplicate is true if the log
	// already had the line.
	OnAck func(line int, offset geo.Offset, duplicate bool)
	// AckLog receives "<line> <offset>\n" for each call of OnAck, or "<line> <offset> <stream>\n" if the log has
	// several queues. Its last line may be incomplete if the process is killed.
	AckLog io.Writer
	Logger *slog.Logger
	// Options are additional connection options.
	Options []nats.Option
}

// validate checks c and fills in the defaults.
func (c *Config) validate() error {
	if c.Input == nil {
		return fmt.Errorf("%w: there is no input", ErrConfig)
	}
	if err := client.CheckTopic(c.Topic); err != nil {
		return fmt.Errorf("%w: %w", ErrConfig, err)
	}
	if c.FromLine < 0 || c.MaxLine < 0 || c.Window < 0 || c.WindowBytes < 0 {
		return fmt.Errorf("%w: a number is negative", ErrConfig)
	}
	if c.Format = cmp.Or(c.Format, JSON); c.Format != JSON && c.Format != CSV {
		return fmt.Errorf("%w: the format %q is neither json nor csv", ErrConfig, c.Format)
	}
	if strings.ContainsRune("\"\r\n\ufffd", c.Separator) {
		return fmt.Errorf("%w: %q can't separate columns", ErrConfig, c.Separator)
	}
	setDefault(&c.FromLine, 1)
	setDefault(&c.Window, defaultWindow)
	setDefault(&c.WindowBytes, defaultWindowBytes)
	setDefault(&c.MaxReports, defaultReports)
	setDefault(&c.Patience, defaultStallTimeout)
	setDefault(&c.AckWait, defaultAckWait)
	if c.Progress == nil {
		c.Progress = func(Progress) {}
	}
	if c.OnAck == nil {
		c.OnAck = func(int, geo.Offset, bool) {}
	}
	if c.AckLog == nil {
		c.AckLog = io.Discard
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return nil
}

func setDefault[T int | time.Duration](value *T, standard T) {
	if *value == 0 {
		*value = standard
	}
}

// IsUsage reports whether err is caused by an invalid Config, rather than by the input or the broker.
func IsUsage(err error) bool { return errors.Is(err, ErrConfig) }
