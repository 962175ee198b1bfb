package virtual

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/demand"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/filter"
	"geomq/geo/group"
)

// A filtered fetch (group.Fetch) is a pull request with a filter, which ends with a group.Fetched instead of a status. It
// names a group instead of a stream, so its session reads the parts of all the group's logs. Teams may read different logs,
// and therefore have separate sessions.

// maxReadAhead limits the messages that a fetch pulls at once while none matches.
const maxReadAhead = 64

// fetch is the state of a request that is a filtered fetch.
type fetch struct {
	filter *filter.Filter // nil matches all messages
	result group.Fetched
	// waitUntil ends the wait for the first message. stopAt ends the pulling, and is zero until a message has arrived. A fetch
	// thus examines one batch even if it does not wait.
	waitUntil, stopAt time.Time
	// readAhead is the number of messages to pull. It grows to readAheadLimit while consecutive messages do not match.
	readAhead, readAheadLimit int
}

func (rl *relay) startFetch(name, inbox string, body []byte) error {
	r, err := parseFetch(inbox, body, time.Now())
	if err != nil {
		return err
	}
	g, parts := rl.fetchable(name, inbox)
	if len(parts) == 0 {
		return noGroupError(name)
	}
	r.Messages = min(r.Messages, g.MaxAckPending)
	if g.DeliveryLimit() != 1 { // otherwise returning the surplus raises the group's limit
		r.fetch.readAheadLimit = min(maxReadAhead, g.MaxAckPending)
	}
	for { // a session may close between the lookup and the call
		one, err := rl.openSession(fetchStream(inbox), name, nil)
		if err != nil {
			return err
		}
		if one.addFetch(r, g, parts) {
			return nil
		}
	}
}

func noGroupError(name string) error {
	return fmt.Errorf("there is no group %s, or you may not read its logs; see geomq group ls", name)
}

func parseFetch(inbox string, body []byte, now time.Time) (*request, error) {
	options, wait, err := group.ParseFetch(body)
	if err != nil {
		return nil, err
	}
	f := &fetch{waitUntil: now.Add(wait)}
	if options.Filter != "" {
		if f.filter, err = filter.Parse(options.Filter); err != nil {
			return nil, err
		}
	}
	return &request{Inbox: inbox, Arrived: now, Expires: f.waitUntil.Add(noWaitTimeout), Messages: options.Batch, fetch: f}, nil
}

// fetchable returns a group, and those of its parts that the subscriber of inbox may read.
func (rl *relay) fetchable(name, inbox string) (*group.Definition, []geo.CommitLog) {
	g := rl.catalog.Group(name)
	if g == nil {
		return nil, nil
	}
	hidden := func(part geo.CommitLog) bool { return !rl.broker.Reads(inbox, part.Stream()) }
	return g, slices.DeleteFunc(rl.catalog.GroupParts(g), hidden)
}

// fetchStream returns the placeholder under which the fetch sessions of an inbox's team are registered. No stream has
// such a name.
func fetchStream(inbox string) Stream {
	var team string
	if rest, ok := strings.CutPrefix(inbox, teamInboxes); ok {
		team, _, _ = strings.Cut(rest, ".")
	}
	return Stream{Name: "fetch." + team, Partial: true}
}

// servesFetches reports whether the session's requests are filtered fetches.
func (s *session) servesFetches() bool { return s.fetchInbox != "" }

// addFetch adds a filtered fetch. It returns false if the session is closed.
func (s *session) addFetch(r *request, g *group.Definition, parts []geo.CommitLog) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false
	}
	s.fetchInbox = r.Inbox
	s.resolved = true
	s.cfg.AckPolicy = server.AckExplicit
	s.setFetchable(g, parts)
	s.add(r)
	return true
}

func (s *session) setFetchable(g *group.Definition, parts []geo.CommitLog) {
	s.group = g
	s.pausedUntil = g.PausedUntil
	s.setParts(parts, g.Name)
}

// tickFetches follows changes of the group, its logs and the team's rights.
func (s *session) tickFetches() {
	g, parts := s.relay.fetchable(s.name, s.fetchInbox)
	if len(parts) == 0 {
		s.closeLocked(demand.ConsumerDeleted)
		return
	}
	s.setFetchable(g, parts)
}

// accepts reports whether a message matches the filter, and counts it.
func (f *fetch) accepts(m *message) bool {
	if f.stopAt.IsZero() {
		f.stopAt = time.Now()
		if f.stopAt.Before(f.waitUntil) {
			f.stopAt = f.waitUntil
		}
	}
	if f.filter == nil || f.filter.Matches(m.headerValue) {
		f.result.Entries++
		f.readAhead = 0
		return true
	}
	f.result.Passed++
	f.readAhead = min(f.readAhead+1, f.readAheadLimit)
	return false
}

func (m *message) headerValue(name string) (value string, ok bool) {
	found, ok := entry.Lookup(m.Header, name)
	return string(found), ok
}

// stopped reports whether no more messages are pulled for the fetch.
func (f *fetch) stopped(now time.Time) bool { return !f.stopAt.IsZero() && !now.Before(f.stopAt) }

// fetchExpired reports whether a fetch has run out of time, and has received the messages that were pulled for it.
func (s *session) fetchExpired(f *fetch, now time.Time) bool {
	if s.paused() {
		return !now.Before(f.waitUntil)
	}
	inFlight := func(src *source) bool { return src.call.messages > 0 && !src.call.sent.After(f.stopAt) }
	return f.stopped(now) && !slices.ContainsFunc(s.sources, inFlight)
}

// finalReply returns the body of the message that ends a fetch of a group, in place of a status.
func (f *fetch) finalReply(name, status string) []byte {
	switch status {
	case demand.ConsumerDeleted:
		f.result.Error = noGroupError(name).Error()
	case demand.MaxWaiting:
		f.result.Error = fmt.Sprintf("%d requests are already waiting at this broker: try again later", maxWaiting)
	}
	text, _ := json.Marshal(f.result) // plain data
	return text
}
