package rocketmq

import (
	"bytes"
	"compress/zlib"
	cryptorand "crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"geomq/client"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/filter"
	"geomq/geo/group"
	"geomq/geo/schedule"
	"geomq/internal/node/messaging/rocketmq/remoting"
)

const (
	// headerProperties holds the properties that cannot be headers, URL-encoded.
	headerProperties = "Rmq-Properties"
	// headerOrigin holds a message's flag, its compression, and when and where it was sent.
	headerOrigin = schedule.RocketMQOrigin

	propertyID, propertyTag, propertyRequester = schedule.RocketMQKey, "TAGS", "REPLY_TO_CLIENT"
	// propertyTransaction makes a client send a message as the beginning of a transaction.
	propertyTransaction = "TRAN_MSG"
	// propertyImmunity is how long a transaction must not be checked.
	propertyImmunity = "CHECK_IMMUNITY_TIME_IN_SECONDS"
	// propertyRegion is the region that stored a message. The Java client traces only messages that have it.
	propertyRegion = "MSG_REGION"
)

// delayLevels are RocketMQ's default delays, from level 1.
var delayLevels = [...]time.Duration{
	time.Second, 5 * time.Second, 10 * time.Second, 30 * time.Second, time.Minute, 2 * time.Minute, 3 * time.Minute, 4 * time.Minute, 5 * time.Minute,
	6 * time.Minute, 7 * time.Minute, 8 * time.Minute, 9 * time.Minute, 10 * time.Minute, 20 * time.Minute, 30 * time.Minute, time.Hour, 2 * time.Hour,
}

func delayOf(level int64) time.Duration {
	return delayLevels[min(max(level, 1), int64(len(delayLevels)))-1]
}

// isReserved reports whether NATS, geomq or this package interprets a header.
func isReserved(name string) bool {
	for _, prefix := range [...]string{"Nats-", "Geomq-", "Gq-", "Rmq-", "Deliver-", "Dead-Letter-", "Later-"} {
		const lowerCase = 0x20
		if len(name) >= len(prefix) && name[0]|lowerCase == prefix[0]|lowerCase && strings.EqualFold(name[:len(prefix)], prefix) {
			return true
		}
	}
	for _, reserved := range [...]string{schedule.CommitHeader, schedule.DropHeader, schedule.Producer, schedule.Origin, "Status", "Description"} {
		if name == reserved {
			return true
		}
	}
	return false
}

// fitsHeader reports whether a property is unchanged after it was stored as a header.
func fitsHeader(name, value string) bool {
	for _, c := range []byte(name) {
		switch {
		case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', '0' <= c && c <= '9':
		case c != '-' && c != '_' && c != '.':
			return false
		}
	}
	for _, c := range []byte(value) {
		if c < ' ' || c == 0x7f {
			return false
		}
	}
	return name != "" && !isReserved(name) && value != "" && value == strings.TrimSpace(value)
}

// logMessage is a message as it is published.
type logMessage struct {
	subject string // without the prefix of a delayed message
	header  header
	body    []byte
	terms   client.DeliveryOptions
}

// isDeferred reports whether the message is delayed or transactional.
func (m *logMessage) isDeferred() bool { return m.terms != client.DeliveryOptions{} }

// toLog converts a message for publishing at an address. If producer is not empty, the message waits for that producer's commit.
func toLog(t *topic, at address, m *remoting.Message, producer string) logMessage {
	out := logMessage{subject: at.subject, header: make(header, 0, len(m.Properties)+2), terms: deliveryOptions(m.Properties, producer)}
	set := func(name, value string) { out.header = append(out.header, headerField{name, value}) }
	var others url.Values
	for name, value := range m.Properties {
		switch {
		case name == "WAIT" || name == "DELAY" || strings.HasPrefix(name, "TIMER_DEL"): // a consumer may send the message again
		case fitsHeader(name, value):
			set(name, value)
		case others == nil:
			others = url.Values{name: {value}}
		default:
			others.Set(name, value)
		}
	}
	if others != nil {
		set(headerProperties, others.Encode())
	}
	if t.spread.Header != "" && out.header.get(t.spread.Header) == "" {
		set(t.spread.Header, at.key)
	}
	if producer != "" {
		if seconds := m.Properties.Int(propertyImmunity); seconds > 0 {
			out.header.set(schedule.CheckAfter, itoa(min(seconds, maxMillis/1000))+"s")
		}
	}
	var compression int32
	out.body, compression = inflate(m)
	out.header.set(headerOrigin, formatOrigin(m, compression))
	// RocketMQ stores every send, and applications send one message object repeatedly. Its ID alone as the idempotency
	// key would drop such messages.
	if id := m.Properties[propertyID]; fitsHeader(propertyID, id) && len(id) <= maxName {
		out.header.set(entry.MessageID, withRandomSuffix(id))
	} else {
		out.header.set(entry.MessageID, cryptorand.Text())
	}
	return out
}

