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
	// orderPath is below which everything changes something, and nothing else does.
	orderPath = apiPath + "do/"
	// orderHeader goes with every order. A page in a browser can't set it on a
	// request to another site without asking that first, which nobody answers.
	orderHeader = "Geomq-Verb"
)

// guard lets only requests pass that are meant for this host: reading ones, and
// orders that no web page can have sent. A page in a browser can have its own name
// resolve to our address and read the answers; but then the request carries that
// name.
func (s *Server) guard(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Content-Type-Options", "nosniff")
		w.Header().Set("Cache-Control", "no-store")
		ordering := strings.HasPrefix(r.URL.Path, orderPath)
		switch {
		case !meantForUs(r.Host, s.cfg.Names):
			refuse(w, http.StatusMisdirectedRequest, codeHost, fmt.Sprintf(
				"this node is not called %q; use its IP address, or add the name to the node's configuration", r.Host))
		case ordering && r.Method != http.MethodPost:
			w.Header().Set("Allow", "POST")
			refuse(w, http.StatusMethodNotAllowed, codeMethod, "an order is sent with POST")
		case !ordering && r.Method != http.MethodGet && r.Method != http.MethodHead:
			w.Header().Set("Allow", "GET, HEAD")
			refuse(w, http.StatusMethodNotAllowed, codeMethod, "this part of the API only reads: use GET or HEAD")
		case slices.Contains(openPaths, r.URL.Path):
			next.ServeHTTP(w, r)
		default:
			if a, ok := s.admit(w, r); ok {
				next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), askerKey{}, a)))
			}
		}
	})
}

// admit finds out who asks, and refuses who may not look, and orders that may have come from a web page.
// Which orders somebody may give is looked at where these are served.
func (s *Server) admit(w http.ResponseWriter, r *http.Request) (asker, bool) {
	a, err := s.who(w, r)
	if s.users() != nil && !a.known {
		s.strangers.note(r, err)
	}
	var strange strangerError
	switch {
	case errors.As(err, &strange):
		demand(w, err.Error())
	case err != nil:
		fail(w, err)
	case s.cfg.Verify && !proven(r) && !a.known:
		const text = "this node answers who shows a certificate that its authority has signed; geomq takes one from GEOMQ_CERT and GEOMQ_KEY"
		if s.users() != nil {
			demand(w, text+", or a user's name and password from GEOMQ_USER and GEOMQ_PASSWORD")
		} else {
			refuse(w, http.StatusForbidden, codeForbidden, text)
		}
	case s.lacks(a, users.View, "looking") != "":
		refuse(w, http.StatusForbidden, codeForbidden, s.lacks(a, users.View, "looking"))
	default:
		reason := s.forbids(r, a)
		if !strings.HasPrefix(r.URL.Path, orderPath) || reason == "" {
			return a, true
		}
		refuse(w, http.StatusForbidden, codeForbidden, reason)
	}
	return a, false
}

// openPaths are for those who watch the node: they tell nothing that is in a log.
var openPaths = []string{"/healthz", "/readyz", "/metrics"}

// proven tells whether who asks has shown a certificate; only good ones get so far.
func proven(r *http.Request) bool { return r.TLS != nil && len(r.TLS.VerifiedChains) > 0 }

// forbids says why an order of a that came as r is not taken from anybody, "" where it is.
func (s *Server) forbids(r *http.Request, a asker) string {
	kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
	switch {
	case r.Header.Get(orderHeader) == "" || kind != "application/json":
		return "an order carries the headers Geomq-Verb: 1 and Content-Type: application/json, so that no web page can send it"
	case !sameSite(r):
		return "this order comes from the web page of another site"
	case !s.trusts(r, a):
		return fmt.Sprintf("this node listens at %s, beyond loopback, and you have shown no certificate: it takes orders there only with tls.verify, or with insecure: true, in its configuration", s.Addr())
	}
	return ""
}

// trusts tells whether the node takes orders that come in a's way.
func (s *Server) trusts(r *http.Request, a asker) bool {
	return s.cfg.Insecure || a.known || proven(r) || onLoopback(s.listener.Addr())
}

// sameSite tells whether r came from no web page or from one of this host's own.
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

// meantForUs tells whether the Host of a request is an IP address, localhost or
// one of names.
func meantForUs(hostport string, names []string) bool {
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
