package apiclient

import (
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"strings"

	"geomq/internal/admin/api"
)

// Login holds a Client's credentials other than its TLS certificate: User and Password for a person, or the
// deployment's Secret for a node. The zero Login is anonymous.
type Login struct {
	User, Password string
	Secret         []byte
	// Now, if set, returns the current Secret for each request.
	Now func() []byte
}

func (l Login) secret() []byte {
	if l.Now != nil {
		return l.Now()
	}
	return l.Secret
}

// Client is like NewSecureClient but authenticates with l. It refuses to send a password in plaintext to another
// machine.
func (l Login) Client(base string, secure *tls.Config) (*Client, error) {
	if secure != nil && !strings.Contains(base, "://") {
		base = "https://" + base
	}
	c, err := Using(base, NewHTTPClient(secure, l))
	if err == nil && l.User != "" && strings.HasPrefix(c.base, "http:") && !api.IsLoopback(strings.TrimPrefix(c.base, "http://")) {
		return nil, fmt.Errorf("%w: passwords are sent only over TLS or to this machine, and %s is neither: prefix its address with https://", api.ErrBadRequest, c.base)
	}
	return c, err
}

// authTransport adds credentials to each request.
type authTransport struct {
	*http.Transport
	login Login
}

// RoundTrip implements http.RoundTripper.
func (t authTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	if err := t.login.Authorize(r); err != nil {
		return nil, err
	}
	return t.Transport.RoundTrip(r)
}

// Authorize adds l's credentials to r. It omits a password that would reach another machine in plaintext.
func (l Login) Authorize(r *http.Request) error {
	if l.User != "" && (r.URL.Scheme == "https" || api.IsLoopback(r.URL.Host)) {
		r.SetBasicAuth(l.User, l.Password)
	}
	secret := l.secret()
	if secret == nil {
		return nil
	}
	var body []byte
	if r.GetBody != nil {
		again, err := r.GetBody()
		if err != nil {
			return err
		}
		if body, err = io.ReadAll(again); err != nil {
			return err
		}
	}
	r.Header.Set(api.NodeHeader, api.Signature(secret, r.Method, r.URL.RequestURI(), r.Header.Get(api.UserHeader), body))
	return nil
}
