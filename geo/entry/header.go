package entry

import "bytes"

const (
	// HeaderStart begins every header block.
	HeaderStart = "NATS/1.0\r\n"
	crlf        = "\r\n"
	escape      = "Gq-"
)

// MessageID is the header that JetStream and geomq use for deduplication.
const MessageID = "Nats-Msg-Id"

// Republished is the header that marks an orphaned message that was published again. Its value is the ID of the ledger's
// record, which is the former position, such as "ORDERS@us-east/1/42".
const Republished = "Geomq-Republished"

// ProducersID is the header that preserves the original MessageID of a dead letter. It is retained when the message is
// republished.
const ProducersID = "Dead-Letter-Message-Id"

// Value returns the trimmed value of the first header called name, or nil. The match is case-sensitive, as in
// nats-server. The result aliases block.
func Value(block []byte, name string) []byte {
	value, _ := Lookup(block, name)
	return value
}

// Lookup is like Value, but also reports whether the header is present. Its value may be empty.
func Lookup(block []byte, name string) (value []byte, ok bool) {
	for line := range bytes.SplitSeq(block, []byte(crlf)) {
		if len(line) > len(name) && line[len(name)] == ':' && string(line[:len(name)]) == name {
			return bytes.TrimSpace(line[len(name)+1:]), true
		}
	}
	return nil, false
}

// mustEscape reports whether the first line of rest starts with "nats-" or "geomq-", after any escape prefixes.
func mustEscape(rest []byte) bool {
	for hasPrefixFold(rest, escape) {
		rest = rest[len(escape):]
	}
	return hasPrefixFold(rest, "nats-") || hasPrefixFold(rest, "geomq-")
}

func hasPrefixFold(b []byte, prefix string) bool {
	return len(b) >= len(prefix) && bytes.EqualFold(b[:len(prefix)], []byte(prefix))
}

// appendEscaped appends lines to dst, escaping them as needed. Any '\n' starts a line, not only "\r\n": being stricter
// than nats-server is harmless, while being laxer would let a header through.
func appendEscaped(dst, lines []byte) []byte {
	for len(lines) > 0 {
		if mustEscape(lines) {
			dst = append(dst, escape...)
		}
		end := bytes.IndexByte(lines, '\n') + 1
		if end == 0 {
			end = len(lines)
		}
		dst = append(dst, lines[:end]...)
		lines = lines[end:]
	}
	return dst
}

// appendUnescaped reverses appendEscaped. It reports false for a line that appendEscaped cannot have written.
func appendUnescaped(dst, lines []byte) ([]byte, bool) {
	for len(lines) > 0 {
		if mustEscape(lines) {
			if !bytes.HasPrefix(lines, []byte(escape)) {
				return dst, false
			}
			lines = lines[len(escape):]
		}
		end := bytes.IndexByte(lines, '\n') + 1
		if end == 0 {
			end = len(lines)
		}
		dst = append(dst, lines[:end]...)
		lines = lines[end:]
	}
	return dst, true
}
