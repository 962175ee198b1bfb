package apiclient

import (
	"crypto/subtle"
	"crypto/tls"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"

	"geomq/internal/admin/api"
)

// Forward returns a proxy that gives a local browser access to a node's dashboard and API with l and the
// certificate in secure. Everything is served under /KEY/, so that other users of the machine cannot use
// it. A cookie would leak to servers on other ports.
//
// node is called for the base URL on each request. gone is called with a URL that is unreachable.
func (l Login) Forward(key string, secure *tls.Config, node func() string, gone func(url string)) http.Handler {
	proxy := &httputil.ReverseProxy{
		Transport:     NewHTTPClient(secure, l).Transport,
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
			api.WriteError(w, http.StatusBadGateway, api.CodeNotReady, err.Error())
		},
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		given, _, whole := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
		switch {
		case !api.AllowedHost(r.Host, nil) || !api.SameSite(r):
			api.WriteError(w, http.StatusForbidden, api.CodeForbidden, "the request has a foreign Origin or Host")
		case !whole || subtle.ConstantTimeCompare([]byte(given), []byte(key)) != 1:
			api.WriteError(w, http.StatusForbidden, api.CodeForbidden, "open the address that geomq dashboard printed")
		default:
			http.StripPrefix("/"+key, proxy).ServeHTTP(w, r)
		}
	})
}
