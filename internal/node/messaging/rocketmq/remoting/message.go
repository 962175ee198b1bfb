package remoting

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"net/netip"
	"strings"
	"time"
)

const (
	// MaxProperties is the largest size of a message's encoded properties. Their length is a signed 16-bit number.
	MaxProperties = 1<<15 - 1
	// MaxBatch is the largest number of messages in a batch.
	MaxBatch = 10_000

	messageMagic = 0xdaa320a7
)

// Bits and bit fields of Message.SysFlag.
const (
	Compressed       = 0x1
	CompressionMask  = 0x700 // zlib if 0
	CompressionZlib  = 0x300
	TransactionMask  = 0xc
	TransactionBegun = 0x4
	TransactionDone  = 0x8
	TransactionUndo  = 0xc
)

// Message is a message as clients send and receive it.
type Message struct {
	Topic      string
	Properties Fields
	Body       []byte
	// Flag belongs to the application, and SysFlag to the protocol.
	Flag, SysFlag int32
	Queue         int
	// QueueOffset is the position in the queue. Location is what RocketMQ calls the commit log offset.
	QueueOffset, Location int64
	// Retries is the number of earlier deliveries that have failed.
	Retries             int
	Born, Stored        time.Time
	BornHost, StoreHost netip.AddrPort
}

// ParseProperties decodes the properties of a message.
func ParseProperties(text string) Fields {
	properties := Fields{}
	addProperties(properties, text)
	return properties
}

func addProperties(properties Fields, text string) {
	for pair := range strings.SplitSeq(text, "\x02") {
		if name, value, ok := strings.Cut(pair, "\x01"); ok {
			properties[name] = value
		}
	}
}

// appendProperties appends properties and their length. It omits those that cannot be encoded, because they would
// corrupt the following messages.
func appendProperties(b []byte, properties Fields) []byte {
	b = append(b, 0, 0)
	start := len(b)
	for name, value := range properties {
		if len(b)-start+len(name)+len(value)+2 <= MaxProperties && !hasSeparator(name) && !hasSeparator(value) {
			b = append(append(append(append(b, name...), 1), value...), 2)
		}
	}
	binary.BigEndian.PutUint16(b[start-2:], uint16(len(b)-start))
	return b
}

func hasSeparator(text string) bool {
	return strings.IndexByte(text, 1) >= 0 || strings.IndexByte(text, 2) >= 0
}

// SplitBatch calls each for the messages in the body of a batch. They share its other fields, and its memory. each must keep neither
// the message nor the map of its properties, and an error applies to the earlier messages too.
func SplitBatch(batch Message, each func(*Message)) error {
	d := decoder{rest: batch.Body}
	m := batch
	m.Properties = Fields{}
	for count := 0; count == 0 || len(d.rest) > 0; count++ {
		if count == MaxBatch {
			return fmt.Errorf("%w: a batch has more than %d messages", ErrMalformed, MaxBatch)
		}
		d.bytes(12) // size, magic number and checksum; clients leave the last two 0
		m.Flag = int32(d.uint(4))
		m.Body = d.prefixed(4)
		properties := d.prefixed(2)
		if d.truncated {
			return fmt.Errorf("%w: a batch is empty or truncated", ErrMalformed)
		}
		if len(properties) > MaxProperties {
			return fmt.Errorf("%w: the properties of a message exceed %d bytes", ErrMalformed, MaxProperties)
		}
		if len(m.Properties) > 64 { // a map stays slow once it has been large
			m.Properties = Fields{}
		}
		clear(m.Properties)
		addProperties(m.Properties, string(properties))
		each(&m)
	}
	return nil
}

// Append appends the message in the format of pull responses.
func (m *Message) Append(b []byte) []byte {
	start, order := len(b), binary.BigEndian
	for _, n := range [...]uint32{0, messageMagic, crc32.ChecksumIEEE(m.Body) &^ (1 << 31), uint32(m.Queue), uint32(m.Flag)} {
		b = order.AppendUint32(b, n)
	}
	b = order.AppendUint64(b, uint64(m.QueueOffset))
	b = order.AppendUint64(b, uint64(m.Location))
	b = order.AppendUint32(b, uint32(m.SysFlag))
	b = appendHost(order.AppendUint64(b, uint64(m.Born.UnixMilli())), m.BornHost)
	b = appendHost(order.AppendUint64(b, uint64(m.Stored.UnixMilli())), m.StoreHost)
	b = order.AppendUint32(b, uint32(m.Retries))
	b = order.AppendUint64(b, 0) // the offset of the prepared transaction
	b = append(order.AppendUint32(b, uint32(len(m.Body))), m.Body...)
	b = append(append(b, byte(len(m.Topic))), m.Topic...)
	b = appendProperties(b, m.Properties)
	order.PutUint32(b[start:], uint32(len(b)-start))
	return b
}

// appendHost appends an IPv4 address and a port. Other addresses become 0.0.0.0.
func appendHost(b []byte, host netip.AddrPort) []byte {
	var ip [4]byte
	if address := host.Addr().Unmap(); address.Is4() {
		ip = address.As4()
	}
	return binary.BigEndian.AppendUint32(append(b, ip[:]...), uint32(host.Port()))
}

// OffsetID returns what clients call the offset message ID. They parse it.
func OffsetID(host netip.AddrPort, location int64) string {
	const digits = "0123456789ABCDEF"
	id := appendHost(make([]byte, 0, 16), host)
	id = binary.BigEndian.AppendUint64(id, uint64(location))
	text := make([]byte, 0, 32)
	for _, b := range id {
		text = append(text, digits[b>>4], digits[b&0xf])
	}
	return string(text)
}
