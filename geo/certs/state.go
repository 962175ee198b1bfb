package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"
)

// State describes the certificate that an Identity uses.
type State struct {
	// File is the certificate's path. Until is when it or its CA chain expires.
	File  string
	Until time.Time
	// Refused is the reason why a newer certificate on disk was rejected, or nil.
	Refused error
}

// State reloads the certificate if it has changed, and returns its state. It returns the zero State if there is no
// certificate.
func (id *Identity) State() State {
	pair := id.certificate()
	if pair == nil {
		return State{}
	}
	id.mu.Lock()
	defer id.mu.Unlock()
	return State{File: id.files.Cert, Until: id.until(pair), Refused: id.refused}
}

// Faults returns the reasons why peers would reject the certificate for the given hosts. Each wraps ErrFiles.
func (id *Identity) Faults(hosts ...string) []error {
	pair := id.certificate()
	if pair == nil {
		return nil
	}
	faults := append(checkValidity(pair.Leaf), checkHosts(pair.Leaf, hosts)...)
	if !id.signed(pair) {
		faults = append(faults, fmt.Errorf("it is not signed by any CA in %s", filepath.Base(id.files.CA)))
	}
	return id.wrapped(faults)
}

// CheckUsage returns an error if the certificate's extended key usage excludes servers, or with client also clients.
func (id *Identity) CheckUsage(client bool) error {
	pair := id.certificate()
	if pair == nil {
		return nil
	}
	usages := pair.Leaf.ExtKeyUsage
	switch {
	case len(usages) == 0 || slices.Contains(usages, x509.ExtKeyUsageAny):
	case !slices.Contains(usages, x509.ExtKeyUsageServerAuth):
		return fmt.Errorf("%w: %s: its extended key usage lacks serverAuth", ErrFiles, id.files.Cert)
	case client && !slices.Contains(usages, x509.ExtKeyUsageClientAuth):
		return fmt.Errorf("%w: %s: its extended key usage lacks clientAuth, which a node needs to connect to brokers", ErrFiles, id.files.Cert)
	}
	return nil
}

func (id *Identity) wrapped(faults []error) []error {
	for i, fault := range faults {
		faults[i] = fmt.Errorf("%w: %s: %w", ErrFiles, id.files.Cert, fault)
	}
	return faults
}

// checkReplacement returns an error if peers that accept pair would reject next.
func (id *Identity) checkReplacement(next, pair *tls.Certificate) error {
	faults := append(checkValidity(next.Leaf), checkHosts(next.Leaf, hostsOf(pair.Leaf))...)
	if id.signed(pair) && !id.signed(next) {
		faults = append(faults, fmt.Errorf("it is not signed by any CA in %s: add its CA to that file, and restart", filepath.Base(id.files.CA)))
	}
	return errors.Join(id.wrapped(faults)...)
}

func checkValidity(cert *x509.Certificate) []error {
	switch now := time.Now(); {
	case now.After(cert.NotAfter):
		return []error{fmt.Errorf("it expired on %s", cert.NotAfter.UTC().Format(time.DateOnly))}
	case now.Before(cert.NotBefore):
		return []error{fmt.Errorf("it is not valid before %s", cert.NotBefore.UTC().Format(time.RFC3339))}
	}
	return nil
}

// checkHosts returns an error for each host that cert does not cover.
func checkHosts(cert *x509.Certificate, hosts []string) (faults []error) {
	for _, host := range hosts {
		if !slices.Contains(cert.DNSNames, host) && cert.VerifyHostname(host) != nil {
			faults = append(faults, fmt.Errorf("it is not valid for %s", host))
		}
	}
	return faults
}

func hostsOf(cert *x509.Certificate) []string {
	hosts := slices.Clone(cert.DNSNames)
	for _, ip := range cert.IPAddresses {
		hosts = append(hosts, ip.String())
	}
	return hosts
}

// signed reports whether pair chains to a trusted CA, ignoring the current date.
func (id *Identity) signed(pair *tls.Certificate) bool { return len(id.chains(pair)) > 0 }

func (id *Identity) chains(pair *tls.Certificate) [][]*x509.Certificate {
	intermediates := x509.NewCertPool()
	for _, der := range pair.Certificate[1:] {
		if cert, err := x509.ParseCertificate(der); err == nil {
			intermediates.AddCert(cert)
		}
	}
	chains, _ := pair.Leaf.Verify(x509.VerifyOptions{
		Roots: id.roots, Intermediates: intermediates, CurrentTime: pair.Leaf.NotBefore, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
	})
	return chains
}

// until returns when the longest-lived chain from pair to a CA expires.
func (id *Identity) until(pair *tls.Certificate) time.Time {
	var latest time.Time
	for _, chain := range id.chains(pair) {
		ends := pair.Leaf.NotAfter
		for _, cert := range chain {
			if cert.NotAfter.Before(ends) {
				ends = cert.NotAfter
			}
		}
		if ends.After(latest) {
			latest = ends
		}
	}
	if latest.IsZero() {
		return pair.Leaf.NotAfter
	}
	return latest
}
