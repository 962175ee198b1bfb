package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"

	"geomq/geo"
)

// ErrRegion means that a node's certificate names a different region than expected. The node has the wrong files, or is
// an impostor.
var ErrRegion = errors.New("the certificate is for another region")

// regionScheme is the scheme of the URI subject alternative name that holds a certificate's region, as in
// geomq://us-east.
const regionScheme = "geomq"

// RegionOf returns the region to which cert is restricted, or "" if it names none, as is usual for certificates from
// external CAs.
func RegionOf(cert *x509.Certificate) geo.Region {
	for _, uri := range cert.URIs {
		if uri.Scheme == regionScheme {
			return geo.Region(uri.Host)
		}
	}
	return ""
}

// CheckRegion returns an error if cert is not valid for a node of region.
func CheckRegion(cert *x509.Certificate, region geo.Region) error {
	if named := RegionOf(cert); named != "" && named != region {
		return fmt.Errorf("%w: %s is issued for a node of %s, not of %s", ErrRegion, cert.Subject, named, region)
	}
	return nil
}

// CheckRegion returns an error if the Identity has a certificate that is not valid for a node of region.
func (id *Identity) CheckRegion(region geo.Region) error {
	pair := id.certificate()
	if pair == nil {
		return nil
	}
	return CheckRegion(pair.Leaf, region)
}

// ForRegion returns a copy of cfg that verifies that the server belongs to region. It returns cfg itself if cfg is nil or
// region is empty.
func ForRegion(cfg *tls.Config, region geo.Region) *tls.Config {
	if cfg == nil || region == "" {
		return cfg
	}
	cfg = cfg.Clone()
	cfg.VerifyConnection = func(state tls.ConnectionState) error { return CheckRegion(state.PeerCertificates[0], region) }
	return cfg
}
