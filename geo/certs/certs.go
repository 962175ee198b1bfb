// Package certs creates and loads the TLS certificates of nodes, gateways and tools.
//
// Certificates are read from PEM files and reloaded when the files change, so they can be rotated without a restart.
// The CA file is read only once.
package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync"
	"time"
)

// ErrFiles means that a certificate, key or CA file is unusable. The wrapping error names the file and the reason.
var ErrFiles = errors.New("the certificate cannot be used")

// ErrHost means that a host name is not valid in a certificate.
var ErrHost = errors.New("invalid host name")

// Files holds the paths of PEM files.
type Files struct {
	// Cert is the certificate followed by its intermediates, and Key its private key. Set both or neither.
	Cert, Key string
	// CA holds the trusted CA certificates. If empty, the system roots are used.
	CA string
}

// Identity is a certificate and a set of trusted CAs. It is safe for concurrent use.
type Identity struct {
	files Files
	roots *x509.CertPool // nil means the system roots

	mu      sync.Mutex // guards the fields below
	pair    *tls.Certificate
	changed time.Time // modification time of the loaded certificate file
	refused error     // why the current files were rejected

	rejections rejections
}

// Load reads the files. The error wraps ErrFiles.
func Load(files Files) (*Identity, error) {
	id := &Identity{files: files}
	if files.CA != "" {
		text, err := readPEM(files.CA)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrFiles, err)
		}
		if id.roots = x509.NewCertPool(); !id.roots.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("%w: %s holds no certificate in PEM form", ErrFiles, files.CA)
		}
	}
	if files.Cert == "" {
		return id, nil
	}
	if err := id.read(); err != nil {
		return nil, err
	}
	return id, nil
}

// read loads the certificate, unless checkReplacement rejects it. The caller must hold id.mu or have exclusive access.
func (id *Identity) read() error {
	info, err := os.Stat(id.files.Cert)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrFiles, err)
	}
	pair, err := readPair(id.files)
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("%w: %w; make the file readable by the user that runs geomq, e.g. chown geomq %s", ErrFiles, err, id.files.Key)
	}
	if err != nil {
		return fmt.Errorf("%w: %s with %s: %w", ErrFiles, id.files.Cert, id.files.Key, err)
	}
	if id.pair != nil {
		if err := id.checkReplacement(&pair, id.pair); err != nil {
			return err
		}
	}
	id.pair, id.changed = &pair, info.ModTime()
	return nil
}

func readPair(files Files) (tls.Certificate, error) {
	cert, err := readPEM(files.Cert)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := readPEM(files.Key)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}

// readPEM reads a file and strips byte order marks, which hide blocks from package pem. Concatenated files may contain
// several.
func readPEM(file string) ([]byte, error) {
	text, err := os.ReadFile(file)
	return bytes.ReplaceAll(text, []byte("\ufeff"), nil), err
}

// certificate returns the newest usable certificate. During a rotation the certificate and key may not match; it then
// returns the previous one.
func (id *Identity) certificate() *tls.Certificate {
	id.mu.Lock()
	defer id.mu.Unlock()
	if id.pair == nil {
		return nil
	}
	id.refused = nil
	if info, err := os.Stat(id.files.Cert); err != nil || !info.ModTime().Equal(id.changed) {
		id.refused = id.read()
	}
	return id.pair
}

// Host returns the first host in the certificate, or "" if there is none.
func (id *Identity) Host() string {
	pair := id.certificate()
	if pair == nil {
		return ""
	}
	if len(pair.Leaf.DNSNames) > 0 {
		return pair.Leaf.DNSNames[0]
	}
	if len(pair.Leaf.IPAddresses) > 0 {
		return pair.Leaf.IPAddresses[0].String()
	}
	return ""
}

// Clients is a server's policy for client certificates.
type Clients int

const (
	// NoClientCert requests no client certificate.
	NoClientCert Clients = iota
	// Known verifies a client certificate if one is presented.
	Known
	// RequireClientCert requires a valid client certificate.
	RequireClientCert
)

// ClientPolicy returns RequireClientCert if verify is set, and NoClientCert otherwise.
func ClientPolicy(verify bool) Clients {
	if verify {
		return RequireClientCert
	}
	return NoClientCert
}

// Server returns a TLS configuration for accepting connections. The Identity needs a certificate, and CAs if clients
// are verified.
func (id *Identity) Server(clients Clients) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS12, ClientCAs: id.roots,
		ClientAuth:     [...]tls.ClientAuthType{tls.NoClientCert, tls.VerifyClientCertIfGiven, tls.RequireAndVerifyClientCert}[clients],
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return id.certificate(), nil },
	}
}

// Client returns a TLS configuration for outgoing connections. The dialer must set ServerName, as crypto/tls, nats.go
// and net/http do automatically.
func (id *Identity) Client() *tls.Config {
	cfg := &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: id.roots}
	if id.files.Cert != "" {
		cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return id.certificate(), nil }
	}
	return cfg
}

// Self returns a client configuration for a server that presents this same certificate, at any address.
func (id *Identity) Self() *tls.Config {
	cfg := id.Client()
	cfg.ServerName = id.Host()
	return cfg
}

// Peers returns a mutual TLS configuration that serves for both accepting and dialing.
func (id *Identity) Peers() *tls.Config {
	cfg := id.Server(RequireClientCert)
	cfg.RootCAs, cfg.GetClientCertificate = id.roots, id.Client().GetClientCertificate
	return cfg
}
