package wire

import (
	"fmt"
	"strconv"
	"strings"
)

// Pub is a message to publish. Reply and Header may be nil. Header is a complete block, including its first line and
// the final empty line, and is sent unchanged.
type Pub struct {
	Subject, Reply, Header, Body []byte
}

// pubOverhead bounds what a PUB line holds besides subject and reply.
const pubOverhead = len("HPUB ") + 2 + 2*20 + 1 + 2*len("\r\n")

// appendPub appends a PUB or HPUB command. The type parameter avoids converting subjects between string and bytes,
// which would allocate.
func appendPub[S string | []byte](dst []byte, subject, reply S, header, body []byte) []byte {
	if len(header) > 0 {
		dst = append(dst, "HPUB "...)
	} else {
		dst = append(dst, "PUB "...)
	}
	dst = append(append(dst, subject...), ' ')
	if len(reply) > 0 {
		dst = append(append(dst, reply...), ' ')
	}
	if len(header) > 0 {
		dst = append(strconv.AppendInt(dst, int64(len(header)), 10), ' ')
	}
	dst = strconv.AppendInt(dst, int64(len(header)+len(body)), 10)
	dst = append(dst, "\r\n"...)
	dst = append(dst, header...)
	dst = append(dst, body...)
	return append(dst, "\r\n"...)
}

// checkSubject prevents command injection through a line break in a subject.
func checkSubject[S string | []byte](subject S) error {
	if len(subject) == 0 {
		return fmt.Errorf("%w: it is empty", ErrSubject)
	}
	return checkWord(subject)
}

// isProtocolField reports whether the server parses s as exactly one field of a command.
func isProtocolField(s string) bool { return s != "" && !strings.ContainsAny(s, " \t\r\n") }

func checkWord[S string | []byte](word S) error {
	for i := 0; i < len(word); i++ {
		if word[i] <= ' ' || word[i] == 0x7f {
			return fmt.Errorf("%w: %q", ErrSubject, string(word))
		}
	}
	return nil
}
