package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"

	"geomq/geo"
)

// ErrRegion goes to who reaches a node whose certificate is for another region than the one it is
// taken for: it has the wrong files, or says to be what it isn't.
var ErrRegion = errors.New("the certificate is for another region")

// regionScheme begins the URI (subject alternative name) by which a certificate names its region:
// geomq://us-east.
const regionScheme = "geomq"

// RegionOf is the region for whose nodes alone cert is good; empty where it names none, as those
// of other authorities do.
func RegionOf(cert *x509.Certificate) geo.Region {
	for _, uri := range cert.URIs {
		if uri.Scheme == regionScheme {
			return geo.Region(uri.Host)
		}
	}
	return ""
}

// Speaks says why who shows cert can't speak for a node of region; nil where it can.
func Speaks(cert *x509.Certificate, region geo.Region) error {
	if named := RegionOf(cert); named != "" && named != region {
		return fmt.Errorf("%w: %s has that of a node of %s, not of %s", ErrRegion, cert.Subject, named, region)
	}
	return nil
}

// Speaks says why the certificate is not for a node of region; nil where it is, or where there is none.
func (id *Identity) Speaks(region geo.Region) error {
	pair := id.certificate()
	if pair == nil {
		return nil
	}
	return Speaks(pair.Leaf, region)
}

// Towards is cfg for connections to nodes of region; nil where cfg is. An empty region is any.
func Towards(cfg *tls.Config, region geo.Region) *tls.Config {
	if cfg == nil || region == "" {
		return cfg
	}
	cfg = cfg.Clone()
	cfg.VerifyConnection = func(state tls.ConnectionState) error { return Speaks(state.PeerCertificates[0], region) }
	return cfg
}
