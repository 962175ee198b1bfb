package remoting

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"maps"
	"strings"
	"testing"
	"unicode/utf8"
)

func frame(format byte, header, body string) []byte {
	b := binary.BigEndian.AppendUint32(nil, uint32(4+len(header)+len(body)))
	return append(binary.BigEndian.AppendUint32(b, uint32(format)<<24|uint32(len(header))), header+body...)
}

// binaryHeader is a pull (11) with opaque 7, the one-way flag, the remark "hi" and the field topic=orders.
const binaryHeader = "\x00\x0b\x09\x01\x91\x00\x00\x00\x07\x00\x00\x00\x02\x00\x00\x00\x02hi\x00\x00\x00\x11\x00\x05topic\x00\x00\x00\x06orders"

func TestReadHeaderAcceptsBothFormats(t *testing.T) {
	for _, input := range [][]byte{
		frame(0, `{"code":11,"language":"GO","opaque":7,"flag":2,"remark":"hi","extFields":{"topic":"orders"}}`, "body"),
		frame(1, binaryHeader, "body"),
	} {
		c, size, err := ReadHeader(bytes.NewReader(input))
		if err != nil || size != 4 || c.Code != PullMessage || c.Opaque != 7 || c.Flag != FlagOneway || c.Remark != "hi" || !maps.Equal(c.Fields, Fields{"topic": "orders"}) {
			t.Errorf("format %d: got %+v, %d, %v", input[4], c, size, err)
		}
	}
}

func TestReadHeaderRejectsMalformedFrames(t *testing.T) {
	for name, input := range map[string][]byte{
		"HTTP":                 []byte("GET / HTTP/1.1\r\n"),
		"frame too large":      {1, 0, 0, 1, 0, 0, 0, 2},
		"header too large":     {0, 255, 0, 0, 0, 2, 0, 1},
		"header beyond frame":  {0, 0, 0, 5, 0, 0, 0, 2},
		"unknown format":       frame(2, "{}", ""),
		"invalid JSON":         frame(0, "{", ""),
		"truncated binary":     frame(1, binaryHeader[:len(binaryHeader)-1], ""),
		"field beyond the end": frame(1, strings.Replace(binaryHeader, "\x06orders", "\x07orders", 1), ""),
	} {
		if _, _, err := ReadHeader(bytes.NewReader(input)); !errors.Is(err, ErrMalformed) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func batchEntry(body, properties string) string {
	b := binary.BigEndian.AppendUint32(make([]byte, 16), uint32(len(body)))
	return string(binary.BigEndian.AppendUint16(append(b, body...), uint16(len(properties)))) + properties
}

func splitBatch(batch Message) (messages []Message, err error) {
	err = SplitBatch(batch, func(m *Message) {
		kept := *m
		kept.Properties = maps.Clone(m.Properties)
		messages = append(messages, kept)
	})
	return messages, err
}

func TestSplitBatch(t *testing.T) {
	body := batchEntry("one", "TAGS\x01a\x02") + batchEntry("two", "")
	got, err := splitBatch(Message{Topic: "orders", Body: []byte(body)})
	if err != nil || len(got) != 2 || string(got[0].Body) != "one" || got[0].Properties["TAGS"] != "a" || string(got[1].Body) != "two" || got[1].Topic != "orders" {
		t.Errorf("got %+v, %v", got, err)
	}
	for _, invalid := range []string{"", body[:len(body)-1], strings.Repeat(batchEntry("", ""), MaxBatch+1), batchEntry("", strings.Repeat("x", MaxProperties+1))} {
		if _, err := splitBatch(Message{Body: []byte(invalid)}); !errors.Is(err, ErrMalformed) {
			t.Errorf("a batch of %d bytes: got %v", len(invalid), err)
		}
	}
}

func TestPropertiesThatWouldCorruptAMessageAreOmitted(t *testing.T) {
	encoded := appendProperties(nil, Fields{"kept": "1", "large": strings.Repeat("x", MaxProperties), "forged": "1\x02TAGS\x01other"})
	if got := ParseProperties(string(encoded[2:])); !maps.Equal(got, Fields{"kept": "1"}) || int(binary.BigEndian.Uint16(encoded)) != len(encoded)-2 {
		t.Errorf("got %q", encoded)
	}
}

// FuzzReadHeader checks that any input is rejected, or decodes to a command that survives encoding.
func FuzzReadHeader(f *testing.F) {
	f.Add(frame(0, `{"code":10,"remark":"\"é\u0001","extFields":{"i":"TAGS\u0001a"}}`, batchEntry("one", "TAGS\x01a\x02")))
	f.Add(frame(1, binaryHeader, ""))
	f.Fuzz(func(t *testing.T, input []byte) {
		r := bytes.NewReader(input)
		c, size, err := ReadHeader(r)
		if err != nil {
			return
		}
		if size < 0 || size > MaxFrame {
			t.Fatalf("a body of %d bytes", size)
		}
		c.Body, _ = io.ReadAll(io.LimitReader(r, int64(size)))
		messages, _ := splitBatch(Message{Body: c.Body})
		for _, m := range messages {
			if encoded := m.Append(nil); int(binary.BigEndian.Uint32(encoded)) != len(encoded) {
				t.Fatalf("%+v has a wrong length", m)
			}
		}
		valid := utf8.ValidString(c.Remark) && len(input) < MaxHeader/8 // JSON replaces invalid UTF-8, and its escapes are longer
		for name, value := range c.Fields {
			valid = valid && utf8.ValidString(name) && utf8.ValidString(value)
		}
		again, size, err := ReadHeader(bytes.NewReader(c.Append(nil)))
		if valid && (err != nil || size != len(c.Body) || again.Code != c.Code || again.Opaque != c.Opaque || again.Remark != c.Remark || !maps.Equal(again.Fields, c.Fields)) {
			t.Fatalf("%+v became %+v, %v", c, again, err)
		}
	})
}
