package apiserver

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"geomq/internal/admin/api"
)

// backupQuery is like query, and also requires the admin role and forwards requests for other nodes.
func backupQuery[F any](s *Server, serve func(http.ResponseWriter, *http.Request, F) error) http.HandlerFunc {
	serveHere := query(s, serve)
	return func(w http.ResponseWriter, r *http.Request) {
		if s.requireAdmin(w, r, "making a backup") && !s.elsewhere(w, r) {
			serveHere(w, r)
		}
	}
}

func serveSavedRegion(w http.ResponseWriter, r *http.Request, describe api.DescribeBackup) error {
	region, err := describe(r.Context())
	return respond(w, region, err)
}

func serveSavedStream(w http.ResponseWriter, r *http.Request, describe api.DescribeStream) error {
	http.NewResponseController(w).SetWriteDeadline(time.Now().Add(2 * api.BackupTimeout))
	stream, err := describe(r.Context(), r.URL.Query().Get("team"), r.URL.Query().Get("stream"))
	return respond(w, stream, err)
}

func serveSavedMessages(w http.ResponseWriter, r *http.Request, export api.ExportMessages) error {
	values := r.URL.Query()
	q := api.SavedQuery{Team: values.Get("team"), Stream: values.Get("stream")}
	if err := errors.Join(offsetParam(values, "first", &q.Range.First), offsetParam(values, "last", &q.Range.Last)); err != nil {
		return err
	}
	if q.Range.First == 0 || q.Range.Len() == 0 {
		return fmt.Errorf("%w: first and last must specify a non-empty range of the stream", api.ErrBadRequest)
	}
	out := &streamingWriter{w: w}
	err := export(r.Context(), q, out)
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

func (s *streamingWriter) Write(p []byte) (int, error) {
	if !s.begun {
		s.begun = true
		s.w.Header().Set("Content-Type", "application/octet-stream")
	}
	http.NewResponseController(s.w).SetWriteDeadline(time.Now().Add(2 * api.WriteTimeout))
	return s.w.Write(p)
}

func backupDone(_ context.Context, op api.BackupDoneRequest, _ api.Report) (api.Outcome, error) {
	return api.Outcome{Text: fmt.Sprintf("backup %.64s is complete", op.ID)}, nil
}
