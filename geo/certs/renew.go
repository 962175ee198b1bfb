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
// returns its expiry. The CA in the directory from must have issued it, or the CA that it is replacing. The subject,
// region, hosts and key stay the same, so a running node accepts it. hosts are added, unless it is a client's
// certificate, which has none.
func Renew(from, file string, hosts []string, life time.Duration) (until time.Time, err error) {
	if err := validateHosts(hosts); err != nil {
		return until, err
	}
	signer, err := loadCA(from)
	if err != nil {
		return until, err
	}
	replacement, err := OpenReplacement(from, nil)
	if err != nil {
		return until, err
	}
	previous := signer.Leaf
	if replacement.phase == Issuing {
		previous = replacement.old
	}
	return renew(file, previous, signer, hosts, life)
}

// renew has signer sign the certificate in file, which previous or signer must have issued.
func renew(file string, previous *x509.Certificate, signer *tls.Certificate, hosts []string, life time.Duration) (until time.Time, err error) {
	text, err := readPEM(file)
	if err != nil {
		return until, err
	}
	var before []byte // other blocks, such as the key
	block, rest := pem.Decode(text)
	for ; block != nil && block.Type != certificateBlock; block, rest = pem.Decode(rest) {
		before = text[:len(text)-len(rest)]
	}
	if block == nil {
		return until, fmt.Errorf("%s: %w", file, ErrNoCertificate)
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return until, fmt.Errorf("%w: %s: %w", ErrFiles, file, err)
	}
	if !isIssuedBy(cert, previous) && !isIssuedBy(cert, signer.Leaf) {
		return until, fmt.Errorf("%s: %w", file, ErrForeign)
	}
	if len(hostsOf(cert)) > 0 {
		addHosts(cert, hosts)
	}
	if text, err = reissue(cert, life, signer); err != nil {
		return until, err
	}
	chain := replaceCertificate(rest, previous, encodeCertificate(signer.Leaf.Raw))
	return cert.NotAfter, rewrite(file, slices.Concat(before, text, chain))
}

// isIssuedBy reports whether cert is a certificate that ca has issued to a node or a client.
func isIssuedBy(cert, ca *x509.Certificate) bool {
	return !cert.IsCA && cert.CheckSignatureFrom(ca) == nil
}

// rewrite atomically replaces a file, or the target of a symbolic link, and keeps its owner and permissions.
func rewrite(file string, text []byte) error {
	target, err := filepath.EvalSymlinks(file)
	if err != nil {
		return err
	}
	err = sys.RewriteFile(target, text)
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("replace %s: %w; its directory must be writable, and only its owner or root can renew it", target, fs.ErrPermission)
	}
	return err
}

func reissue(cert *x509.Certificate, life time.Duration, signer *tls.Certificate) ([]byte, error) {
	if err := setValidity(cert, life, signer); err != nil {
		return nil, err
	}
	cert.SignatureAlgorithm = x509.UnknownSignatureAlgorithm // a new CA may have another kind of key
	signed, err := x509.CreateCertificate(rand.Reader, cert, signer.Leaf, cert.PublicKey, signer.PrivateKey)
	return encodeCertificate(signed), err
}
