package apiserver

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"geomq/internal/admin/api"
)

// serveSaved wraps a backup handler and requires the admin role.
func (s *Server) serveSaved(answer func(api.BackupSource, http.ResponseWriter, *http.Request) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if !s.requireAdmin(w, r, "making a backup", "backups") {
			return
		}
		if s.elsewhere(w, r) {
			return
		}
		saver, err := backendAs[api.BackupSource](s.cfg.Backend)
		if err != nil {
			fail(w, err)
			return
		}
		if err := answer(saver, w, r); err != nil {
			fail(w, err)
		}
	}
}

func serveSavedRegion(saver api.BackupSource, w http.ResponseWriter, r *http.Request) error {
	region, err := saver.Saved(r.Context())
	if err == nil {
		api.WriteJSON(w, http.StatusOK, region)
	}
	return err
}

func serveSavedStream(saver api.BackupSource, w http.ResponseWriter, r *http.Request) error {
	http.NewResponseController(w).SetWriteDeadline(time.Now().Add(2 * api.BackupTimeout))
	stream, err := saver.SavedStream(r.Context(), r.URL.Query().Get("team"), r.URL.Query().Get("stream"))
	if err == nil {
		api.WriteJSON(w, http.StatusOK, stream)
	}
	return err
}

func serveSavedMessages(saver api.BackupSource, w http.ResponseWriter, r *http.Request) error {
	values := r.URL.Query()
	q := api.SavedQuery{Team: values.Get("team"), Stream: values.Get("stream")}
	if err := errors.Join(offsetParam(values, "first", &q.Range.First), offsetParam(values, "last", &q.Range.Last)); err != nil {
		return err
	}
	if q.Range.First == 0 || q.Range.Len() == 0 {
		return fmt.Errorf("%w: first and last must specify a non-empty range of the stream", api.ErrBadRequest)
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

func (s *streamingWriter) Write(p []byte) (int, error) {
	if !s.begun {
		s.begun = true
		s.w.Header().Set("Content-Type", "application/octet-stream")
	}
	http.NewResponseController(s.w).SetWriteDeadline(time.Now().Add(2 * api.WriteTimeout))
	return s.w.Write(p)
}

func backupDone(_ api.Operator, _ context.Context, op api.BackupDoneRequest, _ api.Report) (api.Outcome, error) {
	return api.Outcome{Text: fmt.Sprintf("backup %.64s is complete", op.ID)}, nil
}
