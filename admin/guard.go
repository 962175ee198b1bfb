package admin

import (
	"context"
	"errors"
	"fmt"
	"mime"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"geomq/geo/users"
)

const (
	// operationPath is the prefix of all routes that change state, and of no others.
	operationPath = apiPath + "do/"
	// operationHeader is required on every operation. A browser sends it cross-site only after a preflight request, which
	// is rejected.
	operationHeader = "Geomq-Verb"
)

// guard rejects requests for other hosts, which prevents DNS rebinding, and operations that a foreign web page could
// have sent.
func (s *Server) guard(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Content-Type-Options", "nosniff")
		w.Header().Set("Cache-Control", "no-store")
		isOperation := strings.HasPrefix(r.URL.Path, operationPath)
		switch {
		case !allowedHost(r.Host, s.cfg.Names):
			writeError(w, http.StatusMisdirectedRequest, codeHost, fmt.Sprintf(
				"unknown host name %q; use the node's IP address, or add the name to its configuration", r.Host))
		case isOperation && r.Method != http.MethodPost:
			w.Header().Set("Allow", "POST")
			writeError(w, http.StatusMethodNotAllowed, codeMethod, "operations must be sent with POST")
		case !isOperation && r.Method != http.MethodGet && r.Method != http.MethodHead:
			w.Header().Set("Allow", "GET, HEAD")
			writeError(w, http.StatusMethodNotAllowed, codeMethod, "this part of the API is read-only: use GET or HEAD")
		case slices.Contains(openPaths, r.URL.Path):
			next.ServeHTTP(w, r)
		default:
			if a, ok := s.admit(w, r); ok {
				next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), callerKey{}, a)))
			}
		}
	})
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
	case errors.As(err, &unauthenticated):
		requireLogin(w, err.Error())
	case err != nil:
		fail(w, err)
	case s.cfg.Verify && !hasClientCert(r) && !a.known:
		const text = "this node requires a client certificate signed by its CA; geomq reads one from GEOMQ_CERT and GEOMQ_KEY"
		if s.users() != nil {
			requireLogin(w, text+", or a user name and password from GEOMQ_USER and GEOMQ_PASSWORD")
		} else {
			writeError(w, http.StatusForbidden, codeForbidden, text)
		}
	case !a.role.Covers(users.View) && !s.admitsTeam(r, a):
		writeError(w, http.StatusForbidden, codeForbidden, s.denyReason(a, users.View, "reading this"))
	default:
		if !a.role.Covers(users.View) {
			w.Header().Set(teamHeader, "1")
		}
		reason := s.forbids(r, a)
		if !strings.HasPrefix(r.URL.Path, operationPath) || reason == "" {
			return a, true
		}
		writeError(w, http.StatusForbidden, codeForbidden, reason)
	}
	return a, false
}

// openPaths need no authentication. They are for monitoring and reveal no message data.
var openPaths = []string{"/healthz", "/readyz", "/metrics"}

// hasClientCert reports whether the caller presented a verified certificate.
func hasClientCert(r *http.Request) bool { return r.TLS != nil && len(r.TLS.VerifiedChains) > 0 }

// forbids returns why the operation in r is rejected regardless of a's role, or "".
func (s *Server) forbids(r *http.Request, a caller) string {
	kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
	switch {
	case r.Header.Get(operationHeader) == "" || kind != "application/json":
		return "operations require the headers Geomq-Verb: 1 and Content-Type: application/json, to prevent cross-site requests"
	case !sameSite(r):
		return "cross-site operations are not allowed"
	case !s.trusts(r, a):
		return fmt.Sprintf("this node listens on the non-loopback address %s and you presented no certificate: operations there require tls.verify or insecure: true in its configuration", s.Addr())
	}
	return ""
}

// trusts reports whether the caller is authenticated, local, or allowed by Insecure.
func (s *Server) trusts(r *http.Request, a caller) bool {
	return s.cfg.Insecure || a.known || hasClientCert(r) || onLoopback(s.listener.Addr())
}

// sameSite reports whether r has no Origin, or this host's.
func sameSite(r *http.Request) bool {
	origin := r.Header.Get("Origin")
	if origin == "" {
		return true
	}
	u, err := url.Parse(origin)
	return err == nil && u.Host == r.Host
}

func onLoopback(address net.Addr) bool {
	tcp, ok := address.(*net.TCPAddr)
	return ok && tcp.IP.IsLoopback()
}

// allowedHost reports whether hostport is an IP address, localhost or one of names.
func allowedHost(hostport string, names []string) bool {
	host := hostport
	if h, _, err := net.SplitHostPort(hostport); err == nil {
		host = h
	}
	host = strings.TrimSuffix(strings.TrimPrefix(host, "["), "]")
	if bare, _, zoned := strings.Cut(host, "%"); zoned {
		host = bare
	}
	if net.ParseIP(host) != nil || strings.EqualFold(host, "localhost") {
		return true
	}
	return slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, host) })
}
