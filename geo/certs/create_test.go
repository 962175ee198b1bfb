package certs

import (
	"crypto/ecdsa"
	"crypto/x509"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"software.sslmate.com/src/go-pkcs12"
)

func leaf(t *testing.T, dir, name string, life time.Duration, hosts ...string) *x509.Certificate {
	t.Helper()
	files, err := CreateFor(dir, name, hosts, life)
	if err != nil {
		t.Fatal(err)
	}
	id, err := Load(files)
	if err != nil {
		t.Fatal(err)
	}
	pair, err := id.Server(NoClientCert).GetCertificate(nil)
	if err != nil {
		t.Fatal(err)
	}
	return pair.Leaf
}

// Apple systems count both the first and the last second, and reject longer periods.
func TestCertificateMeetsPlatformLimits(t *testing.T) {
	dir := t.TempDir()
	for name, life := range map[string]time.Duration{"longest": MaxLifetime, "a-day-less": MaxLifetime - 24*time.Hour, strings.Repeat("n", 100): time.Hour} {
		c := leaf(t, dir, name, life, "127.0.0.1", "node_1.example.com", "*.example.com")
		good := c.NotAfter.Sub(c.NotBefore) + time.Second
		if good > 825*24*time.Hour || time.Until(c.NotAfter) < life-backdate-time.Minute {
			t.Errorf("%s is good for %s from %s on", name, good, c.NotBefore)
		}
		if len(c.Subject.CommonName) > 64 || c.SerialNumber.Sign() <= 0 || len(c.SerialNumber.Bytes()) > 20 || len(c.AuthorityKeyId) == 0 {
			t.Errorf("%s: %+v", name, c)
		}
		if len(c.DNSNames) != 2 || len(c.IPAddresses) != 1 || len(c.ExtKeyUsage) != 2 || c.IsCA {
			t.Errorf("%s: %+v", name, c)
		}
	}
}

func TestCertificateExpiresWithItsCA(t *testing.T) {
	dir := t.TempDir()
	if c := leaf(t, dir, "node", 2*caLifetime); time.Until(c.NotAfter) > caLifetime {
		t.Errorf("the certificate is valid until %s, after its CA expires", c.NotAfter)
	}
}

func TestForBrowserIncludesCA(t *testing.T) {
	dir := t.TempDir()
	files, err := Create(dir, "alice", nil)
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "alice.p12")
	password, err := ForBrowser(files, path)
	if err != nil {
		t.Fatal(err)
	}
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	key, cert, authorities, err := pkcs12.DecodeChain(data, password)
	if err != nil || len(authorities) != 1 || cert.CheckSignatureFrom(authorities[0]) != nil || !key.(*ecdsa.PrivateKey).PublicKey.Equal(cert.PublicKey) {
		t.Errorf("%v: %v of %v", err, cert, authorities)
	}
	if _, err := ForBrowser(files, path); !errors.Is(err, fs.ErrExist) {
		t.Errorf("the file was overwritten: %v", err)
	}
}

func TestCreateRejectsInvalidHosts(t *testing.T) {
	for _, host := range []string{"", "a b", "https://a.example", "a.example:4222", "[::1]", "a.example.", "münchen.example", "a.*.example", strings.Repeat("a", 64) + ".example"} {
		if _, err := Create(t.TempDir(), "node", []string{host}); !errors.Is(err, ErrHost) {
			t.Errorf("%q: %v", host, err)
		}
	}
}
