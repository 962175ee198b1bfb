package virtual

import (
	"context"
	"encoding/json"
	"maps"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/cursors"
	"geomq/geo"
)

// A client recreates an ordered consumer with only a sequence, or with its first request if it has received nothing.
// Neither contains its start, and the broker that knew may have restarted. So the start is stored as a bookmark: in
// the metadata of an idle cursor on this region's first part. That is stored, shared between the brokers of a cluster, and
// deleted when it is no longer renewed.
//
// Without its start, a consumer with the deliver policy "new" that has received nothing would miss messages. The node therefore
// also sends those bookmarks to the other regions and to slaves, which keep them in memory.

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
	// deliveryMargin is how long a new consumer's bookmark is sent in any case. Its first delivery may not reach the client.
	deliveryMargin = 30 * time.Second
	// maxReceivedBookmarks is the size of a generation of receivedBookmarks.
	maxReceivedBookmarks = 20 * maxEphemerals
)

// Bookmark is the start of an ordered consumer, and the value of metaStart.
type Bookmark struct {
	// Family is the prefix of the consumer's names, and Scope has its log and its filters.
	Family string     `json:"family,omitempty"`
	Scope  string     `json:"scope"`
	Start  geo.Moment `json:"start"`
}

func (e *ephemeral) bookmark() Bookmark {
	return Bookmark{Family: e.cursor.family.prefix, Scope: e.cursor.family.scope, Start: e.start.current()}
}

// startsNow reports whether e is an ordered consumer that its client would recreate with the deliver policy "new".
func (e *ephemeral) startsNow() bool {
	return e.cursor != nil && e.cursor.family.prefix != "" && e.cfg.DeliverPolicy == server.DeliverNew
}

// Bookmarks returns the bookmarks that other nodes need. The channel is closed when there may be another one.
func (s *Server) Bookmarks() (all []Bookmark, changed <-chan struct{}) {
	changed = s.ephemerals.started.Receive()
	for _, one := range s.sessions.all() {
		e := one.ephemeral
		if e == nil || !e.startsNow() {
			continue
		}
		one.mu.Lock()
		isIdle := one.delivered == 0
		one.mu.Unlock()
		if isIdle || time.Since(e.created) < deliveryMargin {
			all = append(all, e.bookmark())
		}
	}
	return all, changed
}

// AddBookmarks remembers the bookmarks of another node, in case their clients move to this broker.
func (s *Server) AddBookmarks(all []Bookmark) { s.ephemerals.received.add(all, time.Now()) }

// receivedBookmarks holds the bookmarks of other nodes in two generations. Each lasts for familyTimeout, or until it is full. The
// zero value is empty.
type receivedBookmarks struct {
	mu                sync.Mutex // guards the fields below
	current, previous map[family]geo.Moment
	begun             time.Time // the current generation
}

func (r *receivedBookmarks) add(all []Bookmark, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.current) >= maxReceivedBookmarks || now.Sub(r.begun) > familyTimeout {
		r.previous = r.current
		r.current = map[family]geo.Moment{}
		r.begun = now
	}
	for _, b := range all {
		r.current[family{prefix: b.Family, scope: b.Scope}] = b.Start
	}
}

// startOf returns the start of an ordered consumer, or nil.
func (r *receivedBookmarks) startOf(id family) *start {
	r.mu.Lock()
	defer r.mu.Unlock()
	m, found := r.current[id]
	if !found {
		m, found = r.previous[id]
	}
	if !found {
		return nil
	}
	m.Floors = maps.Clone(m.Floors) // a start modifies them
	return newStart(m)
}

func bookmarkName(c *cursor) string { return "geomq-start-" + c.family.prefix }

// needsBookmark reports whether the bookmark of a consumer is due to be stored or renewed.
func (e *ephemeral) needsBookmark() bool {
	return e.cursor != nil && e.cursor.family.prefix != "" && e.start.saveDue()
}

// saveBookmark stores or renews a bookmark. After a failure, the consumer still resumes at this broker.
func (s *ephemerals) saveBookmark(ctx context.Context, stream *Stream, e *ephemeral) error {
	value, _ := json.Marshal(e.bookmark()) // plain data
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
	var b Bookmark
	if json.Unmarshal([]byte(info.Config.Metadata[metaStart]), &b) != nil || b.Scope != c.family.scope {
		return nil
	}
	return newStart(b.Start)
}
