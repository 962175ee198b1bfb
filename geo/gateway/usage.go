package gateway

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"geomq/geo"
	"geomq/geo/schedule"
	"geomq/geo/serving"
)

// logSet is a set of logs, as their sorted names with spaces in between.
type logSet string

const (
	// allLogs is the logSet of a connection that the gateway cannot read.
	allLogs = logSet("")
	// noLogs is that of a connection that has not used any log. It may do so at any time, so all logs count for it too.
	noLogs = logSet(" ")
)

func (s logSet) names() (names []geo.LogName) {
	for name := range strings.FieldsSeq(string(s)) {
		names = append(names, geo.LogName(name))
	}
	return names
}

// logIndex finds the logs that a subject refers to. It is immutable.
type logIndex struct {
	names  map[string]string     // the log of each name and alias
	topics map[string][]logTopic // by their first token
	// complete is set once the logs of the gateway's region are included.
	complete bool
}

type logTopic struct {
	log   string
	topic geo.Topic
}

func newLogIndex(reports map[geo.Region]*serving.Report, home geo.Region) *logIndex {
	index := &logIndex{names: map[string]string{}, topics: map[string][]logTopic{}}
	index.complete = reports[home] != nil
	seen := map[logTopic]bool{}
	for _, report := range reports {
		for name, log := range report.Logs {
			index.names[string(name)] = string(name)
			for _, alias := range log.Aliases {
				index.names[alias] = string(name)
			}
			for _, topic := range log.Topics {
				first, _, _ := strings.Cut(string(topic), ".")
				if entry := (logTopic{string(name), topic}); !seen[entry] {
					seen[entry] = true
					index.topics[first] = append(index.topics[first], entry)
				}
			}
		}
	}
	return index
}

// These limit usage.early.
const (
	maxEarlySubjects = 64
	maxEarlyLength   = 256
)

// usage records the logs that a connection has published to, subscribed to, or named in an API request. It is not safe
// for concurrent use.
type usage struct {
	index *atomic.Pointer[logIndex] // the gateway's
	used  map[string]bool
	logs  logSet // the keys of used
	// early has the subjects that the client used before the index was complete. Clients connect as soon as a gateway
	// listens, and may not repeat those subjects for a long time.
	early map[string]bool
}

// note records the subject of a publish or a subscription.
func (u *usage) note(subject []byte) {
	if u.index == nil || bytes.HasPrefix(subject, []byte("$JS.ACK.")) {
		return
	}
	index := u.index.Load()
	if !index.complete && len(u.early) < maxEarlySubjects && len(subject) <= maxEarlyLength && !u.early[string(subject)] {
		if u.early == nil {
			u.early = map[string]bool{}
		}
		u.early[string(subject)] = true
	}
	first, rest, _ := bytes.Cut(subject, []byte("."))
	switch string(first) {
	case "$JS", "geomq", "GEOMQ":
		u.noteRequest(index, rest)
	case "*", ">":
		for _, topics := range index.topics {
			u.noteTopics(topics, subject)
		}
	default:
		u.noteTopics(index.topics[string(first)], subject)
	}
	if delayed, is := bytes.CutPrefix(subject, []byte(schedule.Before)); is {
		u.note(delayed)
	}
}

func (u *usage) noteTopics(topics []logTopic, subject []byte) {
	for _, t := range topics {
		if !u.used[t.log] && t.topic.Overlaps(geo.Topic(subject)) {
			u.add(t.log)
		}
	}
}

// noteRequest records the first token of an API subject that names a log or one of its streams.
func (u *usage) noteRequest(index *logIndex, subject []byte) {
	for token := range bytes.SplitSeq(subject, []byte(".")) {
		if bytes.ContainsRune(token, '@') {
			id, _ := geo.ParseCommitLog(string(token)) // zero for a client's own stream
			token = []byte(id.Log)
		}
		if log := index.names[string(token)]; log != "" {
			u.add(log)
			return
		}
	}
}

// isLog reports whether any region has a log with that name or alias.
func (u *usage) isLog(stream string) bool {
	return u.index != nil && u.index.Load().names[stream] != ""
}

// current returns the logs that the connection has used.
func (u *usage) current() logSet {
	for subject := range u.early {
		u.note([]byte(subject))
	}
	if len(u.early) > 0 && u.index.Load().complete {
		u.early = nil
	}
	return u.logs
}

func (u *usage) add(log string) {
	if u.used[log] {
		return
	}
	if u.used == nil {
		u.used = map[string]bool{}
	}
	u.used[log] = true
	u.logs = logSet(strings.Join(slices.Sorted(maps.Keys(u.used)), " "))
}

// logs returns the logs that the client has used.
func (s *session) logs() logSet {
	t := s.tracker.Load()
	if t == nil {
		return allLogs
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return cmp.Or(t.usage.current(), noLogs)
}
