// Package certs holds what nodes, gateways and tools show each other to prove who they
// are, and whose word they trust.
//
// Certificates are read from PEM files, and again when these change, so that one can be
// replaced while the process runs. The list of authorities is read once.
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

// ErrFiles goes to who names files that don't hold what they should: the text says which,
// and what is wrong with it.
var ErrFiles = errors.New("the certificate can't be used")

// ErrHost goes to who wants a certificate for a host that no client would find in it.
var ErrHost = errors.New("no host has this name")

// Files name PEM files.
type Files struct {
	// Cert is a certificate, followed by those between it and its authority, and Key its
	// key. Both or none.
	Cert, Key string
	// CA holds the certificates of the authorities that are trusted; the system's where it
	// is empty.
	CA string
}

// Identity is a certificate and a list of authorities. Its methods may be called from any
// number of goroutines.
type Identity struct {
	files Files
	roots *x509.CertPool // nil: the system's

	mu      sync.Mutex // guards what follows
	pair    *tls.Certificate
	changed time.Time // when the file of pair had been written
	refused error     // why what is in the files now isn't used

	strangers strangers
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

// read takes the certificate from its files, unless it is worse than the one in use. Who
// calls it has the lock, or is alone.
func (id *Identity) read() error {
	info, err := os.Stat(id.files.Cert)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrFiles, err)
	}
	pair, err := readPair(id.files)
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("%w: %w; give the file to the user who runs geomq, e.g. chown geomq %s", ErrFiles, err, id.files.Key)
	}
	if err != nil {
		return fmt.Errorf("%w: %s with %s: %w", ErrFiles, id.files.Cert, id.files.Key, err)
	}
	if id.pair != nil {
		if err := id.worse(&pair, id.pair); err != nil {
			return err
		}
	}
	id.pair, id.changed = &pair, info.ModTime()
	return nil
}

// readPair reads a certificate and its key.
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

// readPEM leaves out byte order marks, behind which package pem finds no block. Files that were put together
// have one for each part.
func readPEM(file string) ([]byte, error) {
	text, err := os.ReadFile(file)
	return bytes.ReplaceAll(text, []byte("\ufeff"), nil), err
}

// certificate is the newest one that can be used. While its files are being replaced they
// may not fit each other: then it is the one of before.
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

// Host is the first host that the certificate is for; empty where there is none.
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

// Clients says of whom a server wants a certificate.
type Clients int

const (
	// Anybody need show none.
	Anybody Clients = iota
	// Known ones may show one, and what they show is checked: see Proven.
	Known
	// Proven ones alone are let in.
	Proven
)

// Clientele is Proven where clients have to show a certificate, else Anybody.
func Clientele(verify bool) Clients {
	if verify {
		return Proven
	}
	return Anybody
}

// Server is how to accept connections. The Identity needs a certificate, and authorities
// where clients are to show theirs.
func (id *Identity) Server(clients Clients) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS12, ClientCAs: id.roots,
		ClientAuth:     [...]tls.ClientAuthType{tls.NoClientCert, tls.VerifyClientCertIfGiven, tls.RequireAndVerifyClientCert}[clients],
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return id.certificate(), nil },
	}
}

// Client is how to connect to others. Who dials gives the host that they must prove to be,
// as crypto/tls, nats.go and net/http do by themselves.
func (id *Identity) Client() *tls.Config {
	cfg := &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: id.roots}
	if id.files.Cert != "" {
		cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return id.certificate(), nil }
	}
	return cfg
}

// Self is how to connect to a server that shows this same certificate, at whatever address.
func (id *Identity) Self() *tls.Config {
	cfg := id.Client()
	cfg.ServerName = id.Host()
	return cfg
}

// Peers is for those who are servers and clients of each other over one configuration.
func (id *Identity) Peers() *tls.Config {
	cfg := id.Server(Proven)
	cfg.RootCAs, cfg.GetClientCertificate = id.roots, id.Client().GetClientCertificate
	return cfg
}
