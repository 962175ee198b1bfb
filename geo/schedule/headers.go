package schedule

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"geomq/geo"
)

// Before is the subject prefix for delayed messages: a message published to later.orders.paid is delivered later to
// orders.paid.
const Before = "later."

// Stored subjects consist of stored, the log's name, and message or record.
const stored, message, record = "geomq.later.", ".message.", ".record"

// Topic returns the subjects of a log's pending messages and records. Only geomq publishes to them.
func Topic(log geo.LogName) geo.Topic { return geo.Topic(stored + string(log) + ".>") }

// PendingSubject returns the subject under which a message for subject is stored while it is pending.
func PendingSubject(log geo.LogName, subject string) string {
	return stored + string(log) + message + subject
}

// PendingTopic returns the stored subjects of the pending messages, of any log, whose subjects match topic.
func PendingTopic(topic geo.Topic) geo.Topic { return stored + "*" + message + topic }

// Records returns the subject of a log's records.
func Records(log geo.LogName) string { return stored + string(log) + record }

// Subject is the inverse of PendingSubject. It reports false if waits is not the subject of a pending message.
func Subject(waits string) (string, bool) {
	rest, _ := strings.CutPrefix(waits, stored)
	log, subject, is := strings.Cut(rest, message)
	return subject, is && len(rest) < len(waits) && !strings.Contains(log, ".")
}

// Headers of messages published with the prefix Before.
const (
	// DeliverAt is an RFC 3339 time, and DeliverAfter a duration such as 30s or 2d.
	DeliverAt    = "Deliver-At"
	DeliverAfter = "Deliver-After"
	// DeliverOn is set to OnCommit for a transactional message, which waits for its Producer's decision.
	DeliverOn = "Deliver-On"
	Producer  = "Producer"
	OnCommit  = "commit"
	// CheckAfter is a duration before which the Producer of a transactional message is not queried.
	CheckAfter = "Deliver-Check-After"
	// Retried, with any value, marks a message that an earlier attempt may have stored in another region.
	Retried = "Later-Retry"

	// CommitHeader and DropHeader refer to a pending message by the stream and sequence of its acknowledgement. A publish
	// with either header carries no message of its own.
	CommitHeader = "Commit"
	DropHeader   = "Drop"
)

// Origin is the header of a delivered message that identifies the pending message, e.g. "us-east/17".
const Origin = "Later"

// ErrOptions indicates invalid delivery headers.
var ErrOptions = errors.New("invalid delivery options")

// Options are a message's delivery options. Exactly one of At, After and Producer is set.
type Options struct {
	At    time.Time
	After time.Duration
	// Producer is the name of the producer to query for a commit.
	Producer string
	// CheckAfter postpones the first query, if it is longer than the default delay.
	CheckAfter time.Duration
}

// ParseOptions parses a message's headers. value returns a header's value, or "". The error wraps ErrOptions.
func ParseOptions(value func(name string) string) (t Options, err error) {
	at := value(DeliverAt)
	after := value(DeliverAfter)
	on := value(DeliverOn)
	switch {
	case at != "" && after == "" && on == "":
		if t.At, err = time.Parse(time.RFC3339, at); err != nil {
			return t, fmt.Errorf("%w: %s is %.60q, which is not a time like 2026-12-24T18:00:00Z", ErrOptions, DeliverAt, at)
		}
	case after != "" && at == "" && on == "":
		if t.After, err = parseDelay(after); err != nil || t.After < 0 {
			return t, fmt.Errorf("%w: %s is %.60q, which is not a duration like 30s, 90m or 2d", ErrOptions, DeliverAfter, after)
		}
	case on != "" && at == "" && after == "":
		t.Producer = value(Producer)
		if on != OnCommit {
			return t, fmt.Errorf("%w: %s is %.60q, and can only be %s", ErrOptions, DeliverOn, on, OnCommit)
		}
		if err := CheckProducer(t.Producer); err != nil {
			return t, err
		}
		if check := value(CheckAfter); check != "" {
			t.CheckAfter, err = parseDelay(check)
			if err != nil || t.CheckAfter < 0 {
				return t, fmt.Errorf("%w: %s is %.60q, which is not a duration like 30s, 90m or 2d", ErrOptions, CheckAfter, check)
			}
		}
	default:
		return t, fmt.Errorf("%w: set exactly one of the headers %s, %s and %s", ErrOptions, DeliverAt, DeliverAfter, DeliverOn)
	}
	return t, nil
}

// parseDelay parses a time.Duration or a number of days.
func parseDelay(text string) (time.Duration, error) {
	if days, cut := strings.CutSuffix(text, "d"); cut {
		n, err := strconv.ParseUint(days, 10, 16)
		return time.Duration(n) * 24 * time.Hour, err
	}
	return time.ParseDuration(text)
}

// CheckProducer returns an error wrapping ErrOptions unless name is a single subject token.
func CheckProducer(name string) error {
	topic, err := geo.ParseTopic("x." + name)
	if err != nil || strings.ContainsAny(string(topic[2:]), ".*>") || len(name) > 100 {
		return fmt.Errorf("%w: %s is %.60q, but must be a single subject token at which the producer answers commit queries", ErrOptions, Producer, name)
	}
	return nil
}

// Check returns an error wrapping ErrOptions if the delay exceeds limit.
func (t Options) Check(now time.Time, limit time.Duration) error {
	if wait := max(t.After, t.CheckAfter, t.At.Sub(now)); wait > limit {
		return fmt.Errorf("%w: the delay is %s, but the log allows at most %s (option later)", ErrOptions, wait.Round(time.Second), limit)
	}
	return nil
}

// CheckPrefix is the subject prefix of commit queries.
const CheckPrefix = "later-ask."

// CheckSubject returns the subject at which a producer receives commit queries.
func CheckSubject(producer string) string { return CheckPrefix + producer }

// TransactionCheck is the JSON body of a commit query. The producer replies with OnCommit or "drop".
type TransactionCheck struct {
	// Message identifies the message as its acknowledgement did, e.g. "SHOP-LATER@us-east/17".
	Message string `json:"message"`
	// Subject is its destination subject, and ID its Nats-Msg-Id.
	Subject string `json:"subject"`
	ID      string `json:"id,omitempty"`
	// Times is the number of earlier queries.
	Times int `json:"times,omitempty"`
}

// Answer is the JSON response to a Commit or Drop.
type Answer struct {
	Message string `json:"message,omitempty"`
	// Outcome is Sent, Dropped or Lapsed.
	Outcome Kind `json:"outcome,omitempty"`
	// Error is set instead of Outcome if the request failed.
	Error *Refusal `json:"error,omitempty"`
}

// Refusal is an error in JetStream's format, which publishing clients understand.
type Refusal struct {
	Code        int    `json:"code"`
	ErrCode     uint16 `json:"err_code"`
	Description string `json:"description"`
}

// Error codes, chosen not to collide with those of nats-server.
const (
	CodeOptions        = 19410 // invalid options or message reference
	CodeTooMany        = 19411 // too many pending messages
	CodeClosed         = 19412 // the log does not accept writes now
	CodeUnknown        = 19413 // no such pending message
	CodeOutcomePending = 19414 // the outcome is not known yet
	CodeDropped        = 19415 // the id belongs to a message that was dropped
)
