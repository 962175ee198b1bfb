package certs

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"math/big"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"geomq/geo"
)

const (
	authorityLife = 10 * 365 * 24 * time.Hour
	authorityName = "ca"
)

// Life is the longest for which all systems accept a certificate; Apple's count it from
// its first second to its last one.
const Life = 825 * 24 * time.Hour

// early is how long before its making a certificate is good, for clocks that are behind.
const early = time.Hour

// In is where Create writes.
func In(folder, name string) Files {
	return Files{Cert: filepath.Join(folder, name+".crt"), Key: filepath.Join(folder, name+".key"), CA: filepath.Join(folder, authorityName+".crt")}
}

// Bearer is who a certificate is for.
type Bearer struct {
	// Name is the certificate's common name.
	Name string
	// Hosts are names and IP addresses by which others reach the bearer; a client has none.
	Hosts []string
	// Region is the only one for whose nodes the certificate is good; empty: for any, and for clients.
	Region geo.Region
	// Life is for how long it is good at most.
	Life time.Duration
}

// Create writes NAME.crt and NAME.key into folder: a certificate for these hosts (names
// and IP addresses), with which a node accepts and opens connections. It is signed by the
// authority in ca.crt and ca.key there, which is made if there is none. A file that exists
// is not written over: that is an error that matches fs.ErrExist.
func Create(folder, name string, hosts []string) (Files, error) {
	return CreateFor(folder, name, hosts, Life)
}

// CreateFor is Create with a certificate that expires after life, or with its authority.
func CreateFor(folder, name string, hosts []string, life time.Duration) (Files, error) {
	files := In(folder, name)
	return files, Issue(folder, files, Bearer{Name: name, Hosts: hosts, Life: life})
}

// Issue writes a certificate for b and its key, signed by the authority in folder from, which is
// made if there is none, and a copy of the authority's certificate. The folder of files is there.
// Only that copy is written over.
func Issue(from string, files Files, b Bearer) error {
	for _, host := range b.Hosts {
		if !isHost(host) {
			return fmt.Errorf("%w: %q; give a name or an IP address alone, letters beyond ASCII as xn--", ErrHost, host)
		}
	}
	if err := os.MkdirAll(from, 0o755); err != nil {
		return err
	}
	root := In(from, authorityName).Cert
	signer, err := authority(from, root)
	if err != nil {
		return err
	}
	called := []rune(b.Name) // of which X.509 takes 64
	cert := &x509.Certificate{
		Subject: pkix.Name{CommonName: string(called[:min(len(called), 64)])}, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	if b.Region != "" {
		cert.URIs = []*url.URL{{Scheme: regionScheme, Host: string(b.Region)}}
	}
	for _, host := range b.Hosts {
		if ip := net.ParseIP(host); ip != nil {
			cert.IPAddresses = append(cert.IPAddresses, ip)
		} else {
			cert.DNSNames = append(cert.DNSNames, host)
		}
	}
	if files.CA != root {
		text, err := os.ReadFile(root)
		if err != nil {
			return err
		}
		if err := os.WriteFile(files.CA, text, 0o644); err != nil {
			return err
		}
	}
	return write(files, cert, b.Life, signer)
}

// isHost tells whether clients can find host in a certificate.
func isHost(host string) bool {
	if net.ParseIP(host) != nil {
		return true
	}
	for label := range strings.SplitSeq(strings.TrimPrefix(host, "*."), ".") {
		if label == "" || len(label) > 63 || strings.Trim(strings.ToLower(label), "abcdefghijklmnopqrstuvwxyz0123456789-_") != "" {
			return false
		}
	}
	return len(host) <= 253
}

// authority reads the one in folder, or makes it.
func authority(folder, cert string) (*tls.Certificate, error) {
	files := Files{Cert: cert, Key: filepath.Join(folder, authorityName+".key")}
	if _, err := os.Stat(cert); errors.Is(err, fs.ErrNotExist) {
		self := &x509.Certificate{
			Subject: pkix.Name{CommonName: "geomq " + authorityName}, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
			IsCA: true, BasicConstraintsValid: true,
		}
		if err := write(files, self, authorityLife, nil); err != nil {
			return nil, err
		}
	}
	pair, err := tls.LoadX509KeyPair(files.Cert, files.Key)
	if err != nil {
		return nil, fmt.Errorf("%w: %s with %s: %w", ErrFiles, files.Cert, files.Key, err)
	}
	return &pair, nil
}

// write signs cert, by itself where signer is nil, and writes it behind its key: a broken
// off attempt leaves no certificate without one.
func write(files Files, cert *x509.Certificate, life time.Duration, signer *tls.Certificate) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	if cert.SerialNumber, err = rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127)); err != nil {
		return err
	}
	now := time.Now().Truncate(time.Second)
	cert.NotBefore, cert.NotAfter = now.Add(-early), now.Add(life)
	if longest := cert.NotBefore.Add(Life - time.Second); life <= Life && cert.NotAfter.After(longest) {
		cert.NotAfter = longest
	}
	parent, by := cert, crypto.PrivateKey(key)
	if signer != nil {
		parent, by = signer.Leaf, signer.PrivateKey
		if now.After(parent.NotAfter) {
			return fmt.Errorf("%w: the authority expired on %s; make certificates in a new folder, and give all nodes its %s.crt as well", ErrFiles, parent.NotAfter.Format(time.DateOnly), authorityName)
		}
		if cert.NotAfter.After(parent.NotAfter) {
			cert.NotAfter = parent.NotAfter
		}
	}
	signed, err := x509.CreateCertificate(rand.Reader, cert, parent, key.Public(), by)
	if err != nil {
		return err
	}
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	if err := writeNew(files.Key, "PRIVATE KEY", secret, 0o600); err != nil {
		return err
	}
	return writeNew(files.Cert, "CERTIFICATE", signed, 0o644)
}

func writeNew(path, kind string, block []byte, mode fs.FileMode) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	return errors.Join(pem.Encode(f, &pem.Block{Type: kind, Bytes: block}), f.Sync(), f.Close())
}
