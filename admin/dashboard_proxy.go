package admin

import (
	"crypto/subtle"
	"crypto/tls"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
)

// Forward returns a proxy that gives a local browser access to a node's dashboard and API with this process's
// credentials, such as its certificate. Everything is served under /KEY/, so that other users of the machine cannot use
// it. A cookie would leak to servers on other ports.
//
// node is called for the base URL on each request. gone is called with a URL that is unreachable.
func Forward(key string, secure *tls.Config, node func() string, gone func(url string)) http.Handler {
	return Login{}.Forward(key, secure, node, gone)
}

// Forward is like the function Forward but authenticates with l.
func (l Login) Forward(key string, secure *tls.Config, node func() string, gone func(url string)) http.Handler {
	proxy := &httputil.ReverseProxy{
		Transport:     newHTTPClient(secure, l).Transport,
		FlushInterval: -1, // operations stream their progress
		Rewrite: func(r *httputil.ProxyRequest) {
			if target, err := url.Parse(node()); err == nil {
				r.SetURL(target)
			}
			r.Out.Header.Del("Origin") // already checked here
		},
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) {
			if r.Context().Err() == nil {
				gone(r.URL.Scheme + "://" + r.URL.Host)
			}
			writeError(w, http.StatusBadGateway, codeNotReady, err.Error())
		},
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		given, _, whole := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
		switch {
		case !allowedHost(r.Host, nil) || !sameSite(r):
			writeError(w, http.StatusForbidden, codeForbidden, "the request has a foreign Origin or Host")
		case !whole || subtle.ConstantTimeCompare([]byte(given), []byte(key)) != 1:
			writeError(w, http.StatusForbidden, codeForbidden, "open the address that geomq dashboard printed")
		default:
			http.StripPrefix("/"+key, proxy).ServeHTTP(w, r)
		}
	})
}
