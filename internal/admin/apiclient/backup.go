package apiclient

import (
	"context"
	"io"
	"net/url"
	"strconv"
	"time"

	"geomq/geo/saved"
	"geomq/internal/admin/api"
)

func savedValues(q api.SavedQuery) url.Values {
	values := url.Values{}
	setIf(values, "region", string(q.Region))
	setIf(values, "node", q.Node)
	setIf(values, "team", q.Team)
	setIf(values, "stream", q.Stream)
	return values
}

// Saved returns a description of the data that a node can back up.
func (c *Client) Saved(ctx context.Context, q api.SavedQuery) (region saved.Region, err error) {
	err = c.Get(ctx, api.BackupTimeout, api.Prefix+"backup?"+savedValues(q).Encode(), &region)
	return region, err
}

// SavedStream returns a stream's metadata.
func (c *Client) SavedStream(ctx context.Context, q api.SavedQuery) (stream saved.Stream, err error) {
	err = c.Get(ctx, api.BackupTimeout, api.Prefix+"backup/stream?"+savedValues(q).Encode(), &stream)
	return stream, err
}

// SavedMessages returns a range of a stream in the format of package internal/node/operations/export. Reads fail if the node stops
// sending.
func (c *Client) SavedMessages(ctx context.Context, q api.SavedQuery) (io.ReadCloser, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	values := savedValues(q)
	values.Set("first", strconv.FormatUint(uint64(q.Range.First), 10))
	values.Set("last", strconv.FormatUint(uint64(q.Range.Last), 10))
	response, err := c.open(ctx, api.Prefix+"backup/messages?"+values.Encode())
	if err != nil {
		cancel(nil)
		return nil, err
	}
	return &timeoutReader{ctx: ctx, client: c, body: response.Body, idleTimer: time.AfterFunc(c.readTimeout, func() { cancel(errReadTimeout) }), cancel: cancel}, nil
}

// timeoutReader is a response body that fails if the node sends nothing for too long.
type timeoutReader struct {
	ctx       context.Context
	client    *Client
	body      io.ReadCloser
	idleTimer *time.Timer
	cancel    context.CancelCauseFunc
}

func (r *timeoutReader) Read(p []byte) (int, error) {
	r.idleTimer.Reset(r.client.readTimeout)
	n, err := r.body.Read(p)
	r.idleTimer.Stop() // time spent in the caller does not count
	if err != nil && err != io.EOF {
		if r.ctx.Err() != nil {
			err = context.Cause(r.ctx)
		}
		err = &UnreachableError{URL: r.client.base, Err: err}
	}
	return n, err
}

func (r *timeoutReader) Close() error {
	r.idleTimer.Stop()
	r.cancel(nil)
	return r.body.Close()
}
