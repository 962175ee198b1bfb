package entry

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
)

// ownLines are the lines that a stored entry's header block begins with, in the order in which FromStored
// expects them. An older form has the first one, the present one the second.
var ownLines = []string{"Nats-Expected-Last-Sequence", "Geomq-Offset", "Geomq-Time", "Geomq-Form"}

// sizeLine is added by the broker where headers alone were asked for.
const sizeLine = "Nats-Msg-Size"

// Block rebuilds the header block that a client library took apart: our lines in front, then the producer's,
// sorted by name since their order is lost.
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
