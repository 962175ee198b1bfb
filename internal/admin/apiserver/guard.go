package apiserver

import (
	"context"
	"errors"
	"fmt"
	"mime"
	"net"
	"net/http"
	"strings"

	"geomq/geo/certs"
	"geomq/geo/serving"
	"geomq/geo/users"
	"geomq/internal/admin/api"
)

// guard rejects requests for other hosts, which prevents DNS rebinding, and operations that a foreign web page could
// have sent.
func (s *Server) guard(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Content-Type-Options", "nosniff")
		w.Header().Set("Cache-Control", "no-store")
		isOperation := strings.HasPrefix(r.URL.Path, api.OperationPath)
		switch {
		case !api.AllowedHost(r.Host, s.cfg.Names) && !s.certificateCovers(r.Host):
			api.WriteError(w, http.StatusMisdirectedRequest, api.CodeHost, fmt.Sprintf(
				"unknown host name %q; use the node's IP address, its advertise.admin, or a name in its certificate", r.Host))
		case isOperation && r.Method != http.MethodPost:
			w.Header().Set("Allow", "POST")
			api.WriteError(w, http.StatusMethodNotAllowed, api.CodeMethod, "operations must be sent with POST")
		case !isOperation && r.Method != http.MethodGet && r.Method != http.MethodHead:
			w.Header().Set("Allow", "GET, HEAD")
			api.WriteError(w, http.StatusMethodNotAllowed, api.CodeMethod, "this part of the API is read-only: use GET or HEAD")
		case isProbe(r):
			next.ServeHTTP(w, r)
		default:
			if a, ok := s.admit(w, r); ok {
				next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), callerKey{}, a)))
			}
		}
	})
}

// certificateCovers reports whether the node's current certificate is valid for the host of hostport.
func (s *Server) certificateCovers(hostport string) bool {
	if s.cfg.Identity == nil {
		return false
	}
	pair, err := s.cfg.Identity.Server(certs.NoClientCert).GetCertificate(nil)
	return err == nil && pair != nil && pair.Leaf.VerifyHostname(hostOf(hostport)) == nil
}

// admit authenticates the caller, requires read access, and rejects possibly forged operations. The role for each
// operation is checked by its handler.
func (s *Server) admit(w http.ResponseWriter, r *http.Request) (caller, bool) {
	a, err := s.authenticate(w, r)
	if s.users() != nil && !a.known {
		s.unlisted.record(r, err)
	}
	var unauthenticated unauthenticatedError
	switch {
	case errors.As(err, &unauthenticated) && s.users() != nil:
		requireLogin(w, err.Error())
	case errors.As(err, &unauthenticated): // no login could succeed
		api.WriteError(w, http.StatusForbidden, api.CodeForbidden, err.Error())
	case err != nil:
		fail(w, err)
	case !a.role.Covers(users.View) && !s.admitsTeam(r, a):
		api.WriteError(w, http.StatusForbidden, api.CodeForbidden, s.denyReason(a, users.View, "reading this"))
	default:
		if !a.role.Covers(users.View) {
			w.Header().Set(teamHeader, "1")
		}
		reason := forbids(r)
		if !strings.HasPrefix(r.URL.Path, api.OperationPath) || reason == "" {
			return a, true
		}
		api.WriteError(w, http.StatusForbidden, api.CodeForbidden, reason)
	}
	return a, false
}

// isProbe reports whether r is a health check, which needs no login. Its handler must name no log, topic or group unless
// mayView is true.
func isProbe(r *http.Request) bool {
	return r.URL.Path == "/healthz" || (r.URL.Path == "/readyz" && !r.URL.Query().Has(serving.Parameter))
}

// mayView reports whether the sender of a probe has the role view.
func (s *Server) mayView(w http.ResponseWriter, r *http.Request) bool {
	a, err := s.authenticate(w, r)
	return err == nil && a.role.Covers(users.View)
}

// hasClientCert reports whether the caller presented a verified certificate.
func hasClientCert(r *http.Request) bool { return r.TLS != nil && len(r.TLS.VerifiedChains) > 0 }

// forbids returns why the operation in r is rejected regardless of the caller's role, or "".
func forbids(r *http.Request) string {
	kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
	switch {
	case r.Header.Get(api.OperationHeader) == "" || kind != "application/json":
		return "operations require the headers Geomq-Verb: 1 and Content-Type: application/json, to prevent cross-site requests"
	case !api.SameSite(r):
		return "cross-site operations are not allowed"
	}
	return ""
}

// requireAdmin restricts a read-only route like a destructive operation. If the caller is refused, it responds and
// returns false. The response names the action, such as "making a backup".
func (s *Server) requireAdmin(w http.ResponseWriter, r *http.Request, action string) bool {
	reason := s.denyReason(callerOf(r.Context()), users.Admin, action)
	if reason != "" {
		api.WriteError(w, http.StatusForbidden, api.CodeForbidden, reason)
	}
	return reason == ""
}

func onLoopback(address net.Addr) bool {
	tcp, ok := address.(*net.TCPAddr)
	return ok && tcp.IP.IsLoopback()
}
