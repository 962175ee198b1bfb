package certs

import (
	"crypto/tls"
	"crypto/x509"
	"net"

	"geomq/geo"
)

// Deprecated: Use [Rejection].
type Stranger = Rejection

// Deprecated: Use [Identity.Rejections].
func (id *Identity) Strangers() []Rejection { return id.Rejections() }

// Deprecated: Use [Identity.ObserveLogLine].
func (id *Identity) Hears(line string) bool { return id.ObserveLogLine(line) }

// Deprecated: Use [NoClientCert].
const Anybody = NoClientCert

// Deprecated: Use [RequireClientCert].
const Proven = RequireClientCert

// Deprecated: Use [ClientPolicy].
func Clientele(verify bool) Clients { return ClientPolicy(verify) }

// Deprecated: Use [MaxLifetime].
const Life = MaxLifetime

// Deprecated: Use [NewDualListener].
func Both(listener net.Listener, secure *tls.Config) net.Listener {
	return NewDualListener(listener, secure)
}

// Deprecated: Use [CheckRegion].
func Speaks(cert *x509.Certificate, region geo.Region) error { return CheckRegion(cert, region) }

// Deprecated: Use [Identity.CheckRegion].
func (id *Identity) Speaks(region geo.Region) error { return id.CheckRegion(region) }

// Deprecated: Use [ForRegion].
func Towards(cfg *tls.Config, region geo.Region) *tls.Config { return ForRegion(cfg, region) }
