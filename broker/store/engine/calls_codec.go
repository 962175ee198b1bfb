package engine

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/varint"
)

// A call or a reply is one line of JSON. If it has entries, they follow that line, because JSON would cost more than storing them:
//
//	JSON  [newline  (count  (offset time kept subject header body)...)...]
//
// The numbers are varints. A field of bytes begins with 0 if it is nil, and otherwise with its length plus one.

const minEntryBytes = 6

var errInvalidEntries = errors.New("the entries of a message are invalid")

func (c call) encode() []byte { return encodeMessage(&c, &c.Request.Append, &c.Request.Restore) }

func (r reply) encode() []byte { return encodeMessage(&r, &r.Result.Entries) }

// decode keeps data.
func (c *call) decode(data []byte) error {
	return decodeMessage(data, c, &c.Request.Append, &c.Request.Restore)
}

// decode keeps data.
func (r *reply) decode(data []byte) error { return decodeMessage(data, r, &r.Result.Entries) }

// encodeMessage sets the lists, which are fields of the message, to nil.
func encodeMessage(message any, lists ...*[]entry.Entry) []byte {
	var all [][]entry.Entry
	size := 0
	for _, list := range lists {
		for i := range *list {
			size += (*list)[i].Size()
		}
		all = append(all, *list)
		*list = nil
	}
	text, _ := json.Marshal(message) // it is plain data
	if size == 0 {
		return text
	}
	data := append(make([]byte, 0, len(text)+size), text...)
	data = append(data, '\n')
	for _, entries := range all {
		data = binary.AppendUvarint(data, uint64(len(entries)))
		for i := range entries {
			data = appendEntry(data, &entries[i])
		}
	}
	return data
}

func appendEntry(data []byte, e *entry.Entry) []byte {
	data = binary.AppendUvarint(data, uint64(e.Offset))
	data = binary.AppendVarint(data, e.Time)
	data = binary.AppendVarint(data, e.Kept)
	for _, field := range [...][]byte{e.Subject, e.Header, e.Body} {
		if field == nil {
			data = append(data, 0)
			continue
		}
		data = binary.AppendUvarint(data, uint64(len(field))+1)
		data = append(data, field...)
	}
	return data
}

func decodeMessage(data []byte, message any, lists ...*[]entry.Entry) error {
	text, rest, hasEntries := bytes.Cut(data, []byte{'\n'})
	if err := json.Unmarshal(text, message); err != nil || !hasEntries {
		return err
	}
	r := varint.NewReader(rest)
	for _, list := range lists {
		count := int(r.UpTo(int64(r.Len() / minEntryBytes)))
		if count > 0 {
			*list = make([]entry.Entry, count)
		}
		for i := range count {
			(*list)[i] = readEntry(r)
		}
	}
	if !r.Done() {
		return errInvalidEntries
	}
	return nil
}

func readEntry(r *varint.Reader) entry.Entry {
	e := entry.Entry{Offset: geo.Offset(r.Uint()), Time: r.Int(), Kept: r.Int()}
	for _, field := range [...]*[]byte{&e.Subject, &e.Header, &e.Body} {
		if length := r.UpTo(int64(r.Len())); length > 0 {
			*field = r.Next(int(length - 1))
		}
	}
	return e
}
