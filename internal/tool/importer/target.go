package importer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/client"
	"geomq/geo"
	"geomq/internal/logstream"
)

// target is the log to import into.
type target struct {
	// name is the log's stream, or the common name of its queues.
	name string
	// queues maps the log's streams to their last offsets at the start of the run. Most logs have one.
	queues map[string]geo.Offset
	// previous holds the streams that were written before a gateway switched to another region. Unacknowledged lines
	// can only come after these offsets.
	previous map[string]geo.Offset
	// window is the log's duplicate window.
	window time.Duration
	// limit is the maximum body size in bytes.
	limit int
	// keyHeader is the header that partitions the log, if any.
	keyHeader string
	// keyless is set if a resent line may go to another queue.
	keyless bool
}

// keylessDedupeWindow replaces the duplicate window for keyless lines in a log with several queues. A resent line may
// go to a queue that has not seen its ID, so the log is searched first; this bounds the age of that search.
const keylessDedupeWindow = 10 * time.Second

// findTarget looks up the log. The error wraps client.ErrNoLog or ErrLog.
func findTarget(ctx context.Context, nc *nats.Conn, js jetstream.JetStream, cfg *Config) (target, error) {
	subject := cfg.Topic
	if cfg.Key != "" {
		subject += ".*"
	}
	streams, err := streamsFor(ctx, js, cfg.Stream, subject)
	if errors.Is(err, client.ErrNoLog) { // a team does not see the logs that it may not read
		if denied := client.CheckRight(ctx, nc, subject); denied != nil {
			err = fmt.Errorf("%w: %w", ErrLog, denied)
		}
	}
	if err != nil {
		return target{}, err
	}
	t := target{name: streams[0].Config.Name, queues: map[string]geo.Offset{}}
	for _, info := range streams {
		c := &info.Config
		if !captures(logstream.Topics(c), subject) {
			return target{}, fmt.Errorf("%w: %s does not accept the subject %s in this region; connect to the log's origin", ErrLog, c.Name, subject)
		}
		t.queues[c.Name] = geo.Offset(info.State.LastSeq)
		t.window = c.Duplicates
		t.limit = lineLimit(int(nc.MaxPayload()), int(c.MaxMsgSize), cfg.MaxLine)
		if spread := logstream.Spread(c); spread.Several() {
			t.name = logstream.LogOf(c.Name)
			t.keyHeader = spread.Header
			if _, keyed := spread.Of(subject); !keyed && (cfg.Key == "" || spread.Header == "") {
				t.keyless = true
				t.window = min(t.window, keylessDedupeWindow)
			}
		}
	}
	return t, nil
}

// streamsFor returns the streams that may store subject: the named one, or the one that captures it, or the queues of a
// partitioned log.
func streamsFor(ctx context.Context, js jetstream.JetStream, name, subject string) ([]*jetstream.StreamInfo, error) {
	if name == "" {
		var err error
		name, err = js.StreamNameBySubject(ctx, subject)
		if errors.Is(err, jetstream.ErrStreamNotFound) {
			return queuesFor(ctx, js, subject)
		}
		if err != nil {
			return nil, explain(err, subject)
		}
	}
	stream, err := js.Stream(ctx, name)
	if err != nil {
		return nil, explain(err, name)
	}
	return []*jetstream.StreamInfo{stream.CachedInfo()}, nil
}

func queuesFor(ctx context.Context, js jetstream.JetStream, subject string) ([]*jetstream.StreamInfo, error) {
	var queues []*jetstream.StreamInfo
	all := js.ListStreams(ctx)
	for info := range all.Info() {
		if c := &info.Config; logstream.Spread(c).Several() && captures(logstream.Topics(c), subject) {
			queues = append(queues, info)
		}
	}
	if err := all.Err(); err != nil {
		return nil, explain(err, subject)
	}
	if len(queues) == 0 {
		return nil, client.NoLogFor(subject)
	}
	return queues, nil
}

// isLog reports whether the target is a log, and not a client's own stream.
func (t *target) isLog() bool { return strings.Contains(t.name, "@") }

func (t *target) has(stream string) bool {
	_, here := t.queues[stream]
	_, previous := t.previous[stream]
	return here || previous
}

func (t *target) sameStreams(as *target) bool {
	return maps.EqualFunc(t.queues, as.queues, func(geo.Offset, geo.Offset) bool { return true })
}

// sole reports whether all lines go to one stream.
func (t *target) sole() bool { return len(t.queues) == 1 && len(t.previous) == 0 }

// sameLog reports whether two streams belong to the same log, of any origin.
func sameLog(one, other string) bool {
	one, _, _ = strings.Cut(logstream.LogOf(one), "@")
	other, _, _ = strings.Cut(logstream.LogOf(other), "@")
	return one == other
}

func (t *target) leave(stream string, last geo.Offset) {
	if t.previous == nil {
		t.previous = map[string]geo.Offset{}
	}
	t.previous[stream] = last
}

// from returns the first offset of a queue at which a line in flight may be stored.
func (r *run) from(queue string) geo.Offset {
	if r.target.sole() {
		return r.flight.afterOffset() + 1
	}
	return r.target.queues[queue] + 1
}

// move switches to the target of a new connection, which through a gateway may be another region's log. Before lines
// are resent, they are searched for in both the new log and this region's replica of the previous one.
func (r *run) move(to target) {
	if to.sameStreams(&r.target) {
		return
	}
	to.previous = maps.Clone(r.target.previous)
	for queue := range r.target.queues {
		to.leave(queue, r.from(queue)-1)
	}
	for queue := range to.queues {
		if last, back := to.previous[queue]; back {
			to.queues[queue] = last
			delete(to.previous, queue)
		}
	}
	r.cfg.Logger.Info("import continues in another log", "log", to.name, "before", r.target.name)
	if !slices.Contains(strings.Split(r.result.Stream, ", "), to.name) {
		r.result.Stream += ", " + to.name
	}
	r.result.FirstOffset, r.result.LastOffset = 0, 0
	r.target = to
	r.flight.searched(time.Time{}) // the new log has never been searched
}

func explain(err error, what string) error {
	if errors.Is(err, jetstream.ErrStreamNotFound) {
		return client.NoLogFor(what)
	}
	return fmt.Errorf("%w: look up %s: %w", ErrLog, what, err)
}

func captures(subjects []string, subject string) bool {
	return slices.ContainsFunc(subjects, func(s string) bool { return geo.Topic(s).Matches(subject) })
}

// lineLimit returns the maximum body size that the broker, the log and the caller allow, after subtracting the header.
// Limits of 0 or less are ignored.
func lineLimit(payload, message, line int) int {
	limit := payload
	if message > 0 {
		limit = min(limit, message)
	}
	limit = max(limit-headerSize(), 0)
	if line > 0 {
		limit = min(limit, line)
	}
	return limit
}