// formatOrigin returns the value of headerOrigin.
func formatOrigin(m *remoting.Message, compression int32) string {
	b := make([]byte, 0, 128)
	for _, n := range [...]int64{int64(m.Flag), int64(compression), m.Born.UnixMilli()} {
		b = strconv.AppendInt(b, n, 10)
		b = append(b, ' ')
	}
	return string(m.BornHost.AppendTo(b))
}

// withRandomSuffix appends a hyphen and 16 random hexadecimal digits to id.
func withRandomSuffix(id string) string {
	var random [8]byte
	binary.BigEndian.PutUint64(random[:], rand.Uint64())
	b := append(make([]byte, 0, 2*maxName), id...)
	b = append(b, '-')
	return string(hex.AppendEncode(b, random[:]))
}

// maxMillis bounds the times in properties. It is beyond any log's limit, and does not overflow a time.Duration.
const maxMillis = 1 << 42

func deliveryOptions(p remoting.Fields, producer string) client.DeliveryOptions {
	switch {
	case producer != "":
		return client.DeliveryOptions{Producer: namePart(producer)}
	case p.Int("DELAY") > 0:
		return client.DeliveryOptions{After: delayOf(p.Int("DELAY"))}
	case p.Int("TIMER_DELAY_SEC") > 0:
		return client.DeliveryOptions{After: time.Duration(min(p.Int("TIMER_DELAY_SEC"), maxMillis/1000)) * time.Second}
	case p.Int("TIMER_DELAY_MS") > 0:
		return client.DeliveryOptions{After: time.Duration(min(p.Int("TIMER_DELAY_MS"), maxMillis)) * time.Millisecond}
	case p.Int("TIMER_DELIVER_MS") > time.Now().UnixMilli():
		return client.DeliveryOptions{At: time.UnixMilli(min(p.Int("TIMER_DELIVER_MS"), maxMillis))}
	}
	return client.DeliveryOptions{}
}

// inflate returns the body to store, and its compression flags. NATS clients can read a zlib body up to maxInflated.
func inflate(m *remoting.Message) (body []byte, compression int32) {
	if m.SysFlag&remoting.Compressed == 0 {
		return m.Body, 0
	}
	if kind := m.SysFlag & remoting.CompressionMask; kind == 0 || kind == remoting.CompressionZlib {
		if r, err := zlib.NewReader(bytes.NewReader(m.Body)); err == nil {
			if plain, err := io.ReadAll(io.LimitReader(r, maxInflated+1)); err == nil && len(plain) <= maxInflated {
				return plain, 0
			}
		}
	}
	return m.Body, m.SysFlag & (remoting.Compressed | remoting.CompressionMask)
}

// location identifies a message by one number, which is the same in every region.
func location(stream string, offset uint64) int64 {
	return int64(crc32.ChecksumIEEE([]byte(stream))>>9)<<40 | int64(offset&locationOffsetMask)
}

const locationOffsetMask = 1<<40 - 1

// fromLog converts a message that any client has published. It returns nil if the message is not part of the topic.
func fromLog(t topic, s *stored) *remoting.Message { return new(converter).convert(&t, s) }

// converter converts stored messages, and reuses its memory. The zero value is ready to use.
type converter struct {
	message remoting.Message
	// stream is that of the last message. origin is its region, and base the location of its offset 0.
	stream, origin string
	base           int64
	// bornHost is the last sender's address, and bornText its form in a header.
	bornHost netip.AddrPort
	bornText string
}

