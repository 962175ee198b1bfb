package consensus

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"geomq/broker/store/shard"
)

// A message between members has a header, and then a body that depends on its kind. The integers are little-endian.
//
//	version:1  kind:1  from:8  to:8  generation number:8  generation founder:8  flags:1  body
const (
	messageVersion = 1
	headerSize     = 35
	flagDiskFull   = 1
)

// kind is the type of a message. Its comment describes the body.
type kind byte

const (
	kindRaft           kind = iota + 1 // a raftpb.Message
	kindProbe                          // the sender's report, as JSON
	kindReport                         // the receiver's report, as JSON
	kindRemoved                        // a report whose Last is the leader's applied entry
	kindCopyRequest                    // a shard.Request of a catch-up, as JSON
	kindCopyResponse                   // a shard.Response as JSON, a newline, and its data
	kindRepairRequest                  // like kindCopyRequest
	kindRepairResponse                 // like kindCopyResponse
)

// message has one of the bodies.
type message struct {
	kind kind
	// broker is the other end. It is not encoded.
	broker string
	// to is 0 in a probe, and from is 0 in the report of a broker that has no member.
	from, to   uint64
	generation shard.Generation
	// diskFull describes the sender.
	diskFull bool

	raft     *raftpb.Message
	report   report
	request  shard.Request
	response shard.Response
}

func (m *message) encode() []byte {
	b := make([]byte, 0, headerSize+proto.Size(m.raft)+len(m.response.Data))
	b = append(b, messageVersion, byte(m.kind))
	for _, field := range [...]uint64{m.from, m.to, m.generation.Number, m.generation.Founder} {
		b = binary.LittleEndian.AppendUint64(b, field)
	}
	var flags byte
	if m.diskFull {
		flags = flagDiskFull
	}
	b = append(b, flags)
	switch m.kind {
	case kindRaft:
		b, _ = proto.MarshalOptions{}.MarshalAppend(b, m.raft) // it has no required fields, and no strings
		return b
	case kindProbe, kindReport, kindRemoved:
		return appendJSON(b, m.report)
	case kindCopyRequest, kindRepairRequest:
		return appendJSON(b, m.request)
	}
	b = append(appendJSON(b, m.response), '\n')
	return append(b, m.response.Data...)
}

func appendJSON(b []byte, value any) []byte {
	text, _ := json.Marshal(value) // it is plain data
	return append(b, text...)
}

// decode returns a message that does not alias data.
func decode(broker string, data []byte) (*message, error) {
	if len(data) < headerSize || data[0] != messageVersion {
		return nil, errMessage
	}
	field := func(i int) uint64 { return binary.LittleEndian.Uint64(data[2+8*i:]) }
	m := &message{kind: kind(data[1]), broker: broker, from: field(0), to: field(1), generation: shard.Generation{Number: field(2), Founder: field(3)}}
	m.diskFull = data[headerSize-1]&flagDiskFull != 0
	body := data[headerSize:]
	var err error
	switch m.kind {
	case kindRaft:
		m.raft = new(raftpb.Message)
		err = proto.Unmarshal(body, m.raft)
	case kindProbe, kindReport, kindRemoved:
		err = json.Unmarshal(body, &m.report)
	case kindCopyRequest, kindRepairRequest:
		err = json.Unmarshal(body, &m.request)
	case kindCopyResponse, kindRepairResponse:
		text, rest, _ := bytes.Cut(body, []byte("\n"))
		err = json.Unmarshal(text, &m.response)
		m.response.Data = bytes.Clone(rest)
	default:
		return nil, errMessage
	}
	if err != nil {
		return nil, errors.Join(errMessage, err)
	}
	return m, nil
}

// AnswerAbsent returns the reply of a broker that has no directory for a shard, or nil if the message needs none. A broker that has
// one, but cannot open it, must not reply.
func AnswerAbsent(data []byte) []byte {
	m, err := decode("", data)
	if err != nil || m.kind != kindProbe {
		return nil
	}
	reply := message{kind: kindReport, to: m.from, report: report{Round: m.report.Round}}
	return reply.encode()
}
