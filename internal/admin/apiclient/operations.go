package apiclient

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"geomq/internal/admin/api"
)

// maxOperationLine limits the length of a line in an operation's response.
const maxOperationLine = 16 << 20

// Do runs an operation and reports its steps to progress, which may be nil. Cancelling ctx cancels the operation.
//
// The error is nil only if the node reported an outcome. If the response is truncated, the error wraps ErrNoAnswer and
// the operation may be partly applied; sending it again completes it. Other errors wrap ErrBadRequest, ErrRefused,
// ErrForbidden, ErrNotFound or ErrNotReady.
//
// If the node to which the operation was forwarded fails, the error wraps ErrNotReady.
func (c *Client) Do(ctx context.Context, op api.Operation, progress api.Report) (api.Outcome, error) {
	if _, err := op.In(); err != nil {
		return api.Outcome{}, err
	}
	body, err := json.Marshal(op)
	if err != nil {
		return api.Outcome{}, fmt.Errorf("%w: %w", api.ErrBadRequest, err)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	idleTimer := time.AfterFunc(c.readTimeout, func() { cancel(errReadTimeout) })
	defer idleTimer.Stop()
	response, err := c.post(ctx, api.PathOf(op.Verb()), body)
	if err != nil {
		return api.Outcome{}, err
	}
	defer response.Body.Close()
	lines := bufio.NewScanner(response.Body)
	lines.Buffer(make([]byte, 0, 4<<10), maxOperationLine)
	for lines.Scan() {
		idleTimer.Reset(c.readTimeout)
		outcome, err := c.operationLine(lines.Bytes(), progress)
		if err != nil {
			return api.Outcome{}, err
		}
		if outcome != nil {
			return *outcome, nil
		}
	}
	return api.Outcome{}, c.interruptedError(ctx, lines.Err())
}

// post sends an operation. On success the status is 200 and the caller must close the body.
func (c *Client) post(ctx context.Context, path string, body []byte) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, c.base+path, bytes.NewReader(body))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", api.ErrBadRequest, err)
	}
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set(api.OperationHeader, "1")
	return c.send(request)
}

// operationLine handles one line: a progress step, the outcome, an error or a keepalive.
func (c *Client) operationLine(text []byte, progress api.Report) (*api.Outcome, error) {
	var line api.OperationLine
	if err := json.Unmarshal(text, &line); err != nil {
		return nil, &ForeignError{URL: c.base, Reason: fmt.Sprintf("invalid progress line %.80q: %v", text, err)}
	}
	if line.Error != nil {
		return nil, &Error{URL: c.base, Code: line.Error.Code, Message: line.Error.Message}
	}
	if line.Step != nil && progress != nil {
		progress(*line.Step)
	}
	return line.Outcome, nil
}

// interruptedError returns the error for a response without an outcome.
func (c *Client) interruptedError(ctx context.Context, err error) error {
	switch {
	case ctx.Err() != nil:
		err = context.Cause(ctx)
	case errors.Is(err, bufio.ErrTooLong):
		return &ForeignError{URL: c.base, Reason: fmt.Sprintf("a line of its response is longer than %d bytes", maxOperationLine)}
	case err == nil:
		err = io.ErrUnexpectedEOF
	}
	return &UnreachableError{URL: c.base, Err: err}
}