// convert is like fromLog, but the result is valid only until the next call.
func (c *converter) convert(t *topic, s *stored) *remoting.Message {
	subject := s.subject
	if t.isDeadLetters() {
		name := s.header.get("Dead-Letter-Group")
		if !strings.HasPrefix(name, t.deadLetterGroups) || group.IsRetrySubject(name, subject) {
			return nil
		}
		subject = s.header.get(group.SubjectHeader)
	}
	if s.stream != c.stream {
		id, _ := geo.ParseCommitLog(s.stream)
		c.stream = s.stream
		c.origin = string(id.Origin)
		c.base = location(s.stream, 0)
	}
	m := &c.message
	*m = remoting.Message{
		Topic: t.name, Properties: c.properties(s.header), Body: s.body, Born: s.time, Stored: s.time,
		QueueOffset: int64(s.offset), Location: c.base | int64(s.offset&locationOffsetMask),
	}
	if t.isDeadLetters() {
		m.Properties["RETRY_TOPIC"], _ = splitSubject(subject)
	}
	if c.setOrigin(m, s.header.get(headerOrigin)) {
		return m
	}
	// A NATS client has published the message.
	if _, tag := splitSubject(subject); tag != "" {
		m.Properties[propertyTag] = tag
	}
	if m.Properties[propertyID] == "" {
		m.Properties[propertyID] = s.header.get(entry.MessageID)
	}
	if m.Properties[propertyID] == "" {
		m.Properties[propertyID] = s.stream + "/" + itoa(s.offset)
	}
	return m
}

// properties returns the properties of a message with these headers.
func (c *converter) properties(h header) remoting.Fields {
	properties := c.message.Properties
	if properties == nil || len(properties) > 64 { // a map stays slow once it has been large
		properties = remoting.Fields{}
	}
	clear(properties)
	for _, field := range slices.Backward(h) { // the first value of a header applies
		if !isReserved(field.name) {
			properties[field.name] = field.value
		}
	}
	if encoded := h.get(headerProperties); encoded != "" {
		others, _ := url.ParseQuery(encoded) // returns the valid pairs
		for name := range others {
			properties[name] = others.Get(name)
		}
	}
	delete(properties, propertyTransaction) // a consumer may forward the message
	properties[propertyRegion] = c.origin
	if properties[propertyRequester] != "" { // the reply goes to the topic CLUSTER_REPLY_TOPIC
		properties["CLUSTER"] = c.origin
	}
	return properties
}

// setOrigin sets the fields that headerOrigin holds, and reports whether its value has them.
func (c *converter) setOrigin(m *remoting.Message, value string) bool {
	var fields [4]string
	for i := range fields {
		fields[i], value, _ = strings.Cut(value, " ")
	}
	if slices.Contains(fields[:], "") || value != "" {
		return false
	}
	flag, _ := strconv.ParseInt(fields[0], 10, 32)
	compression, _ := strconv.ParseInt(fields[1], 10, 32)
	born, _ := strconv.ParseInt(fields[2], 10, 64)
	m.Flag = int32(flag)
	m.SysFlag = int32(compression) & (remoting.Compressed | remoting.CompressionMask)
	m.Born = time.UnixMilli(born)
	if fields[3] != c.bornText {
		c.bornText = strings.Clone(fields[3])
		c.bornHost, _ = netip.ParseAddrPort(fields[3])
	}
	m.BornHost = c.bornHost
	return true
}

// splitSubject returns the topic and the tag of a subject.
func splitSubject(subject string) (topic, tag string) {
	topic, tag, _ = strings.Cut(strings.TrimPrefix(subject, topicPrefix), ".")
	tag, _, _ = strings.Cut(tag, ".")
	if text, err := client.Untoken(tag); err == nil {
		tag = text
	}
	return topicOf(topic), tag
}

// selector reports whether a subscription includes a message with these properties.
type selector func(remoting.Fields) bool

// parseSelector parses the expression of a subscription: SQL92, or tags separated by "||".
func parseSelector(kind, expression string) (selector, error) {
	if kind == "SQL92" {
		f, err := filter.Parse(expression)
		if err != nil {
			return nil, err
		}
		return func(p remoting.Fields) bool {
			return f.Matches(func(name string) (string, bool) {
				value, ok := p[name]
				return value, ok
			})
		}, nil
	}
	if expression = strings.TrimSpace(expression); expression == "" || expression == "*" {
		return func(remoting.Fields) bool { return true }, nil
	}
	tags := map[string]bool{}
	for tag := range strings.SplitSeq(expression, "||") {
		if tag = strings.TrimSpace(tag); tag != "" {
			tags[tag] = true
		}
	}
	return func(p remoting.Fields) bool { return tags[p[propertyTag]] }, nil
}
