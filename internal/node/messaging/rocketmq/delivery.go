package rocketmq

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/geo/entry"
	"geomq/geo/group"
)

// stored is a message as it was published, and its position.
type stored struct {
	stream  string
	offset  uint64
	time    time.Time
	subject string
	header  header
	body    []byte
}

func (s *stored) size() int { return len(s.subject) + s.header.size() + len(s.body) }

// header lists the headers of a message. The values of one name are in their original order.
type header []headerField

type headerField struct{ name, value string }

// get returns the first value of a header, or "".
func (h header) get(name string) string {
	for _, field := range h {
		if field.name == name {
			return field.value
		}
	}
	return ""
}

func (h header) size() (n int) {
	for _, field := range h {
		n += len(field.name) + len(field.value)
	}
	return n
}

// set replaces the first value of a header, or adds it.
func (h *header) set(name, value string) {
	for i := range *h {
		if (*h)[i].name == name {
			(*h)[i].value = value
			return
		}
	}
	*h = append(*h, headerField{name, value})
}

func (h header) appendBlock(b []byte) []byte {
	b = append(b, entry.HeaderStart...)
	for _, field := range h {
		b = append(b, field.name...)
		b = append(b, ": "...)
		b = append(b, field.value...)
		b = append(b, "\r\n"...)
	}
	return append(b, "\r\n"...)
}

func (h header) asMap() nats.Header {
	decoded := make(nats.Header, len(h))
	for _, field := range h {
		decoded.Add(field.name, field.value)
	}
	return decoded
}

func headerOf(decoded nats.Header) header {
	h := make(header, 0, len(decoded))
	for name, values := range decoded {
		for _, value := range values {
			h = append(h, headerField{name, value})
		}
	}
	return h
}

// parseHeader appends the headers in a block to h. It reads the block as nats.go does, so a malformed one has no headers.
func parseHeader(h header, block string) header {
	rest, plain := strings.CutPrefix(block, entry.HeaderStart)
	if block == "" {
		return h
	}
	if !plain { // the first line has a status, or is malformed
		decoded, _ := nats.DecodeHeadersMsg([]byte(block))
		return append(h, headerOf(decoded)...)
	}
	start := len(h)
	for {
		line, next, terminated := strings.Cut(rest, "\n")
		line = strings.TrimSuffix(line, "\r")
		if terminated && line == "" {
			return h
		}
		name, value, valid := strings.Cut(line, ":")
		if !terminated || !valid {
			return h[:start]
		}
		for value != "" && (value[0] == ' ' || value[0] == '\t') {
			value = value[1:]
		}
		if name != "" {
			h = append(h, headerField{name, value})
		}
		rest = next
	}
}

// delivery is a message that a consumer has delivered.
type delivery struct {
	stored
	consumer, reply string
	count           int    // 1 for the first delivery of the message
	sequence        uint64 // numbers the deliveries of the consumer
	broker          string // the broker that has sent it in a pack, or ""
}

// setReply sets the reply subject, and the fields that it encodes:
//
//	$JS.ACK.<stream>.<consumer>.<count>.<offset>.<sequence>.<time>.<backlog>
func (d *delivery) setReply(reply string) error {
	rest, valid := strings.CutPrefix(reply, "$JS.ACK.")
	d.stream, rest, _ = strings.Cut(rest, ".")
	d.consumer, rest, _ = strings.Cut(rest, ".")
	var numbers [4]uint64
	for i := range numbers {
		token, next, _ := strings.Cut(rest, ".")
		n, err := strconv.ParseUint(token, 10, 64)
		valid = valid && err == nil
		numbers[i] = n
		rest = next
	}
	if !valid || rest == "" || strings.Contains(rest, ".") {
		return fmt.Errorf("%q is not the reply subject of a delivery", reply)
	}
	d.reply = reply
	d.count = int(numbers[0])
	d.offset = numbers[1]
	d.sequence = numbers[2]
	d.time = time.Unix(0, int64(numbers[3]))
	return nil
}

// deliveriesOf returns the deliveries in a pack, or the single one that any other message is.
func deliveriesOf(m *nats.Msg) ([]delivery, error) {
	broker, isPack := group.ParsePackReply(m.Reply)
	if !isPack {
		single := []delivery{{stored: stored{subject: m.Subject, header: headerOf(m.Header), body: m.Data}}}
		return single, single[0].setReply(m.Reply)
	}
	count, err := countPacked(m.Data)
	if err != nil {
		return nil, err
	}
	deliveries := make([]delivery, count)
	headers := make(header, 0, usualHeaders*count)
	rest := m.Data
	for i := range deliveries {
		var packed group.Packed
		packed, rest, _ = group.CutPacked(rest) // countPacked has checked it
		start := len(headers)
		headers = parseHeader(headers, string(packed.Header))
		d := &deliveries[i]
		d.stored = stored{subject: string(packed.Subject), header: headers[start:], body: packed.Body}
		d.broker = broker
		if err := d.setReply(string(packed.Reply)); err != nil {
			return nil, err
		}
	}
	return deliveries, nil
}

// usualHeaders is the number of headers of a RocketMQ message that has a tag and a key.
const usualHeaders = 5

func countPacked(pack []byte) (count int, err error) {
	for ; len(pack) > 0 && err == nil; count++ {
		_, pack, err = group.CutPacked(pack)
	}
	return count, err
}
