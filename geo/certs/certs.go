package certs

import (
	"crypto/tls"
	"errors"
	"sync"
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

	mu      sync.Mutex // guards the fields below
	loaded  material
	refused error // why the current files were rejected

	rejections rejections
}

// Load reads the files. The error wraps ErrFiles.
func Load(files Files) (*Identity, error) {
	var loaded material
	var err error
	if files.CA != "" {
		if loaded, err = loaded.withCA(files.CA); err != nil {
			return nil, err
		}
	}
	if files.Cert != "" {
		if loaded, err = loaded.withCertificate(files); err != nil {
			return nil, err
		}
	}
	return &Identity{files: files, loaded: loaded}, nil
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

// certificate returns the newest usable certificate, or nil if the Identity has none.
func (id *Identity) certificate() *tls.Certificate { return id.current().pair }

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
	return id.withReload(&tls.Config{
		MinVersion:     tls.VersionTLS12,
		ClientAuth:     [...]tls.ClientAuthType{tls.NoClientCert, tls.VerifyClientCertIfGiven, tls.RequireAndVerifyClientCert}[clients],
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return id.certificate(), nil },
	})
}

// Client returns a TLS configuration for outgoing connections. The dialer must set ServerName, as crypto/tls, nats.go
// and net/http do automatically. Its CAs are those of this moment; see Current.
func (id *Identity) Client() *tls.Config {
	cfg := &tls.Config{MinVersion: tls.VersionTLS12}
	if id.files.Cert != "" {
		cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return id.certificate(), nil }
	}
	return id.withReload(cfg)
}

// Self returns a client configuration for a server that presents this same certificate, at any address.
func (id *Identity) Self() *tls.Config {
	cfg := id.Client()
	cfg.ServerName = id.Host()
	return cfg
}
