package remoting

import (
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
)

const (
	// MaxFrame is the largest frame, as in RocketMQ.
	MaxFrame = 16 << 20
	// MaxHeader is the largest header. It holds MaxProperties bytes of properties with their escapes.
	MaxHeader = 128 << 10
	// version is the protocol version of RocketMQ 4.9.4.
	version = "401"
)

// ErrMalformed means that the input is not valid in the protocol, or exceeds its limits.
var ErrMalformed = errors.New("malformed RocketMQ data")

// Command is a request or a response.
type Command struct {
	Code int `json:"code"`
	// Opaque is chosen by the sender of a request, and repeated in the response.
	Opaque int32  `json:"opaque"`
	Flag   int    `json:"flag"`
	Remark string `json:"remark"`
	Fields Fields `json:"extFields"`
	Body   []byte `json:"-"`
	// Language and Version describe the sender of a received command.
	Language string `json:"language"`
	Version  int    `json:"version"`
}

// Values of Command.Language.
const (
	LanguageJava = "JAVA"
	LanguageGo   = "GO"
)

// languages has their codes in binary headers.
var languages = map[uint32]string{0: LanguageJava, 1: "CPP", 2: "DOTNET", 3: "PYTHON", 9: LanguageGo, 10: "PHP", 12: "RUST"}

// Fields are the fields of a command, or the properties of a message.
type Fields map[string]string

// Int returns the value of a numeric field, or 0 if it is missing or invalid.
func (f Fields) Int(name string) int64 { return ParseInt(f[name]) }

// ParseInt returns the number in the value of a field, or 0 if it is empty or invalid.
func ParseInt(text string) int64 {
	if text == "" {
		return 0 // without allocating an error
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// ReadHeader reads a frame up to its body, and returns the length of the body.
func ReadHeader(r io.Reader) (c *Command, bodyLength int, err error) {
	var prefix [8]byte
	if _, err := io.ReadFull(r, prefix[:]); err != nil {
		return nil, 0, err
	}
	frameLength, format := binary.BigEndian.Uint32(prefix[:]), prefix[4]
	headerLength := binary.BigEndian.Uint32(prefix[4:]) & 0xffffff
	if frameLength > MaxFrame || headerLength > MaxHeader || headerLength+4 > frameLength || format > 1 {
		return nil, 0, fmt.Errorf("%w: a frame of %d bytes with a header of %d bytes in format %d; the limits are %d and %d",
			ErrMalformed, frameLength, headerLength, format, MaxFrame, MaxHeader)
	}
	header := make([]byte, headerLength)
	if _, err := io.ReadFull(r, header); err != nil {
		return nil, 0, err
	}
	c = &Command{}
	if format == 0 {
		err = c.decodeJSON(header)
	} else {
		err = c.decodeBinary(header)
	}
	if err != nil {
		return nil, 0, fmt.Errorf("%w: header: %w", ErrMalformed, err)
	}
	if c.Fields == nil {
		c.Fields = Fields{}
	}
	return c, int(frameLength - headerLength - 4), nil
}

func (c *Command) decodeBinary(header []byte) error {
	d := decoder{rest: header}
	c.Code = int(d.uint(2))
	c.Language = languages[d.uint(1)]
	c.Version = int(d.uint(2))
	c.Opaque = int32(d.uint(4))
	c.Flag = int(int32(d.uint(4)))
	c.Remark = string(d.prefixed(4))
	c.Fields = Fields{}
	fields := decoder{rest: d.prefixed(4)}
	for len(fields.rest) > 0 {
		name := string(fields.prefixed(2))
		c.Fields[name] = string(fields.prefixed(4))
	}
	if d.truncated || fields.truncated {
		return io.ErrUnexpectedEOF
	}
	return nil
}

// Append appends the command's frame to b.
func (c *Command) Append(b []byte) []byte {
	start := len(b)
	b = append(b, "\x00\x00\x00\x00\x00\x00\x00\x00"+`{"language":"JAVA","version":`+version+`,"code":`...)
	b = strconv.AppendInt(b, int64(c.Code), 10)
	b = strconv.AppendInt(append(b, `,"opaque":`...), int64(c.Opaque), 10)
	b = strconv.AppendInt(append(b, `,"flag":`...), int64(c.Flag), 10)
	if c.Remark != "" {
		b = appendJSON(append(b, `,"remark":`...), c.Remark)
	}
	b = append(b, `,"extFields":{`...)
	separator := ""
	for name, value := range c.Fields {
		b = appendJSON(append(appendJSON(append(b, separator...), name), ':'), value)
		separator = ","
	}
	b = append(b, "}}"...)
	binary.BigEndian.PutUint32(b[start+4:], uint32(len(b)-start-8))
	b = append(b, c.Body...)
	binary.BigEndian.PutUint32(b[start:], uint32(len(b)-start-4))
	return b
}

func appendJSON(b []byte, s string) []byte {
	for i := range len(s) {
		if s[i] < ' ' || s[i] > '~' || s[i] == '"' || s[i] == '\\' {
			quoted, _ := json.Marshal(s) // never fails for a string
			return append(b, quoted...)
		}
	}
	return append(append(append(b, '"'), s...), '"')
}

// Signature returns the signature of a request: the HMAC-SHA1 of its other fields' values, sorted by name, and its body.
func (c *Command) Signature(secret string) string {
	mac := hmac.New(sha1.New, []byte(secret))
	for _, name := range slices.Sorted(maps.Keys(c.Fields)) {
		if name != "Signature" {
			mac.Write([]byte(c.Fields[name]))
		}
	}
	mac.Write(c.Body)
	return base64.StdEncoding.EncodeToString(mac.Sum(nil))
}

// decoder reads big-endian values. Once the input is exhausted, it sets truncated and returns zero values.
type decoder struct {
	rest      []byte
	truncated bool
}

func (d *decoder) bytes(n uint32) (b []byte) {
	if uint64(n) > uint64(len(d.rest)) {
		d.rest, d.truncated = nil, true
		return nil
	}
	b, d.rest = d.rest[:n:n], d.rest[n:]
	return b
}

func (d *decoder) uint(size uint32) (n uint32) {
	for _, b := range d.bytes(size) {
		n = n<<8 | uint32(b)
	}
	return n
}

// prefixed reads bytes that are preceded by their length.
func (d *decoder) prefixed(size uint32) []byte { return d.bytes(d.uint(size)) }
