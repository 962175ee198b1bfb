package later

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"geomq/geo"
)

// Before stands in front of the subject under which a message is to come: who publishes to later.orders.paid has it
// wait.
const Before = "later."

// stored stands in front of the name of a log where its messages wait, message or record behind that.
const stored, message, record = "geomq.later.", ".message.", ".record"

// Topic is under which subjects messages for a log wait. Only geomq writes there.
func Topic(log geo.LogName) geo.Topic { return geo.Topic(stored + string(log) + ".>") }

// Waits is under which subject a message waits that is to come under another one.
func Waits(log geo.LogName, subject string) string { return stored + string(log) + message + subject }

// Records is under which subject a log's records are stored.
func Records(log geo.LogName) string { return stored + string(log) + record }

// Subject is under which a message is to come that waits under another one; false for what is no message.
func Subject(waits string) (string, bool) {
	rest, _ := strings.CutPrefix(waits, stored)
	log, subject, is := strings.Cut(rest, message)
	return subject, is && len(rest) < len(waits) && !strings.Contains(log, ".")
}

// Headers of messages that are published there.
const (
	// DeliverAt is a moment by RFC 3339, DeliverAfter a time such as 30s or 2d.
	DeliverAt    = "Deliver-At"
	DeliverAfter = "Deliver-After"
	// DeliverOn is OnCommit for a message that waits for its Producer's word.
	DeliverOn = "Deliver-On"
	Producer  = "Producer"
	OnCommit  = "commit"
	// Retried, with any value, marks a message that an earlier attempt may have stored in another region.
	Retried = "Later-Retry"

	// SayCommit and SayDrop name a message that waits, as its acknowledgement does, and have no message of their own.
	SayCommit = "Commit"
	SayDrop   = "Drop"
)

// Origin is the header by which a message that has waited tells where, e.g. "us-east/17".
const Origin = "Later"

// ErrTerms goes to producers of whose messages nobody knows until when they wait; the text says what to change.
var ErrTerms = errors.New("the message can't wait so")

// Terms say until when a message waits: exactly one of At, After and Producer.
type Terms struct {
	At    time.Time
	After time.Duration
	// Producer is whom to ask for a commit.
	Producer string
}

// ParseTerms reads a message's headers; value is that of one, or nothing. The error wraps ErrTerms.
func ParseTerms(value func(name string) string) (t Terms, err error) {
	at, after, on := value(DeliverAt), value(DeliverAfter), value(DeliverOn)
	switch {
	case at != "" && after == "" && on == "":
		if t.At, err = time.Parse(time.RFC3339, at); err != nil {
			return t, fmt.Errorf("%w: %s is %.60q, which is no moment like 2026-12-24T18:00:00Z", ErrTerms, DeliverAt, at)
		}
	case after != "" && at == "" && on == "":
		if t.After, err = span(after); err != nil || t.After < 0 {
			return t, fmt.Errorf("%w: %s is %.60q, which is no time like 30s, 90m or 2d", ErrTerms, DeliverAfter, after)
		}
	case on != "" && at == "" && after == "":
		t.Producer = value(Producer)
		if on != OnCommit {
			return t, fmt.Errorf("%w: %s is %.60q, and can only be %s", ErrTerms, DeliverOn, on, OnCommit)
		}
		if err := CheckProducer(t.Producer); err != nil {
			return t, err
		}
	default:
		return t, fmt.Errorf("%w: give it one of the headers %s, %s and %s", ErrTerms, DeliverAt, DeliverAfter, DeliverOn)
	}
	return t, nil
}

// span is a time.Duration, or a number of days.
func span(text string) (time.Duration, error) {
	if days, cut := strings.CutSuffix(text, "d"); cut {
		n, err := strconv.ParseUint(days, 10, 16)
		return time.Duration(n) * 24 * time.Hour, err
	}
	return time.ParseDuration(text)
}

// CheckProducer refuses what can't be a producer's name, which is one token of a subject; the error wraps ErrTerms.
func CheckProducer(name string) error {
	topic, err := geo.ParseTopic("x." + name)
	if err != nil || strings.ContainsAny(string(topic[2:]), ".*>") || len(name) > 100 {
		return fmt.Errorf("%w: %s is %.60q, and has to be a name of one word, by which to ask for the commit", ErrTerms, Producer, name)
	}
	return nil
}

// Hold is the record of a message with these terms that was stored at a moment.
func (t Terms) Hold(stored time.Time) Record {
	r := Record{Word: Hold, At: stored, Due: t.At}
	if t.Producer != "" {
		r.Half, r.Due = true, stored.Add(AskAfter)
	} else if t.At.IsZero() {
		r.Due = stored.Add(t.After)
	}
	return r
}

// Check refuses what would wait longer than most; the error wraps ErrTerms.
func (t Terms) Check(now time.Time, most time.Duration) error {
	if wait := max(t.After, t.At.Sub(now)); wait > most {
		return fmt.Errorf("%w: it would wait for %s, and the log allows %s (option later)", ErrTerms, wait.Round(time.Second), most)
	}
	return nil
}

// Asks stands in front of producers' names where they are asked about their messages.
const Asks = "later-ask."

// AskSubject is where a producer is asked about its messages.
func AskSubject(producer string) string { return Asks + producer }

// Question is what a producer is asked, as JSON. It answers with OnCommit or "drop".
type Question struct {
	// Message names it as its acknowledgement did, e.g. "SHOP-LATER@us-east/17".
	Message string `json:"message"`
	// Subject is under which it is to come, ID its Nats-Msg-Id.
	Subject string `json:"subject"`
	ID      string `json:"id,omitempty"`
	// Times is how often it was asked before.
	Times int `json:"times,omitempty"`
}

// Answer is what a client hears that said Commit or Drop, as JSON.
type Answer struct {
	Message string `json:"message,omitempty"`
	// Outcome is what has become of it: Sent, Dropped or Lapsed.
	Outcome Word `json:"outcome,omitempty"`
	// Error says why there is none, as JetStream does.
	Error *Refusal `json:"error,omitempty"`
}

// Refusal has the form of JetStream's errors, so that clients which publish understand it.
type Refusal struct {
	Code        int    `json:"code"`
	ErrCode     uint16 `json:"err_code"`
	Description string `json:"description"`
}

// Codes of refusals that nats-server doesn't use.
const (
	CodeTerms   = 19410 // the terms or the name can't be understood
	CodeTooMany = 19411 // too many messages wait
	CodeClosed  = 19412 // the log takes nothing now
	CodeUnknown = 19413 // no such message waits
	CodeUnheard = 19414 // what became of it is not known yet
	CodeDropped = 19415 // the id belongs to a message that was dropped
)
