package certs

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"geomq/internal/sys"
)

var (
	// ErrForeign means that a certificate is not one that the CA issued to a node or a client.
	ErrForeign = errors.New("not issued by this CA")
	// ErrNoCertificate means that a file contains no certificate.
	ErrNoCertificate = errors.New("the file contains no certificate")
)

// Renew atomically replaces the certificate in file, which may have expired, with one that is valid for life, and
// returns its expiry. The CA in the directory from must have issued it. The subject, region, hosts and key stay the
// same, so a running node accepts it. hosts are added, unless it is a client's certificate, which has none.
func Renew(from, file string, hosts []string, life time.Duration) (until time.Time, err error) {
	if err := validateHosts(hosts); err != nil {
		return until, err
	}
	signer, err := readPair(In(from, caName))
	if err != nil {
		return until, fmt.Errorf("%w: the CA in %s: %w", ErrFiles, from, err)
	}
	if file, err = filepath.EvalSymlinks(file); err != nil {
		return until, err
	}
	text, err := readPEM(file)
	if err != nil {
		return until, err
	}
	var before []byte // other blocks, such as the key
	block, rest := pem.Decode(text)
	for ; block != nil && block.Type != "CERTIFICATE"; block, rest = pem.Decode(rest) {
		before = text[:len(text)-len(rest)]
	}
	if block == nil {
		return until, fmt.Errorf("%s: %w", file, ErrNoCertificate)
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return until, fmt.Errorf("%w: %s: %w", ErrFiles, file, err)
	}
	if cert.IsCA || cert.CheckSignatureFrom(signer.Leaf) != nil {
		return until, fmt.Errorf("%s: %w", file, ErrForeign)
	}
	if len(hostsOf(cert)) > 0 {
		addHosts(cert, hosts)
	}
	if text, err = reissue(cert, life, &signer); err != nil {
		return until, err
	}
	if err = sys.RewriteFile(file, slices.Concat(before, text, rest)); errors.Is(err, fs.ErrPermission) {
		err = fmt.Errorf("replace %s: %w; its directory must be writable, and only its owner or root can renew it", file, fs.ErrPermission)
	}
	return cert.NotAfter, err
}

func reissue(cert *x509.Certificate, life time.Duration, signer *tls.Certificate) ([]byte, error) {
	if err := setValidity(cert, life, signer); err != nil {
		return nil, err
	}
	signed, err := x509.CreateCertificate(rand.Reader, cert, signer.Leaf, cert.PublicKey, signer.PrivateKey)
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: signed}), err
}
