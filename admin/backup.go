package admin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"geomq/geo"
	"geomq/geo/saved"
	"geomq/geo/users"
)

// SavedQuery selects data for a backup. An empty Node means any node of Region.
type SavedQuery struct {
	Region geo.Region
	Node   string
	// Team and Stream identify a stream. Range selects its messages.
	Team, Stream string
	Range        geo.Range
}

// BackupSource is an optional Backend interface for backups.
type BackupSource interface {
	// Saved describes the data that the node can back up.
	Saved(context.Context) (saved.Region, error)
	// SavedStream returns a stream's current metadata. It wraps ErrNotFound if the stream is not on this node.
	SavedStream(ctx context.Context, team, stream string) (saved.Stream, error)
	// SavedMessages writes a range of messages in the format of package internal/feature/export.
	SavedMessages(ctx context.Context, q SavedQuery, to io.Writer) error
}

// serveSaved wraps a backup handler and requires the admin role.
func (s *Server) serveSaved(answer func(BackupSource, http.ResponseWriter, *http.Request) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		caller := callerOf(r.Context())
		if reason := s.denyReason(caller, users.Admin, "making a backup"); reason != "" {
			writeError(w, http.StatusForbidden, codeForbidden, reason)
			return
		}
		if !s.trusts(r, caller) {
			writeError(w, http.StatusForbidden, codeForbidden, fmt.Sprintf(
				"this node listens on the non-loopback address %s and you presented no certificate: backups there require tls.verify or insecure: true in its configuration", s.Addr()))
			return
		}
		if s.elsewhere(w, r) {
			return
		}
		saver, ok := s.cfg.Backend.(BackupSource)
		if !ok {
			fail(w, fmt.Errorf("%w: this node has nothing to back up", ErrNotReady))
			return
		}
		if err := answer(saver, w, r); err != nil {
			fail(w, err)
		}
	}
}

func serveSavedRegion(saver BackupSource, w http.ResponseWriter, r *http.Request) error {
	region, err := saver.Saved(r.Context())
	if err == nil {
		writeJSON(w, http.StatusOK, region)
	}
	return err
}

func serveSavedStream(saver BackupSource, w http.ResponseWriter, r *http.Request) error {
	http.NewResponseController(w).SetWriteDeadline(time.Now().Add(2 * backupTimeout))
	stream, err := saver.SavedStream(r.Context(), r.URL.Query().Get("team"), r.URL.Query().Get("stream"))
	if err == nil {
		writeJSON(w, http.StatusOK, stream)
	}
	return err
}

func serveSavedMessages(saver BackupSource, w http.ResponseWriter, r *http.Request) error {
	values := r.URL.Query()
	q := SavedQuery{Team: values.Get("team"), Stream: values.Get("stream")}
	if err := errors.Join(offsetParam(values, "first", &q.Range.First), offsetParam(values, "last", &q.Range.Last)); err != nil {
		return err
	}
	if q.Range.First == 0 || q.Range.Len() == 0 {
		return fmt.Errorf("%w: first and last must specify a non-empty range of the stream", ErrBadRequest)
	}
	out := &streamingWriter{w: w}
	err := saver.SavedMessages(r.Context(), q, out)
	if err != nil && out.begun { // a truncated response must not look complete
		panic(http.ErrAbortHandler)
	}
	return err
}

// streamingWriter extends the write deadline on every write, so that a long response can continue while the client
// reads it.
type streamingWriter struct {
	w     http.ResponseWriter
	begun bool
}

func (a *streamingWriter) Write(p []byte) (int, error) {
	if !a.begun {
		a.begun = true
		a.w.Header().Set("Content-Type", "application/octet-stream")
	}
	http.NewResponseController(a.w).SetWriteDeadline(time.Now().Add(2 * writeTimeout))
	return a.w.Write(p)
}

// backupTimeout limits how long a node may take to return backup metadata.
const backupTimeout = time.Minute

func (q SavedQuery) values() url.Values {
	values := url.Values{}
	setIf(values, "region", string(q.Region))
	setIf(values, "node", q.Node)
	setIf(values, "team", q.Team)
	setIf(values, "stream", q.Stream)
	return values
}

// Saved returns a description of the data that a node can back up.
func (c *Client) Saved(ctx context.Context, q SavedQuery) (region saved.Region, err error) {
	err = c.readWithin(ctx, backupTimeout, apiPath+"backup?"+q.values().Encode(), &region)
	return region, err
}

// SavedStream returns a stream's metadata.
func (c *Client) SavedStream(ctx context.Context, q SavedQuery) (stream saved.Stream, err error) {
	err = c.readWithin(ctx, backupTimeout, apiPath+"backup/stream?"+q.values().Encode(), &stream)
	return stream, err
}

// SavedMessages returns a range of a stream in the format of package internal/feature/export. Reads fail if the node stops
// sending.
func (c *Client) SavedMessages(ctx context.Context, q SavedQuery) (io.ReadCloser, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	values := q.values()
	values.Set("first", strconv.FormatUint(uint64(q.Range.First), 10))
	values.Set("last", strconv.FormatUint(uint64(q.Range.Last), 10))
	response, err := c.open(ctx, apiPath+"backup/messages?"+values.Encode())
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

// BackupDoneRequest records that a backup of Region is complete, for monitoring.
type BackupDoneRequest struct {
	Region geo.Region `json:"region"`
	ID     string     `json:"id"`
}

// Verb implements Operation.
func (BackupDoneRequest) Verb() string { return "backup done" }

// Dry implements Operation.
func (BackupDoneRequest) Dry() bool { return false }

// In implements Operation.
func (o BackupDoneRequest) In() (geo.Region, error) { return o.Region, checkRegion(o.Region) }

func backupDone(_ Operator, _ context.Context, op BackupDoneRequest, _ Report) (Outcome, error) {
	return Outcome{Text: fmt.Sprintf("backup %.64s is complete", op.ID)}, nil
}

// BackupHistory is an optional Backend interface.
type BackupHistory interface {
	// LastBackup returns the time of the last BackupDoneRequest for the node's region, or the zero time.
	LastBackup() time.Time
}
