package remoting

import (
	"encoding/json"
	"strconv"
	"strings"
	"unicode/utf8"
)

// maxScannedHeader limits the headers that a scanner decodes. Their fields share the header's memory, so a field that is
// kept for long must not keep a large header.
const maxScannedHeader = 2 << 10

// decodeJSON decodes a JSON header. Clients write a small subset of JSON, which is decoded without reflection. Anything
// else, including all errors, is left to encoding/json.
func (c *Command) decodeJSON(header []byte) error {
	if len(header) <= maxScannedHeader && c.scan(string(header)) {
		return nil
	}
	*c = Command{}
	return json.Unmarshal(header, c)
}

// scan reports whether it has decoded the header.
func (c *Command) scan(header string) bool {
	s := scanner{rest: header, failed: !utf8.ValidString(header)}
	s.expect('{')
	for more := true; more && !s.failed; more = s.skip(',') {
		switch s.name() {
		case "code":
			c.Code = int(s.number())
		case "opaque":
			c.Opaque = s.number()
		case "flag":
			c.Flag = int(s.number())
		case "version":
			c.Version = int(s.number())
		case "remark":
			c.Remark = s.text()
		case "language":
			c.Language = s.text()
		case "serializeTypeCurrentRPC":
			s.text()
		case "extFields":
			if c.Fields != nil { // encoding/json merges repeated objects
				return false
			}
			c.Fields = s.fields()
		default:
			return false
		}
	}
	s.expect('}')
	return !s.failed && s.rest == ""
}

// scanner reads JSON that has no white space. It sets failed at the first input that it does not expect.
type scanner struct {
	rest   string
	failed bool
}

// skip reports whether it has consumed c.
func (s *scanner) skip(c byte) bool {
	if s.rest == "" || s.rest[0] != c {
		return false
	}
	s.rest = s.rest[1:]
	return true
}

func (s *scanner) expect(c byte) {
	if !s.skip(c) {
		s.failed = true
	}
}

// name reads the name of an object's member, and the colon.
func (s *scanner) name() string {
	name := s.text()
	s.expect(':')
	return name
}

// number reads an integer that is not negative.
func (s *scanner) number() int32 {
	end := 0
	for end < len(s.rest) && s.rest[end] >= '0' && s.rest[end] <= '9' {
		end++
	}
	digits := s.rest[:end]
	s.rest = s.rest[end:]
	n, err := strconv.ParseInt(digits, 10, 32)
	leadingZero := len(digits) > 1 && digits[0] == '0'
	if err != nil || leadingZero {
		s.failed = true
	}
	return int32(n)
}

// fields reads an object whose values are strings.
func (s *scanner) fields() Fields {
	s.expect('{')
	fields := make(Fields, strings.Count(s.rest, `":"`))
	if s.skip('}') {
		return fields
	}
	for more := true; more && !s.failed; more = s.skip(',') {
		name := s.name()
		fields[name] = s.text()
	}
	s.expect('}')
	return fields
}

// text reads a string.
func (s *scanner) text() string {
	s.expect('"')
	part := s.literal()
	if s.skip('"') {
		return part
	}
	text := append(make([]byte, 0, 256), part...)
	for !s.failed && s.skip('\\') {
		text = append(text, s.escape())
		text = append(text, s.literal()...)
	}
	s.expect('"')
	return string(text)
}

// literal reads the characters of a string up to its end, an escape, or a control character.
func (s *scanner) literal() string {
	end := 0
	for end < len(s.rest) && s.rest[end] >= ' ' && s.rest[end] != '"' && s.rest[end] != '\\' {
		end++
	}
	part := s.rest[:end]
	s.rest = s.rest[end:]
	return part
}

// escape reads what follows a backslash. It accepts only the escapes that are common in the properties of messages.
func (s *scanner) escape() byte {
	for _, c := range [...]byte{'"', '\\', '/'} {
		if s.skip(c) {
			return c
		}
	}
	const length = len("u0001")
	if len(s.rest) < length || s.rest[0] != 'u' {
		s.failed = true
		return 0
	}
	code, err := strconv.ParseUint(s.rest[1:length], 16, 7) // ASCII
	if err != nil {
		s.failed = true
	}
	s.rest = s.rest[length:]
	return byte(code)
}
