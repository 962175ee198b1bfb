package logreader

import (
	"encoding/binary"
	"encoding/json"
	"errors"

	"geomq/broker/log/part"
	"geomq/geo"
	"geomq/geo/entry"
)

// A readReply is a field with a replySummary in JSON, followed by its entries. Numbers are little-endian.
//
//	entry:  offset (8) | time (8) | kept (8) | subject field | header field | body field
//	field:  0 (4) for nil, or length + 1 (4) | bytes
//
// A nil header differs from an empty one in an entry's digest.

// replySummary is a readReply without its entries.
type replySummary struct {
	Holes     []part.HoleError `json:"holes,omitempty"`
	End       bool             `json:"end,omitempty"`
	Error     string           `json:"error,omitempty"`
	NotLeader bool             `json:"not_leader,omitempty"`
}

// entryNumbers is the size of an entry's offset and times.
const entryNumbers = 24

var errMalformedReply = errors.New("the leader's reply is malformed")

func (r *readReply) encode() []byte {
	summary := replySummary{Holes: r.batch.Holes, End: r.batch.End, NotLeader: errors.Is(r.err, errNotLeader)}
	if r.err != nil {
		summary.Error = r.err.Error()
	}
	text, _ := json.Marshal(summary) // plain data
	size := 4 + len(text)
	for i := range r.batch.Entries {
		size += r.batch.Entries[i].Size()
	}
	data := appendField(make([]byte, 0, size), text)
	for i := range r.batch.Entries {
		e := &r.batch.Entries[i]
		data = binary.LittleEndian.AppendUint64(data, uint64(e.Offset))
		data = binary.LittleEndian.AppendUint64(data, uint64(e.Time))
		data = binary.LittleEndian.AppendUint64(data, uint64(e.Kept))
		data = appendField(data, e.Subject)
		data = appendField(data, e.Header)
		data = appendField(data, e.Body)
	}
	return data
}

func appendField(data, field []byte) []byte {
	if field == nil {
		return binary.LittleEndian.AppendUint32(data, 0)
	}
	data = binary.LittleEndian.AppendUint32(data, uint32(len(field))+1)
	return append(data, field...)
}

// decodeReply returns a reply whose entries point into data.
func decodeReply(data []byte) (readReply, error) {
	d := replyDecoder{rest: data}
	var summary replySummary
	if json.Unmarshal(d.field(), &summary) != nil {
		return readReply{}, errMalformedReply
	}
	r := readReply{batch: part.Batch{Holes: summary.Holes, End: summary.End}}
	switch {
	case summary.NotLeader:
		r.err = errNotLeader
	case summary.Error != "":
		r.err = errors.New(summary.Error)
	}
	for len(d.rest) >= entryNumbers {
		e := entry.Entry{
			Offset: geo.Offset(binary.LittleEndian.Uint64(d.rest)),
			Time:   int64(binary.LittleEndian.Uint64(d.rest[8:])),
			Kept:   int64(binary.LittleEndian.Uint64(d.rest[16:])),
		}
		d.rest = d.rest[entryNumbers:]
		e.Subject = d.field()
		e.Header = d.field()
		e.Body = d.field()
		r.batch.Entries = append(r.batch.Entries, e)
	}
	if d.truncated || len(d.rest) > 0 {
		return readReply{}, errMalformedReply
	}
	return r, nil
}

// replyDecoder consumes the fields of a reply.
type replyDecoder struct {
	rest      []byte
	truncated bool
}

func (d *replyDecoder) field() []byte {
	if len(d.rest) < 4 {
		*d = replyDecoder{truncated: true}
		return nil
	}
	length := int64(binary.LittleEndian.Uint32(d.rest)) - 1
	d.rest = d.rest[4:]
	switch {
	case length < 0:
		return nil
	case length > int64(len(d.rest)):
		*d = replyDecoder{truncated: true}
		return nil
	}
	field := d.rest[:length:length]
	d.rest = d.rest[length:]
	return field
}
