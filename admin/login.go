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
	// nodeHeader carries the signature that authenticates a node. userHeader names the original caller of a forwarded
	// request and is covered by the signature.
	nodeHeader = "Geomq-Node"
	userHeader = "Geomq-User"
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
	c, err := newClient(base, newHTTPClient(secure, l))
	if err == nil && l.User != "" && strings.HasPrefix(c.base, "http:") && !isLoopback(strings.TrimPrefix(c.base, "http://")) {
		return nil, fmt.Errorf("%w: passwords are sent only over TLS or to this machine, and %s is neither: prefix its address with https://", ErrBadRequest, c.base)
	}
	return c, err
}

// authTransport adds credentials to each request.
type authTransport struct {
	*http.Transport
	login Login
}

// RoundTrip implements http.RoundTripper.
func (p authTransport) RoundTrip(r *http.Request) (*http.Response, error) {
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

// signature authenticates one request as coming from a node. An eavesdropper on a plaintext connection can replay that
// request but cannot forge another.
func signature(secret []byte, method, uri, user string, body []byte) string {
	mac := hmac.New(sha256.New, secret)
	fmt.Fprintf(mac, "geomq admin 1: %q %q %q %x", method, uri, user, sha256.Sum256(body))
	return hex.EncodeToString(mac.Sum(nil))
}

// signed reports whether a node of this deployment sent r.
func (s *Server) signed(w http.ResponseWriter, r *http.Request) (bool, error) {
	given := r.Header.Get(nodeHeader)
	secrets := s.cfg.secrets()
	if given == "" || len(secrets) == 0 {
		return false, nil
	}
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxOperationBytes))
	if err != nil {
		return false, fmt.Errorf("%w: cannot read the request body: %w", ErrBadRequest, err)
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	return slices.ContainsFunc(secrets, func(secret []byte) bool {
		return hmac.Equal([]byte(given), []byte(signature(secret, r.Method, r.RequestURI, r.Header.Get(userHeader), body)))
	}), nil
}

// secrets returns the valid secrets, or nil if nodes do not authenticate each other.
func (cfg *Config) secrets() [][]byte {
	switch {
	case cfg.Secrets != nil:
		return cfg.Secrets()
	case cfg.Secret != nil:
		return [][]byte{cfg.Secret}
	}
	return nil
}

// login returns the credentials for requests to other nodes.
func (cfg *Config) login() Login {
	return Login{Now: func() []byte {
		if all := cfg.secrets(); len(all) > 0 {
			return all[0]
		}
		return nil
	}}
}

// isLoopback reports whether address, with or without a port, is a loopback address.
func isLoopback(address string) bool {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		host = strings.Trim(address, "[]")
	}
	return strings.EqualFold(host, "localhost") || net.ParseIP(host).IsLoopback()
}
