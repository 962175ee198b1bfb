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
	"slices"
	"strings"
	"time"

	"geomq/geo"
	"geomq/internal/sys"
)

const (
	caLifetime = 10 * 365 * 24 * time.Hour
	caName     = "ca"
)

// MaxLifetime is the longest validity period that all systems accept. Apple counts both the first and the last second.
const MaxLifetime = 825 * 24 * time.Hour

// backdate is subtracted from NotBefore to tolerate slow clocks.
const backdate = time.Hour

// In returns the paths that Create writes.
func In(dir, name string) Files {
	return Files{Cert: filepath.Join(dir, name+".crt"), Key: filepath.Join(dir, name+".key"), CA: filepath.Join(dir, caName+".crt")}
}

// Bearer describes the subject of a certificate.
type Bearer struct {
	// Name is the certificate's common name.
	Name string
	// Hosts are the subject's DNS names and IP addresses. A client has none.
	Hosts []string
	// Region restricts the certificate to the nodes of one region. It is empty for any region, and for clients.
	Region geo.Region
	// Life is the maximum validity period.
	Life time.Duration
}

// Create writes NAME.crt and NAME.key to dir: a server and client certificate for the given DNS names and IP addresses.
// It is signed by the CA in ca.crt and ca.key, which is created if necessary. If a file already exists, the error
// matches fs.ErrExist.
func Create(dir, name string, hosts []string) (Files, error) {
	return CreateFor(dir, name, hosts, MaxLifetime)
}

// CreateFor is like Create, but the certificate expires after life, or with its CA if that is earlier.
func CreateFor(dir, name string, hosts []string, life time.Duration) (Files, error) {
	files := In(dir, name)
	return files, Issue(dir, files, Bearer{Name: name, Hosts: hosts, Life: life})
}

// Issue writes a certificate and key for b, signed by the CA in the directory from, which is created if necessary. It
// also copies the CA certificate to files.CA, the only file that it overwrites. The directory of files must exist.
func Issue(from string, files Files, b Bearer) error {
	if err := validateHosts(b.Hosts); err != nil {
		return err
	}
	if err := os.MkdirAll(from, 0o755); err != nil {
		return err
	}
	root := In(from, caName).Cert
	signer, err := loadOrCreateCA(from, root)
	if err != nil {
		return err
	}
	name := []rune(b.Name) // X.509 allows 64 characters
	cert := &x509.Certificate{
		Subject: pkix.Name{CommonName: string(name[:min(len(name), 64)])}, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	if b.Region != "" {
		cert.URIs = []*url.URL{{Scheme: regionScheme, Host: string(b.Region)}}
	}
	addHosts(cert, b.Hosts)
	if files.CA != root {
		text, err := sys.ReadSmallFile(root)
		if err != nil {
			return err
		}
		if err := os.WriteFile(files.CA, text, 0o644); err != nil {
			return err
		}
	}
	return write(files, cert, b.Life, signer)
}

func validateHosts(hosts []string) error {
	for _, host := range hosts {
		if !isHost(host) {
			return fmt.Errorf("%w: %q; specify only a DNS name or an IP address, with non-ASCII names in xn-- form", ErrHost, host)
		}
	}
	return nil
}

// addHosts adds the hosts that cert does not list yet.
func addHosts(cert *x509.Certificate, hosts []string) {
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil && !slices.ContainsFunc(cert.IPAddresses, ip.Equal) {
			cert.IPAddresses = append(cert.IPAddresses, ip)
		} else if ip == nil && !slices.Contains(cert.DNSNames, host) {
			cert.DNSNames = append(cert.DNSNames, host)
		}
	}
}

// isHost reports whether host is valid in a certificate.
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

// loadOrCreateCA returns the CA in dir, creating it if necessary.
func loadOrCreateCA(dir, cert string) (*tls.Certificate, error) {
	if _, err := os.Stat(cert); errors.Is(err, fs.ErrNotExist) {
		if err := write(In(dir, caName), caTemplate("geomq "+caName), caLifetime, nil); err != nil {
			return nil, err
		}
	}
	return loadCA(dir)
}

func caTemplate(name string) *x509.Certificate {
	return &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		IsCA: true, BasicConstraintsValid: true,
	}
}

// write writes the result of generate. The key is written first, so that an interruption never leaves a certificate
// without a key.
func write(files Files, cert *x509.Certificate, life time.Duration, signer *tls.Certificate) error {
	keyPEM, certPEM, err := generate(cert, life, signer)
	if err != nil {
		return err
	}
	if err := writeNew(files.Key, keyPEM, 0o600); err != nil {
		return err
	}
	return writeNew(files.Cert, certPEM, 0o644)
}

// generate creates a key, and signs cert for it, or self-signs it if signer is nil.
func generate(cert *x509.Certificate, life time.Duration, signer *tls.Certificate) (keyPEM, certPEM []byte, err error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	parent, by := cert, crypto.PrivateKey(key)
	if signer != nil {
		parent, by = signer.Leaf, signer.PrivateKey
	}
	if err := setValidity(cert, life, signer); err != nil {
		return nil, nil, err
	}
	signed, err := x509.CreateCertificate(rand.Reader, cert, parent, key.Public(), by)
	if err != nil {
		return nil, nil, err
	}
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, nil, err
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret}), encodeCertificate(signed), nil
}

// setValidity gives cert a new serial number and validity period, which ends no later than that of signer, if any.
func setValidity(cert *x509.Certificate, life time.Duration, signer *tls.Certificate) (err error) {
	if cert.SerialNumber, err = rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127)); err != nil {
		return err
	}
	now := time.Now().Truncate(time.Second)
	cert.NotBefore, cert.NotAfter = now.Add(-backdate), now.Add(life)
	if longest := cert.NotBefore.Add(MaxLifetime - time.Second); life <= MaxLifetime && cert.NotAfter.After(longest) {
		cert.NotAfter = longest
	}
	if signer != nil {
		parent := signer.Leaf
		if now.After(parent.NotAfter) {
			return fmt.Errorf("%w: the CA expired on %s; replace it with geomq cert --replace-ca", ErrFiles, parent.NotAfter.Format(time.DateOnly))
		}
		if cert.NotAfter.After(parent.NotAfter) {
			cert.NotAfter = parent.NotAfter
		}
	}
	return nil
}

func writeNew(path string, text []byte, mode fs.FileMode) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	return errors.Join(err, f.Sync(), f.Close())
}
