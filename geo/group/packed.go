package group

import (
	"encoding/binary"
	"errors"
	"strings"
)

// Each NATS message has a fixed cost in the broker and in its client. A member that adds "geomq_packed": true to a pull
// request for a log's stream name may therefore receive several deliveries in one message, a pack, and acknowledge several
// in one message. It must still accept ordinary deliveries, because the broker decides.

// packPrefix begins the reply subject of a pack. Clients cannot forge a pack, because only the server may use such a reply subject.
const packPrefix = "$JS.ACK.packed."

// PackReply returns the reply subject that marks a message as a pack from a broker. It has no subscriber.
func PackReply(broker string) string { return packPrefix + broker }

// ParsePackReply returns the broker that has sent a pack, or false if reply is the reply subject of another message.
func ParsePackReply(reply string) (broker string, ok bool) {
	broker, ok = strings.CutPrefix(reply, packPrefix)
	return broker, ok && !strings.Contains(broker, ".") // a stream may be called "packed"
}

// AckBatchSubject returns the subject on which a broker that has sent a pack accepts acknowledgements. The payload lists the
// reply subjects of the messages, one on each line, and acknowledges exactly these. There is no reply.
//
// The subject is below the consumer's own ack subjects, so the same rights apply to it.
func AckBatchSubject(stream, consumer, broker string) string {
	return "$JS.ACK." + stream + "." + consumer + ".batch." + broker
}

// Packed is a delivery in a pack. Header is the header block, and is empty for a message without headers.
type Packed struct{ Subject, Reply, Header, Body []byte }

// Append appends the delivery to a pack. Each field is preceded by its length.
func (p *Packed) Append(pack []byte) []byte {
	for _, field := range [...][]byte{p.Subject, p.Reply, p.Header, p.Body} {
		pack = binary.AppendUvarint(pack, uint64(len(field)))
		pack = append(pack, field...)
	}
	return pack
}

var errTruncatedPack = errors.New("a pack of deliveries is truncated")

// CutPacked returns the first delivery of a pack, which shares its memory, and the rest of the pack.
func CutPacked(pack []byte) (p Packed, rest []byte, err error) {
	var fields [4][]byte
	for i := range fields {
		length, n := binary.Uvarint(pack)
		if n <= 0 || length > uint64(len(pack)-n) {
			return Packed{}, nil, errTruncatedPack
		}
		pack = pack[n:]
		fields[i] = pack[:length:length]
		pack = pack[length:]
	}
	return Packed{Subject: fields[0], Reply: fields[1], Header: fields[2], Body: fields[3]}, pack, nil
}
