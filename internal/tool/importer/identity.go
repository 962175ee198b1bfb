package importer

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"hash"
	"io"
	"strconv"
	"strings"
	"unicode/utf8"
)

// identity is the prefix of a run's message IDs. An ID is 16 hexadecimal digits, '-' and the line number.
type identity string

const (
	identityBytes = 8
	// maxID is the maximum length of an ID.
	maxID = 2*identityBytes + 1 + 19
)

// newIdentity returns a random identity.
func newIdentity() identity {
	var b [identityBytes]byte
	rand.Read(b[:])
	return identity(hex.EncodeToString(b[:]))
}

func (id identity) of(line int) string { return string(id) + "-" + strconv.Itoa(line) }

// line returns the line number of an ID. ok is false if the ID belongs to another run.
func (id identity) line(messageID string) (line int, ok bool) {
	digits, ok := strings.CutPrefix(messageID, string(id)+"-")
	if !ok {
		return 0, false
	}
	line, err := strconv.Atoi(digits)
	return line, err == nil && line > 0 && strconv.Itoa(line) == digits
}

// digest reads content to its end. It returns the content's identity; its alias, which is the identity of the same text
// with the byte-order mark added or removed; and an upper bound on its line numbers, allowing for several objects per
// line. It calls tick periodically.
//
// Truncated content is identified by the part that could be read, and the error is returned as well. An unsupported
// encoding is ErrFormat.
func digest(ctx context.Context, content *bufio.Reader, tick func()) (id, alias identity, bound int, err error) {
	sum, other := sha256.New(), sha256.New()
	if mark, _ := content.Peek(len(byteOrderMark)); bytes.Equal(mark, byteOrderMark) {
		sum.Write(mark)
		content.Discard(len(mark))
	} else {
		other.Write(byteOrderMark)
	}
	lines := lineCounter{ctx: ctx, sum: io.MultiWriter(sum, other), tick: tick}
	_, err = io.Copy(&lines, onlyReader{content})
	if len(lines.text) > 0 && err == nil {
		err = lines.encodingError()
	}
	return identityOf(sum), identityOf(other), lines.ends + lines.returns + lines.bound + 1, err
}

func identityOf(sum hash.Hash) identity {
	return identity(hex.EncodeToString(sum.Sum(nil)[:identityBytes]))
}

// onlyReader hides bufio's WriteTo, which would hand over its buffer in pieces
// that are needlessly small.
type onlyReader struct{ io.Reader }

// lineCounter feeds a digest, counts lines and rejects invalid UTF-8.
type lineCounter struct {
	ctx     context.Context
	sum     io.Writer
	ends    int // line feeds
	returns int // carriage returns, which end the lines of some CSV files
	bound   int // commas and closing braces, which bound the extra line numbers of objects that share a line
	text    []byte
	tick    func()
}

func (c *lineCounter) Write(p []byte) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	c.text = append(c.text, p...)
	valid := validUTF8(c.text)
	c.ends += bytes.Count(c.text[:valid], []byte{'\n'})
	c.returns += bytes.Count(c.text[:valid], []byte{'\r'})
	c.bound += bytes.Count(c.text[:valid], []byte{','}) + bytes.Count(c.text[:valid], []byte{'}'})
	if utf8.FullRune(c.text[valid:]) {
		return 0, c.encodingError()
	}
	c.text = append(c.text[:0], c.text[valid:]...) // keep an incomplete trailing character
	c.tick()
	return c.sum.Write(p)
}

func (c *lineCounter) encodingError() error {
	return fmt.Errorf("%w: line %d: %w", ErrFormat, cmp.Or(c.ends, c.returns)+1, errNotUTF8)
}

// validUTF8 returns the length of the longest valid prefix of text.
func validUTF8(text []byte) int {
	if utf8.Valid(text) {
		return len(text)
	}
	for at := 0; ; {
		r, size := utf8.DecodeRune(text[at:])
		if r == utf8.RuneError && size <= 1 {
			return at
		}
		at += size
	}
}

// headerSize returns the maximum size of a message's header block.
func headerSize() int {
	return len(fmt.Sprintf("NATS/1.0\r\nNats-Msg-Id: %s\r\n\r\n", strings.Repeat("x", maxID)))
}
