package rocketmq

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/schedule"
	"geomq/internal/admin/api"
	"geomq/internal/node/messaging/rocketmq/remoting"
)

const (
	// A search returns up to maxResults messages, and no more once it has maxResultBytes.
	maxResults, maxResultBytes = 64, 8 << 20
	// incompleteSearch begins the ID or the keys of the message that reports an incomplete search.
	incompleteSearch = "SEARCH_INCOMPLETE"

	propertyKeys = "KEYS"
)

// viewMessage returns the message at a location. A message that the user may not read is reported like one that does not exist.
func (a *adminAPI) viewMessage(ctx context.Context, at int64) *remoting.Command {
	offset, team := uint64(at)&(1<<40-1), a.session.team()
	for _, id := range a.logsWithMessages() {
		if location(id.Stream(), offset) != at {
			continue
		}
		e, err := a.node.Entry(ctx, id, geo.Offset(offset))
		if err != nil {
			continue
		}
		s := storedEntry(id, &e)
		subject, pending := schedule.Subject(s.subject)
		mayRead := team.Reads(id.Log) || (pending && team.Publishes(subject))
		if pending {
			s.subject = subject
		}
		if m := a.convertMessage(topicOfStored(id, s), id, s); m != nil && mayRead {
			m.Queue = a.queueID(m.Topic, id)
			return &remoting.Command{Body: m.Append(nil)}
		}
	}
	return failure(remoting.SystemError, "%s cannot read a message at offset %d for you: it has expired, is not replicated yet, or is in a log that you may not read", a.server.region, offset)
}

// queueID returns the ID under which a topic's consumers read a CommitLog, or 0 if they do not.
func (a *adminAPI) queueID(name string, id geo.CommitLog) int {
	t, err := lookupTopic(a.node, name)
	if err != nil {
		return 0
	}
	return max(slices.Index(t.readQueues(a.node, id.Origin), id), 0)
}

// logsWithMessages returns the CommitLogs to which the ID in a send result or a delivery can refer.
func (a *adminAPI) logsWithMessages() (all []geo.CommitLog) {
	for _, log := range a.node.Config().Logs {
		for _, name := range [...]geo.LogName{log.Name, log.Name.DelayedLog(), log.Name.DeadLetterLog()} {
			all = append(all, a.server.cfg.Admin.Parts(name)...)
		}
	}
	return all
}

// topicOfStored returns as much of a message's topic as fromLog needs.
func topicOfStored(id geo.CommitLog, s *stored) topic {
	if _, dead := id.Log.CutDeadLetter(); dead {
		consumers, _, _ := strings.Cut(s.header.get("Dead-Letter-Group"), groupSeparator)
		return topic{name: deadLetterPrefix + consumers, deadLetterGroups: consumers + groupSeparator}
	}
	name, _ := splitSubject(s.subject)
	return topic{name: fmt.Sprintf("%.*s", maxName, name)}
}

// storedEntry converts an entry. The result shares its body.
func storedEntry(id geo.CommitLog, e *entry.Entry) *stored {
	header := parseHeader(nil, string(e.Header))
	return &stored{stream: id.Stream(), offset: uint64(e.Offset), time: e.When(), subject: string(e.Subject), header: header, body: e.Body}
}

// convertMessage is like fromLog. It names the origin as the broker, by which tools look up a group's progress.
func (a *adminAPI) convertMessage(t topic, id geo.CommitLog, s *stored) *remoting.Message {
	m := fromLog(t, s)
	if m == nil {
		return nil
	}
	m.StoreHost = a.local
	if origin, err := netip.ParseAddrPort(a.server.routes.listeners()[id.Origin].address); err == nil {
		m.StoreHost = origin
	}
	return m
}

// search selects the messages of a topic and a period by one property.
type search struct {
	topic           string
	property, value string
	since, until    time.Time // zero if unlimited
	limit           int
}

func parseSearch(f remoting.Fields) search {
	s := search{topic: f["topic"], property: propertyKeys, value: f["key"], limit: int(min(max(f.Int("maxNum"), 1), maxResults))}
	switch {
	case f["_UNIQUE_KEY_QUERY"] == "true":
		s.property = propertyID
	case f["indexType"] == "T":
		s.property = propertyTag
	}
	if begin := f.Int("beginTimestamp"); begin > 0 {
		s.since = time.UnixMilli(min(begin, endOfTime.UnixMilli()))
	}
	if end := f.Int("endTimestamp"); end > 0 && end < endOfTime.UnixMilli() {
		s.until = time.UnixMilli(end + 1) // the request includes its end
	}
	return s
}

func (s search) matches(m *remoting.Message) bool {
	if s.property == propertyKeys {
		return slices.Contains(strings.Split(m.Properties[propertyKeys], " "), s.value)
	}
	return m.Properties[s.property] == s.value
}

