package virtual

import (
	"context"
	"encoding/json"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/cursors"
	"geomq/geo"
)

// A client recreates an ordered consumer with only a sequence, or with its first request if it has received nothing.
// Neither contains its start, and the broker that knew may have restarted. So the start is stored as a bookmark: in
// the metadata of an idle cursor on this region's first part. That is stored, shared between the brokers of a cluster, and
// deleted when it is no longer renewed.

const (
	metaStart = "geomq.start"
	// bookmarkThreshold exceeds the time that a client takes to notice that its consumer is gone.
	bookmarkThreshold = 2 * time.Minute
	bookmarkInterval  = 30 * time.Second
	// bookmarkRetry is the delay after a failure, as while a cluster elects the leader of the part.
	bookmarkRetry = time.Second
	// bookmarkDelay keeps short-lived consumers from leaving bookmarks behind.
	bookmarkDelay = 500 * time.Millisecond
	// bookmarkFilter matches no message.
	bookmarkFilter = "geomq.bookmark"
)

// bookmark is the value of metaStart.
type bookmark struct {
	Scope string     `json:"scope"`
	Start geo.Moment `json:"start"`
}

func bookmarkName(c *cursor) string { return "geomq-start-" + c.family.prefix }

// needsBookmark reports whether the bookmark of a consumer is due to be stored or renewed.
func (e *ephemeral) needsBookmark() bool {
	return e.cursor != nil && e.cursor.family.prefix != "" && e.start.saveDue()
}

// saveBookmark stores or renews a bookmark. After a failure, the consumer still resumes at this broker.
func (s *ephemerals) saveBookmark(ctx context.Context, stream *Stream, e *ephemeral) error {
	value, _ := json.Marshal(bookmark{Scope: e.cursor.family.scope, Start: e.start.current()}) // plain data
	ctx, cancel := context.WithTimeout(ctx, partTimeout)
	defer cancel()
	parts, err := s.reader.parts(stream)
	if err != nil {
		return err
	}
	cfg := server.ConsumerConfig{
		Name: bookmarkName(e.cursor), Description: "start of an ordered consumer of " + stream.Name, Metadata: map[string]string{metaStart: string(value)},
		DeliverPolicy: server.DeliverNew, FilterSubject: bookmarkFilter, InactiveThreshold: bookmarkThreshold,
		MaxDeliver: -1, MaxWaiting: server.JSWaitQueueDefaultMax,
	}
	_, _, err = s.reader.consumers.Define(ctx, parts[0], cursors.Definition{Config: cfg})
	return err
}

// loadBookmark returns the start that a consumer's predecessors have stored, or nil.
func (s *ephemerals) loadBookmark(ctx context.Context, part geo.CommitLog, c *cursor) *start {
	ctx, cancel := context.WithTimeout(ctx, partTimeout/2)
	defer cancel()
	info, err := s.reader.consumers.Info(ctx, part, bookmarkName(c))
	if err != nil {
		return nil
	}
	var b bookmark
	if json.Unmarshal([]byte(info.Config.Metadata[metaStart]), &b) != nil || b.Scope != c.family.scope {
		return nil
	}
	return newStart(b.Start)
}
