package admin

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
)

const (
	// nodeHeader has the signature by which nodes know each other, userHeader who gave a node what it passes
	// on; the signature covers that.
	nodeHeader = "Geomq-Node"
	userHeader = "Geomq-User"
)

// Login is how a Client shows who asks, besides the certificate of its TLS: a person by User and Password,
// a node by the Secret of its deployment. The zero Login shows nothing.
type Login struct {
	User, Password string
	Secret         []byte
	// Now gives the Secret for each request, where it changes.
	Now func() []byte
}

func (l Login) secret() []byte {
	if l.Now != nil {
		return l.Now()
	}
	return l.Secret
}

// Client is NewSecureClient for who logs in. No password goes in clear to another machine.
func (l Login) Client(base string, secure *tls.Config) (*Client, error) {
	if secure != nil && !strings.Contains(base, "://") {
		base = "https://" + base
	}
	c, err := newClient(base, newHTTPClient(secure, l))
	if err == nil && l.User != "" && strings.HasPrefix(c.base, "http:") && !isLoopback(strings.TrimPrefix(c.base, "http://")) {
		return nil, fmt.Errorf("%w: a password goes only over TLS, or to this machine, and %s is neither: write https:// in front of its address", ErrBadRequest, c.base)
	}
	return c, err
}

// proving has each request show who asks.
type proving struct {
	*http.Transport
	login Login
}

// RoundTrip implements http.RoundTripper.
func (p proving) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	if p.login.User != "" {
		r.SetBasicAuth(p.login.User, p.login.Password)
	}
	if secret := p.login.secret(); secret != nil {
		var body []byte
		if r.GetBody != nil {
			again, err := r.GetBody()
			if err != nil {
				return nil, err
			}
			if body, err = io.ReadAll(again); err != nil {
				return nil, err
			}
		}
		r.Header.Set(nodeHeader, signature(secret, r.Method, r.URL.RequestURI(), r.Header.Get(userHeader), body))
	}
	return p.Transport.RoundTrip(r)
}

// signature is what only a node of the deployment can make. It holds for one question or order alone: who
// listens in where nodes speak in clear can send that once more, and nothing else.
func signature(secret []byte, method, uri, user string, body []byte) string {
	mac := hmac.New(sha256.New, secret)
	fmt.Fprintf(mac, "geomq admin 1: %q %q %q %x", method, uri, user, sha256.Sum256(body))
	return hex.EncodeToString(mac.Sum(nil))
}

// signed tells whether a node of this deployment sent r.
func (s *Server) signed(w http.ResponseWriter, r *http.Request) (bool, error) {
	given := r.Header.Get(nodeHeader)
	secrets := s.cfg.secrets()
	if given == "" || len(secrets) == 0 {
		return false, nil
	}
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxOrder))
	if err != nil {
		return false, fmt.Errorf("%w: the order can't be read: %w", ErrBadRequest, err)
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	return slices.ContainsFunc(secrets, func(secret []byte) bool {
		return hmac.Equal([]byte(given), []byte(signature(secret, r.Method, r.RequestURI, r.Header.Get(userHeader), body)))
	}), nil
}

// secrets are those that count; none where nodes don't know each other.
func (cfg *Config) secrets() [][]byte {
	switch {
	case cfg.Secrets != nil:
		return cfg.Secrets()
	case cfg.Secret != nil:
		return [][]byte{cfg.Secret}
	}
	return nil
}

// login is how the server shows other nodes that it is one.
func (cfg *Config) login() Login {
	return Login{Now: func() []byte {
		if all := cfg.secrets(); len(all) > 0 {
			return all[0]
		}
		return nil
	}}
}

// isLoopback tells whether an address, with a port or without, is one of this machine.
func isLoopback(address string) bool {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		host = strings.Trim(address, "[]")
	}
	return strings.EqualFold(host, "localhost") || net.ParseIP(host).IsLoopback()
}