// queryMessages searches the queues for which this listener answers. There is no index, so it scans them until ctx ends.
func (a *adminAPI) queryMessages(ctx context.Context, fields remoting.Fields) *remoting.Command {
	s := parseSearch(fields)
	found, err := a.findMessages(ctx, s)
	slices.SortFunc(found, func(x, y *remoting.Message) int { return y.Stored.Compare(x.Stored) })
	response := success(remoting.Fields{"indexLastUpdateTimestamp": itoa(time.Now().UnixMilli()), "indexLastUpdatePhyoffset": "0"})
	for _, m := range found[:min(len(found), s.limit)] {
		if len(response.Body) >= maxResultBytes {
			err = fmt.Errorf("the results exceed %d bytes; narrow the period", maxResultBytes)
			break
		}
		response.Body = m.Append(response.Body)
	}
	foundByID := s.property == propertyID && len(found) > 0
	if err != nil && !foundByID {
		response.Body = a.notice(s, err).Append(response.Body)
	}
	if len(response.Body) == 0 {
		return failure(remoting.NoMatch, "no message of %s in %s matches", s.topic, a.server.region)
	}
	return response
}

// notice returns a placeholder that matches a search, and says why the search is incomplete. The Java client reports
// every error response as "no message", which would deny that a message exists.
func (a *adminAPI) notice(s search, reason error) *remoting.Message {
	text := fmt.Sprintf("%s in %s: %.500s", incompleteSearch, a.server.region, reason)
	m := &remoting.Message{
		Topic: fmt.Sprintf("%.*s", maxName, s.topic), Properties: remoting.Fields{propertyID: text}, Body: []byte(text),
		QueueOffset: -1, Born: time.Now(), Stored: time.Now(), StoreHost: a.local,
	}
	m.Properties[s.property] = s.value
	if s.property == propertyID {
		m.Topic = incompleteSearch // the client does not compare it, and a tool must not resend this to the real topic
		m.Properties[propertyTag] = text
	}
	return m
}

// findMessages returns the matches, and an error if it has not searched everything.
func (a *adminAPI) findMessages(ctx context.Context, s search) (found []*remoting.Message, err error) {
	if strings.HasPrefix(s.topic, retryPrefix) {
		return nil, nil
	}
	t, refusal := a.readableTopic(s.topic)
	if refusal != nil {
		return nil, errors.New(refusal.Remark)
	}
	parts := a.ownParts(t)
	results, errs := make([][]*remoting.Message, len(parts)), make([]error, len(parts))
	var scans sync.WaitGroup
	for i, part := range parts {
		scans.Go(func() { results[i], errs[i] = a.scan(ctx, t, part, s) })
	}
	scans.Wait()
	found, err = slices.Concat(results...), cmp.Or(errs...)
	if err != nil && ctx.Err() != nil {
		return found, fmt.Errorf("the oldest messages were not reached in %v; narrow the period", requestTimeout)
	}
	if err != nil || len(found) > 0 {
		return found, err
	}
	for _, part := range parts {
		origin := part.id.Origin
		if origin != a.server.region && slices.Contains(a.node.Config().Regions, origin) && !a.available(origin) {
			return nil, fmt.Errorf("%s is unavailable, and may have messages that it has not replicated", origin)
		}
	}
	return nil, nil
}

// scan returns the matches in one part.
func (a *adminAPI) scan(ctx context.Context, t topic, part topicPart, s search) (found []*remoting.Message, err error) {
	_, filter := t.source(part.queue.ID)
	prefix := []byte(strings.TrimSuffix(filter, ">"))
	plain, escaped := []byte(s.value), []byte(url.QueryEscape(s.value))
	// The tag of a NATS client's message is in its subject, and its ID may be its position.
	inHeader := s.property != propertyTag && !strings.HasPrefix(s.value, part.id.Stream()+"/")
	size := 0
	for e, err := range a.server.cfg.Admin.Newest(ctx, api.TraceQuery{Stream: part.id.Stream(), Since: s.since, Until: s.until}) {
		if err != nil {
			return found, fmt.Errorf("read %s: %w", part.id, err)
		}
		if !bytes.HasPrefix(e.Subject, prefix) {
			continue
		}
		if inHeader && !bytes.Contains(e.Header, plain) && !bytes.Contains(e.Header, escaped) {
			continue
		}
		m := a.convertMessage(t, part.id, storedEntry(part.id, e))
		if m == nil || !s.matches(m) {
			continue
		}
		m.Queue = part.queue.ID
		m.Body = bytes.Clone(m.Body)
		found = append(found, m)
		size += len(m.Body)
		if len(found) == s.limit {
			break
		}
		if size >= maxResultBytes {
			return found, fmt.Errorf("the results exceed %d bytes; narrow the period", maxResultBytes)
		}
	}
	return found, nil
}
