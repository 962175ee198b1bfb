package main

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestRenewedCertificatesAreReloaded(t *testing.T) {
	dir := t.TempDir()
	succeed(t, "init", "--dir", dir, "--region", "us=a.example.com")
	succeed(t, "cert", "foreign", "--dir", filepath.Join(dir, "other"))
	node, client := identityIn(t, filepath.Join(dir, "us-1"), "node"), identityIn(t, filepath.Join(dir, "client"), "client")
	if out := succeed(t, "cert", "--renew", dir, "--days", "10", "--host", "g.example.com"); strings.Count(out, "valid until") != 4 {
		t.Errorf("want the certificates of the node, the operator, backups and Prometheus:\n%s", out)
	}
	if state := node.State(); state.Refused != nil || time.Until(state.Until) > 10*24*time.Hour {
		t.Errorf("not reloaded: %+v", state)
	}
	if faults := node.Faults("a.example.com", "localhost", "127.0.0.1", "g.example.com"); len(faults) > 0 || node.CheckRegion("eu") == nil || client.Host() != "" {
		t.Errorf("hosts or region are wrong: %v", faults)
	}
	succeed(t, "cert", "--renew", node.State().File)
	if state := node.State(); time.Until(state.Until) < 800*24*time.Hour {
		t.Errorf("a single file was not renewed: %+v", state)
	}
	if r := newCLI(nil).run(t.Context(), "cert", "--renew", filepath.Join(dir, "other"), "--dir", filepath.Join(dir, "authority")); r.code == exitOK {
		t.Errorf("renewed the certificate of another CA: %+v", r)
	}
}

func TestRenewalPreservesKeyAndPermissions(t *testing.T) {
	dir := t.TempDir()
	succeed(t, "init", "--dir", dir, "--region", "us=a.example.com")
	cert, certErr := os.ReadFile(filepath.Join(dir, "us-1/node.crt"))
	key, keyErr := os.ReadFile(filepath.Join(dir, "us-1/node.key"))
	combined := filepath.Join(dir, "us-1/combined.pem")
	if err := errors.Join(certErr, keyErr, os.WriteFile(combined, append(key, cert...), 0o600), os.WriteFile(filepath.Join(dir, "key.pem"), key, 0o600)); err != nil {
		t.Fatal(err)
	}
	contains(t, succeed(t, "cert", "--renew", dir), "combined.pem is valid until")
	if _, err := tls.LoadX509KeyPair(combined, combined); err != nil {
		t.Error(err)
	}
	if info, err := os.Stat(combined); err != nil {
		t.Error(err)
	} else if info.Mode() != 0o600 {
		t.Errorf("the file with the private key now has mode %s", info.Mode())
	}
}

func TestConfigCheckRejectsUnusableCertificates(t *testing.T) {
	for says, change := range map[string]func(*x509.Certificate){
		"lacks clientAuth": func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth} },
		"lacks serverAuth": func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth} },
		"has no host name": func(c *x509.Certificate) { c.DNSNames, c.IPAddresses = nil, nil },
		"expired":          func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) },
	} {
		dir := t.TempDir()
		succeed(t, "init", "--dir", dir, "--region", "us=a.example.com")
		load := func(name string) tls.Certificate {
			pair, err := tls.LoadX509KeyPair(filepath.Join(dir, name+".crt"), filepath.Join(dir, name+".key"))
			if err != nil {
				t.Fatal(err)
			}
			return pair
		}
		ca, leaf := load("authority/ca"), load("us-1/node").Leaf
		change(leaf)
		signed, err := x509.CreateCertificate(rand.Reader, leaf, ca.Leaf, leaf.PublicKey, ca.PrivateKey)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, "us-1/node.crt"), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: signed}), 0o644); err != nil {
			t.Fatal(err)
		}
		if r := newCLI(nil).run(t.Context(), "config", "check", filepath.Join(dir, "us-1/geomq.yaml")); r.code == exitOK || !strings.Contains(fmt.Sprint(r), says) {
			t.Errorf("%s: %+v", says, r)
		}
	}
}
