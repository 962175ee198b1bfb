package apiclient

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strconv"
	"time"

	"geomq/internal/admin/api"
	"geomq/mirror/verify"
)

// maxLine is the longest line of digests that is read.
const maxLine = 64 << 10

var errReadTimeout = errors.New("the node stopped responding")

// Digests calls yield for each range of q, in order. It returns nil only if the node confirmed that the response is
// complete. A truncated response wraps ErrNoAnswer, and an error from yield is returned unchanged.
func (c *Client) Digests(ctx context.Context, q api.DigestQuery, yield func(verify.Stretch) error) error {
	return c.digestsAt(ctx, "digests", q, yield)
}

// CopyDigests is like Client.Digests for the node's own copy of a log.
func CopyDigests(ctx context.Context, c *Client, q api.DigestQuery, yield func(verify.Stretch) error) error {
	return c.digestsAt(ctx, "digests/copy", q, yield)
}

func (c *Client) digestsAt(ctx context.Context, route string, q api.DigestQuery, yield func(verify.Stretch) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	idleTimer := time.AfterFunc(c.readTimeout, func() { cancel(errReadTimeout) })
	defer idleTimer.Stop()
	response, err := c.open(ctx, digestPath(route, q))
	if err != nil {
		return err
	}
	defer response.Body.Close()
	lines := bufio.NewScanner(response.Body)
	lines.Buffer(make([]byte, 0, 4<<10), maxLine)
	for lines.Scan() {
		idleTimer.Stop() // time spent in yield does not count
		done, err := c.digestLine(lines.Bytes(), yield)
		if done || err != nil {
			return err
		}
		idleTimer.Reset(c.readTimeout)
	}
	if ctx.Err() != nil {
		return &UnreachableError{URL: c.base, Err: context.Cause(ctx)}
	}
	return c.truncatedError(lines.Err())
}

func digestPath(route string, q api.DigestQuery) string {
	values := url.Values{"stream": {q.Stream}, "step": {strconv.FormatUint(q.Step, 10)}}
	values.Set("first", strconv.FormatUint(uint64(q.Range.First), 10))
	values.Set("last", strconv.FormatUint(uint64(q.Range.Last), 10))
	if q.Quick {
		values.Set("quick", "1")
	}
	return api.Prefix + route + "?" + values.Encode()
}

// digestLine handles one line: a digest, the end marker or an error.
func (c *Client) digestLine(line []byte, yield func(verify.Stretch) error) (done bool, err error) {
	var end struct {
		api.DoneLine
		api.ErrorBody
	}
	if bytes.Contains(line, []byte(`"done"`)) || bytes.Contains(line, []byte(`"error"`)) {
		if err := json.Unmarshal(line, &end); err != nil {
			return false, &ForeignError{URL: c.base, Reason: err.Error()}
		}
	}
	switch {
	case end.Error != nil:
		return false, &Error{URL: c.base, Code: end.Error.Code, Message: end.Error.Message}
	case end.Done:
		return true, nil
	}
	var s verify.Stretch
	if err := json.Unmarshal(line, &s); err != nil {
		return false, &ForeignError{URL: c.base, Reason: fmt.Sprintf("invalid digest line %.80q: %v", line, err)}
	}
	return false, yield(s)
}

// truncatedError returns the error for a response without an end marker.
func (c *Client) truncatedError(err error) error {
	switch {
	case errors.Is(err, bufio.ErrTooLong):
		return &ForeignError{URL: c.base, Reason: fmt.Sprintf("a line of digests is longer than %d bytes", maxLine)}
	case err == nil:
		err = io.ErrUnexpectedEOF
	}
	return &UnreachableError{URL: c.base, Err: err}
}
