package entry

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
)

// ownLines are the headers that start a stored entry's header block, in the order that FromStored expects. The form of
// Expecting has the first, that of Stored the second.
var ownLines = []string{"Nats-Expected-Last-Sequence", "Geomq-Offset", "Geomq-Time", "Geomq-Form"}

// sizeLine is added by the broker in headers-only delivery.
const sizeLine = "Nats-Msg-Size"

// Block rebuilds a header block that a client library has parsed: geomq's lines first, then the producer's, sorted by
// name because their order is lost.
func Block(header map[string][]string) []byte {
	var b bytes.Buffer
	b.WriteString(HeaderStart)
	for _, name := range ownLines {
		writeLines(&b, name, header[name])
	}
	for _, name := range slices.Sorted(maps.Keys(header)) {
		if !slices.Contains(ownLines, name) && name != sizeLine {
			writeLines(&b, name, header[name])
		}
	}
	b.WriteString(crlf)
	return b.Bytes()
}

func writeLines(b *bytes.Buffer, name string, values []string) {
	for _, value := range values {
		fmt.Fprintf(b, "%s: %s\r\n", name, value)
	}
}
