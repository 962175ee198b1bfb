package gateway

import (
	"bytes"
	"strconv"
	"strings"
)

// framer finds the operations in one direction of a NATS connection. It is given the data in chunks of any size, and
// copies only a control line that continues in the next chunk.
type framer struct {
	line    []byte // the start of an incomplete control line
	payload int    // bytes that remain of the current message, including its line ending
	// broken is set once the data cannot be parsed. The server will then close the connection.
	broken bool
	fields [][]byte // reused for each control line
}

// observer receives the operations that a framer finds. It must not keep its arguments.
type observer interface {
	// operation receives a control line.
	operation(op op, args [][]byte)
	// payload receives a part of the message that the last control line has announced.
	payload(part []byte)
}

// atBoundary reports whether the data so far ends with a complete operation.
func (f *framer) atBoundary() bool { return !f.broken && f.payload == 0 && len(f.line) == 0 }

// size returns the size of the message that the current control line announces.
func (f *framer) size() int { return f.payload - len("\r\n") }

// next consumes p up to the end of a control line or a message, and returns the number of bytes consumed.
func (f *framer) next(p []byte, o observer) int {
	if f.broken {
		return len(p)
	}
	if f.payload > 0 {
		n := min(f.payload, len(p))
		f.payload -= n
		o.payload(p[:n])
		return n
	}
	end := bytes.IndexByte(p, '\n')
	if end < 0 {
		f.line = append(f.line, p...)
		f.broken = len(f.line) > maxLineLength
		return len(p)
	}
	line := p[:end]
	if len(f.line) > 0 {
		line = append(f.line, line...)
		f.line = nil
	}
	f.parse(line, o)
	return end + 1
}

// parse handles a control line.
func (f *framer) parse(line []byte, o observer) {
	f.split(line)
	defer clear(f.fields) // they point into a buffer that other connections reuse
	if len(f.fields) == 0 {
		return
	}
	op := parseOp(f.fields[0])
	args := f.fields[1:]
	if op.hasPayload() {
		if len(args) < 2 {
			f.broken = true
			return
		}
		size, err := strconv.ParseUint(string(args[len(args)-1]), 10, 30)
		if err != nil {
			f.broken = true
			return
		}
		f.payload = int(size) + len("\r\n")
	}
	o.operation(op, args)
}

// split divides a line at the separators that a server accepts. bytes.Fields would also split a subject at a Unicode space.
func (f *framer) split(line []byte) {
	const maxFields = 6 // of HMSG
	line = bytes.TrimRight(line, "\r")
	if bytes.IndexByte(line, '\t') >= 0 || bytes.IndexByte(line, '\r') >= 0 {
		line = []byte(otherSeparators.Replace(string(line)))
	}
	f.fields = f.fields[:0]
	for len(line) > 0 && len(f.fields) < maxFields {
		end := bytes.IndexByte(line, ' ')
		if end < 0 {
			f.fields = append(f.fields, line)
			return
		}
		if end > 0 {
			f.fields = append(f.fields, line[:end])
		}
		line = line[end+1:]
	}
}

// otherSeparators replaces the separators that client libraries do not use.
var otherSeparators = strings.NewReplacer("\t", " ", "\r", " ")

// op is an operation of the NATS protocol.
type op int

const (
	opOther op = iota
	opPub
	opHPub
	opMsg
	opHMsg
	opSub
	opUnsub
	opPing
	opPong
	opConnect
)

// parseOp returns the operation that has this name. Like servers, it ignores case.
func parseOp(name []byte) op {
	switch string(name) {
	case "PUB":
		return opPub
	case "HPUB":
		return opHPub
	case "MSG":
		return opMsg
	case "HMSG":
		return opHMsg
	case "SUB":
		return opSub
	case "UNSUB":
		return opUnsub
	case "CONNECT":
		return opConnect
	case "PING":
		return opPing
	case "PONG":
		return opPong
	}
	if upper := bytes.ToUpper(name); !bytes.Equal(upper, name) {
		return parseOp(upper)
	}
	return opOther
}

func (o op) hasPayload() bool { return o == opPub || o == opHPub || o == opMsg || o == opHMsg }
