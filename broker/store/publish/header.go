package publish

import (
	"bytes"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo/entry"
)

// The functions in this file read and change a header block as nats-server does. They never modify their argument.

const (
	crlf = "\r\n"
	// emptyBlock is the length of a header block without fields.
	emptyBlock = len(entry.HeaderStart + crlf)
)

func hasName(line []byte, name string) bool {
	return len(line) > len(name) && line[len(name)] == ':' && string(line[:len(name)]) == name
}

// findLine returns the bounds of the first field with a name, without its line ending. start is -1 if there is none.
func findLine(block []byte, name string) (start, end int) {
	for ; end < len(block); start = end + len(crlf) {
		end = len(block)
		if n := bytes.Index(block[start:], []byte(crlf)); n >= 0 {
			end = start + n
		}
		if start > 0 && hasName(block[start:end], name) {
			return start, end
		}
	}
	return -1, -1
}

// headerValue returns the value of the first field with a name. Unlike entry.Value, it removes only leading spaces.
func headerValue(block []byte, name string) []byte {
	start, end := findLine(block, name)
	if start < 0 {
		return nil
	}
	return bytes.TrimLeft(block[start+len(name)+1:end], " ")
}

// withoutField removes all complete lines with a name, and returns nil if no field is left. It builds the result in buf, which
// may already contain the block.
func withoutField(buf *[]byte, block []byte, name string) []byte {
	start, _ := findLine(block, name)
	if start < 0 {
		return block
	}
	kept := append((*buf)[:0], block[:start]...)
	for line := range bytes.SplitAfterSeq(block[start:], []byte(crlf)) {
		if !hasName(line, name) || !bytes.HasSuffix(line, []byte(crlf)) {
			kept = append(kept, line...)
		}
	}
	*buf = kept
	if len(kept) <= emptyBlock {
		return nil
	}
	return kept
}

// withoutStatus removes the status from the first line, because a consumer would take the message for one of the server's.
func withoutStatus(block []byte) []byte {
	const version = "NATS/1.0"
	end := bytes.IndexByte(block, '\r')
	if end <= len(version) || !bytes.HasPrefix(block, []byte(version)) {
		return block
	}
	block = slices.Concat([]byte(version), block[end:])
	if len(block) == emptyBlock {
		return nil
	}
	return block
}

// headerOfCopy returns the header of a batched message for core subscribers. They may trust the client's identity in a header, which
// the server sets only for a single publish.
func headerOfCopy(block []byte) []byte {
	return withoutTracing(withoutField(new([]byte), block, server.ClientInfoHdr))
}

// withoutTracing disables a message's trace, which every delivery would otherwise repeat.
func withoutTracing(block []byte) []byte {
	var value []byte // the server uses the first that is not empty
	for rest := block; len(value) == 0; {
		start, end := findLine(rest, server.MsgTraceDest)
		if start < 0 {
			return block
		}
		value = bytes.Trim(rest[start+len(server.MsgTraceDest+":"):end], " \t")
		rest = rest[end:]
	}
	if !server.IsValidPublishSubject(string(value)) {
		return block
	}
	start, end := findLine(block, server.MsgTraceDest)
	start += len(server.MsgTraceDest + ":")
	if block[start] == ' ' {
		start++
	}
	return slices.Concat(block[:start], []byte(server.MsgTraceDestDisabled), block[end:])
}

// isOnlyTraced reports whether the server would trace a message without delivering it.
func isOnlyTraced(block []byte) bool {
	only := bytes.TrimSpace(headerValue(block, server.MsgTraceOnly))
	switch string(bytes.ToLower(only)) {
	case "1", "true", "on":
		return !bytes.Equal(withoutTracing(block), block)
	}
	return false
}
