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

	"golang.org/x/text/encoding"
	"golang.org/x/text/transform"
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

// digest reads text to its end. It returns the text's identity, and its alias, which is the identity of the same text
// with the byte-order mark added or removed. It calls tick periodically.
//
// Truncated text is identified by the part that could be read, and the error is returned as well. Invalid UTF-8 is
// ErrFormat.
func digest(ctx context.Context, text *bufio.Reader, tick func()) (id, alias identity, err error) {
	marked := hasAt(text, 0, byteOrderMark)
	if marked {
		text.Discard(len(byteOrderMark))
	}
	plain, withMark := sha256.New(), sha256.New()
	withMark.Write([]byte(byteOrderMark))
	valid := transform.NewReader(io.TeeReader(text, io.MultiWriter(plain, withMark)), encoding.UTF8Validator)
	buffer := make([]byte, readBuffer)
	lineFeeds, returns := 0, 0 // the lines of some CSV files end with a carriage return
	for err == nil && ctx.Err() == nil {
		var n int
		n, err = valid.Read(buffer)
		lineFeeds += bytes.Count(buffer[:n], []byte{'\n'})
		returns += bytes.Count(buffer[:n], []byte{'\r'})
		tick()
	}
	switch err {
	case nil, io.EOF:
		err = ctx.Err()
	case encoding.ErrInvalidUTF8:
		err = fmt.Errorf("%w: line %d: %w", ErrFormat, cmp.Or(lineFeeds, returns)+1, errNotText)
	}
	if marked {
		return identityOf(withMark), identityOf(plain), err
	}
	return identityOf(plain), identityOf(withMark), err
}

func identityOf(sum hash.Hash) identity {
	return identity(hex.EncodeToString(sum.Sum(nil)[:identityBytes]))
}

// headerSize returns the maximum size of a message's header block.
func headerSize() int {
	return len(fmt.Sprintf("NATS/1.0\r\nNats-Msg-Id: %s\r\n\r\n", strings.Repeat("x", maxID)))
}
