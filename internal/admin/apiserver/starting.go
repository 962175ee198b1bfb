package apiserver

import (
	"net/http"
	"sync"
	"sync/atomic"

	"geomq/internal/admin/api"
)

// Starting takes the place of the admin API while a node's start takes long. It answers /healthz with 200, and everything else with
// 503 and a reason. No caller logs in, so the reason must name no log, topic or group.
type Starting struct {
	server  *Server
	reason  atomic.Pointer[string]
	serving sync.WaitGroup
}

// NewStarting opens the listener, and serves until Close. Of cfg, it needs only Listen, Log and the settings for TLS.
func NewStarting(cfg Config, reason string) (*Starting, error) {
	s := &Starting{server: &Server{cfg: cfg}}
	s.SetReason(reason)
	if _, err := s.server.open(nil); err != nil {
		return nil, err
	}
	s.server.http.Handler = http.HandlerFunc(s.serve)
	s.serving.Go(func() { _ = s.server.http.Serve(s.server.listener) }) // it fails when it is closed
	return s, nil
}

// SetReason changes why the node is not ready.
func (s *Starting) SetReason(reason string) { s.reason.Store(&reason) }

func (s *Starting) serve(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/healthz" {
		serveHealth(w, r)
		return
	}
	api.WriteError(w, http.StatusServiceUnavailable, api.CodeNotReady, *s.reason.Load())
}

// Close closes the listener and all connections. It is idempotent.
func (s *Starting) Close() {
	_ = s.server.http.Close() // no request has anything to finish
	s.server.Close()
	s.serving.Wait()
}
