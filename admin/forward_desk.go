package admin

import (
	"crypto/subtle"
	"crypto/tls"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
)

// Forward gives a browser on this machine a node's page and API, with the rights of this process, such as
// its certificate. All is below /KEY/, so that other users of the machine, who reach loopback, too, get
// nothing. A cookie would be shown to the servers at all other ports.
//
// node is asked for the base URL with each request; gone is told of one that can't be reached.
func Forward(key string, secure *tls.Config, node func() string, gone func(url string)) http.Handler {
	return Login{}.Forward(key, secure, node, gone)
}

// Forward is the function Forward for who logs in.
func (l Login) Forward(key string, secure *tls.Config, node func() string, gone func(url string)) http.Handler {
	proxy := &httputil.ReverseProxy{
		Transport:     newHTTPClient(secure, l).Transport,
		FlushInterval: -1, // orders tell of their steps one by one
		Rewrite: func(r *httputil.ProxyRequest) {
			if target, err := url.Parse(node()); err == nil {
				r.SetURL(target)
			}
			r.Out.Header.Del("Origin") // it was looked at here
		},
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) {
			if r.Context().Err() == nil {
				gone(r.URL.Scheme + "://" + r.URL.Host)
			}
			refuse(w, http.StatusBadGateway, codeNotReady, err.Error())
		},
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		given, _, whole := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
		switch {
		case !meantForUs(r.Host, nil) || !sameSite(r):
			refuse(w, http.StatusForbidden, codeForbidden, "this comes from another page or name")
		case !whole || subtle.ConstantTimeCompare([]byte(given), []byte(key)) != 1:
			refuse(w, http.StatusForbidden, codeForbidden, "open the address that geomq desk has printed")
		default:
			http.StripPrefix("/"+key, proxy).ServeHTTP(w, r)
		}
	})
}
