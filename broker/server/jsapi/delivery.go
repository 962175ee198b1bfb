package jsapi

import (
	"bytes"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo"
)

// Delivery is the metadata in a message's ack subject.
type Delivery struct {
	Count    uint64 // 1 for the first delivery of the message
	Stream   uint64 // sequence in the stream: the offset
	Consumer uint64 // sequence of the delivery, without gaps
	Time     int64  // storage time, in Unix nanoseconds
	Pending  uint64 // messages still to be delivered
}

var ackPrefix = []byte("$JS.ACK.")

// ParseDelivery parses
//
//	$JS.ACK.<stream>.<consumer>.<delivered>.<sseq>.<cseq>.<time>.<pending>
//
// or the newer format, which has <domain>.<account> before the stream and may have further tokens. It does not
// allocate.
func ParseDelivery(subject []byte) (d Delivery, ok bool) {
	rest, ok := bytes.CutPrefix(subject, ackPrefix)
	if !ok {
		return d, false
	}
	skip := 2 // stream, consumer
	switch tokens := bytes.Count(subject, dot) + 1; {
	case tokens == 9:
	case tokens >= 11:
		skip += 2
	default:
		return d, false
	}
	for range skip {
		_, rest = cutToken(rest)
	}
	var time uint64
	for _, field := range [...]*uint64{&d.Count, &d.Stream, &d.Consumer, &time, &d.Pending} {
		var token []byte
		token, rest = cutToken(rest)
		if *field, ok = Decimal(token); !ok {
			return d, false
		}
	}
	d.Time = int64(time)
	return d, d.Stream > 0 && d.Consumer > 0 && d.Time >= 0
}

var dot = []byte(".")

// cutToken is much faster than bytes.Cut for a token of a few bytes.
func cutToken(subject []byte) (token, rest []byte) {
	for i, c := range subject {
		if c == '.' {
			return subject[:i], subject[i+1:]
		}
	}
	return subject, nil
}

// Decimal parses a number of at most 19 digits.
func Decimal(token []byte) (n uint64, ok bool) {
	if len(token) == 0 || len(token) > 19 {
		return 0, false
	}
	for _, c := range token {
		if c < '0' || c > '9' {
			return 0, false
		}
		n = n*10 + uint64(c-'0')
	}
	return n, true
}

// Filters returns the filter subjects of a consumer, sorted.
func Filters(cfg *server.ConsumerConfig) (topics geo.Topics) {
	for _, subject := range append([]string{cfg.FilterSubject}, cfg.FilterSubjects...) {
		if subject != "" {
			topics = append(topics, geo.Topic(subject))
		}
	}
	slices.Sort(topics)
	return topics
}

// IsDeliveryOf reports whether a subject that ParseDelivery accepts belongs to that consumer.
func IsDeliveryOf(subject, stream, consumer string) bool {
	tokens := strings.Split(subject, ".")
	names := tokens[2:]
	if len(tokens) > 9 {
		names = tokens[4:]
	}
	return names[0] == stream && names[1] == consumer
}
