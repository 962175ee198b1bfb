package backup

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/schedule"
	"geomq/internal/node/messaging/groups/deadletters"
	"geomq/internal/node/messaging/view"
)

// Selection selects messages to erase. Exactly one of Subject and Offsets is set.
type Selection struct {
	// Part has the offsets. With a Subject, its Origin may be empty for all origins, and geo.SoleQueue stands for all queues and
	// the delayed messages. Its Log may then also be the stream of a bucket, such as KV_conf.
	Part    geo.CommitLog
	Subject geo.Topic
	Offsets geo.Ranges
	// Before, unless it is zero, spares the messages and dead letters that were stored at that time or later.
	Before time.Time
}

// key identifies the selection in a store, without revealing its subject.
func (s Selection) key() string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %s %s", s.Part, s.Subject, s.Offsets.List()))
	return hex.EncodeToString(sum[:12])
}

// names reports whether a log is that of the selection, under any of a bucket's homes.
func (s Selection) names(log geo.LogName) bool {
	bucket, _, isBucket := log.Bucket()
	return log == s.Part.Log || (isBucket && bucket.Stream() == string(s.Part.Log))
}

// includes reports whether the selection applies to the entries of a part.
func (s Selection) includes(id geo.CommitLog) bool {
	switch {
	case s.Subject == "", s.Part.Queue != geo.SoleQueue:
		return id == s.Part
	case s.Part.Origin != "" && id.Origin != s.Part.Origin:
		return false
	}
	return s.names(id.Log) || id.Log == s.Part.Log.DelayedLog()
}

// message describes a message at its position, as an entry or a copy of it shows it.
type message struct {
	part    geo.CommitLog
	offset  geo.Offset
	subject string
	// stored is the entry or the copy.
	stored *entry.Entry
}

func (s Selection) selects(m message) bool {
	isSpared := !s.Before.IsZero() && !m.stored.When().Before(s.Before)
	if isSpared || !s.includes(m.part) {
		return false
	}
	if s.Subject == "" {
		return s.Offsets.Contains(m.offset)
	}
	if subject, isPending := schedule.Subject(m.subject); isPending {
		return s.Subject.Matches(subject)
	}
	log, isDelayed := m.part.Log.CutDelayed()
	isOutcome := isDelayed && m.subject == schedule.Records(log)
	return !isOutcome && s.Subject.Matches(m.subject)
}

// Relative is another position of a selected message: the delayed message or the orphan from which it was published, or the
// corrupt entry that it replaces.
type Relative struct {
	Part   string     `json:"part"`
	Offset geo.Offset `json:"offset"`
	// Body is the digest of the body, or empty for any. A producer may have forwarded the header that names the position.
	Body string `json:"body,omitempty"`
}

func bodyDigest(e *entry.Entry) string {
	sum := sha256.Sum256(e.Body)
	return hex.EncodeToString(sum[:12])
}

// matcher finds the messages of a selection, and their copies.
type matcher struct {
	Selection
	// relatives has those found so far, in that order, and bodies has their digests by position.
	relatives []Relative
	bodies    map[position][]string
}

type position struct {
	part   geo.CommitLog
	offset geo.Offset
}

func (m *matcher) addRelative(r Relative) {
	id, err := geo.ParseCommitLog(r.Part)
	at := position{id, r.Offset}
	if err == nil && !slices.Contains(m.bodies[at], r.Body) {
		m.bodies[at] = append(m.bodies[at], r.Body)
		m.relatives = append(m.relatives, r)
	}
}

// concerns reports whether a part can have a selected message or a copy of one.
func (m *matcher) concerns(id geo.CommitLog) bool {
	return m.names(id.Log) || id.Log.Base() == m.Part.Log.Base()
}

// concernsStream is like concerns for the name of a log, a part or a view.
func (m *matcher) concernsStream(name string) bool {
	id, err := geo.ParseLogOrView(name)
	if err != nil {
		id.Log = geo.LogName(name)
	}
	return m.concerns(id)
}

// hasCopies reports whether the entries of a part are copies of messages at other positions.
func hasCopies(id geo.CommitLog) bool {
	_, isDeadLetters := id.Log.CutDeadLetter()
	return isDeadLetters || isView(id)
}

func isView(id geo.CommitLog) bool { return id.Origin == "all" }

// matches reports whether a canonical entry of a part must be erased. If so, it notes the entry's relatives.
func (m *matcher) matches(id geo.CommitLog, e *entry.Entry) bool {
	found := message{part: id, offset: e.Offset, subject: string(e.Subject), stored: e}
	isCovered := !isView(id) && m.covers(found)
	if !isCovered && hasCopies(id) {
		found = originalOf(found)
		isCovered = m.covers(found)
	}
	if isCovered {
		m.noteRelatives(found)
	}
	return isCovered
}

func (m *matcher) covers(found message) bool {
	if m.selects(found) {
		return true
	}
	bodies := m.bodies[position{found.part, found.offset}]
	return len(bodies) > 0 && (slices.Contains(bodies, "") || slices.Contains(bodies, bodyDigest(found.stored)))
}

// originalOf returns the message of which a view's entry or a dead letter is a copy. If it names no position, only a subject matches.
func originalOf(copied message) message {
	original := copied
	original.part.Log = copied.part.Log.Base()
	original.offset = 0
	if isView(copied.part) {
		if id, offset, err := view.Source(copied.stored); err == nil {
			original.part = id
			original.offset = offset
		}
		return original
	}
	from, subject := deadletters.Originals{}.Original(copied.stored)
	original.subject = subject
	stream, offset, _ := strings.Cut(from, "/")
	if at, isValid := parsePosition(stream, offset); isValid {
		original.part = at.part
		original.offset = at.offset
	}
	return original
}

// noteRelatives adds the positions from which a message was published, unless the selection has them anyway.
func (m *matcher) noteRelatives(found message) {
	note := func(stream, offset string) {
		at, isValid := parsePosition(stream, offset)
		earlier := message{part: at.part, offset: at.offset, subject: found.subject, stored: found.stored}
		if isValid && m.concerns(at.part) && !m.selects(earlier) {
			m.addRelative(Relative{Part: stream, Offset: at.offset, Body: bodyDigest(found.stored)})
		}
	}
	header := found.stored.Header
	if origin, offset, isDelivered := strings.Cut(string(entry.Value(header, schedule.Origin)), "/"); isDelivered { // us-east/17
		note(string(found.part.Log.DelayedLog())+"@"+origin, offset)
	}
	if fields := strings.Split(string(entry.Value(header, entry.Republished)), "/"); len(fields) >= 3 { // ORDERS@us-east/EPOCH/17
		note(fields[0], fields[2])
	}
}

func parsePosition(stream, offset string) (_ position, isValid bool) {
	id, badStream := geo.ParseCommitLog(stream)
	number, badOffset := strconv.ParseUint(offset, 10, 63)
	return position{id, geo.Offset(number)}, badStream == nil && badOffset == nil
}
