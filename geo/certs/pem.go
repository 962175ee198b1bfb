package certs

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"slices"

	"geomq/internal/sys"
)

const certificateBlock = "CERTIFICATE"

// readPEM reads a file and strips byte order marks, which hide blocks from package pem. Concatenated files may contain
// several.
func readPEM(file string) ([]byte, error) {
	text, err := sys.ReadSmallFile(file)
	return bytes.ReplaceAll(text, []byte("\ufeff"), nil), err
}

// readCertificates returns the certificates in a file. Like x509.CertPool, it skips those that it cannot parse.
func readCertificates(file string) ([]*x509.Certificate, error) {
	text, err := readPEM(file)
	if err != nil {
		return nil, err
	}
	var all []*x509.Certificate
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != certificateBlock {
			continue
		}
		if cert, err := x509.ParseCertificate(block.Bytes); err == nil {
			all = append(all, cert)
		}
	}
	return all, nil
}

func encodeCertificate(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: certificateBlock, Bytes: der})
}

// replaceCertificate returns text with replacement in place of each block that holds cert. Everything else is kept.
func replaceCertificate(text []byte, cert *x509.Certificate, replacement []byte) []byte {
	block, rest := pem.Decode(text)
	if block == nil {
		return text
	}
	head := text[:len(text)-len(rest)]
	if bytes.Equal(block.Bytes, cert.Raw) {
		begin := bytes.LastIndex(head, []byte("-----BEGIN"))
		head = slices.Concat(head[:begin], replacement)
	}
	return slices.Concat(head, replaceCertificate(rest, cert, replacement))
}

// fingerprint returns the first 16 hexadecimal digits of a certificate's SHA-256 fingerprint.
func fingerprint(cert *x509.Certificate) string {
	sum := sha256.Sum256(cert.Raw)
	return hex.EncodeToString(sum[:8])
}
