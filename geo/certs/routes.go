package certs

import (
	"bytes"
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"slices"

	"geomq/geo"
)

var (
	// ErrNotBroker means that a certificate from a trusted CA does not entitle its holder to a route.
	ErrNotBroker = errors.New("not a broker of this cluster")
	// ErrNoEndorsement means that a peer has a broker's certificate but sent no endorsement, like a broker of 0.5.0. It is
	// returned together with ErrNotBroker.
	ErrNoEndorsement = errors.New("has no endorsement, as with geomq 0.5.0 or earlier")
)

// endorsementName is the common name of an endorsement.
const endorsementName = "geomq route endorsement"

// Routes returns the TLS configuration with which a broker of region both accepts and dials routes. keys returns the
// secrets of the current gossip keys, primary first. Each handshake uses the certificate, CAs and keys of that moment.
// The package comment lists the requirements for a peer. Routes returns nil if id is nil.
func (id *Identity) Routes(region geo.Region, keys func() [][]byte) *tls.Config {
	if id == nil {
		return nil
	}
	r := routes{id: id, region: region, keys: keys}
	cfg := id.withReload(&tls.Config{
		MinVersion:       tls.VersionTLS12,
		ClientAuth:       tls.RequireAndVerifyClientCert,
		GetCertificate:   func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return r.endorsedCertificate() },
		VerifyConnection: func(state tls.ConnectionState) error { return r.checkPeer(state.PeerCertificates) },
	})

	// The rest applies only to dialing, because withReload has copied the configuration for accepting. crypto/tls would
	// verify the server with a fixed set of CAs, so verifyServer replaces that check.
	cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return r.endorsedCertificate() }
	cfg.InsecureSkipVerify = true
	cfg.VerifyConnection = r.verifyServer
	return cfg
}

// routes authenticates the brokers of one cluster to each other.
type routes struct {
	id     *Identity
	region geo.Region
	keys   func() [][]byte
}

// endorsedCertificate returns the broker's certificate chain, followed by its endorsement with the primary key.
func (r routes) endorsedCertificate() (*tls.Certificate, error) {
	pair := *r.id.certificate()
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: endorsementName},
		NotBefore: pair.Leaf.NotBefore,
		NotAfter:  pair.Leaf.NotAfter,
	}
	endorsement, err := x509.CreateCertificate(rand.Reader, template, template, pair.Leaf.PublicKey, endorsementKey(r.keys()[0]))
	if err != nil {
		return nil, fmt.Errorf("endorse %s: %w", r.id.files.Cert, err)
	}
	pair.Certificate = slices.Concat(pair.Certificate, [][]byte{endorsement})
	return &pair, nil
}

// verifyServer verifies a dialed peer. It does not compare host names: any broker of the cluster may answer, as any
// may dial, and brokers that learn of each other from a third one know only IP addresses.
func (r routes) verifyServer(state tls.ConnectionState) error {
	chain := state.PeerCertificates
	intermediates := x509.NewCertPool()
	for _, cert := range chain[1:] {
		intermediates.AddCert(cert)
	}
	options := x509.VerifyOptions{Roots: r.id.current().roots, Intermediates: intermediates}
	if _, err := chain[0].Verify(options); err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: chain[:1], Err: err}
	}
	return r.checkPeer(chain)
}

// checkPeer returns an error unless a chain, whose first certificate a trusted CA has signed, belongs to a broker of the
// cluster.
func (r routes) checkPeer(chain []*x509.Certificate) error {
	peer, own := chain[0], r.id.certificate().Leaf
	if err := CheckRegion(peer, r.region); err != nil {
		return err
	}
	if len(hostsOf(peer)) == 0 {
		return fmt.Errorf("%w: %s names no host, so it is a client's certificate", ErrNotBroker, peer.Subject)
	}
	// A gateway's certificate has hosts too. Those of another issuer are exempt, so that a cluster can move to an
	// external CA, which names no regions.
	issuerNamesRegions := RegionOf(own) != "" && bytes.Equal(own.RawIssuer, peer.RawIssuer)
	if issuerNamesRegions && RegionOf(peer) == "" {
		return fmt.Errorf("%w: %s names no region, but %s does; create the certificates of all brokers with --region %s, or of none",
			ErrNotBroker, peer.Subject, own.Subject, r.region)
	}

	endorsement := chain[len(chain)-1]
	if endorsement.Subject.CommonName != endorsementName {
		return fmt.Errorf("%w: %s %w", ErrNotBroker, peer.Subject, ErrNoEndorsement)
	}
	if !r.endorses(endorsement, peer) {
		return fmt.Errorf("%w: %s is not endorsed with a current gossip key; the two sides differ in gossip.key", ErrNotBroker, peer.Subject)
	}
	return nil
}

// endorses reports whether endorsement is for the public key of peer, and is signed with a current key. Anyone can
// obtain a broker's endorsement by connecting to it, but cannot complete a handshake without that broker's private key.
func (r routes) endorses(endorsement, peer *x509.Certificate) bool {
	if !bytes.Equal(endorsement.RawSubjectPublicKeyInfo, peer.RawSubjectPublicKeyInfo) {
		return false
	}
	return slices.ContainsFunc(r.keys(), func(key []byte) bool {
		public := endorsementKey(key).Public().(ed25519.PublicKey)
		return ed25519.Verify(public, endorsement.RawTBSCertificate, endorsement.Signature)
	})
}

// endorsementKey derives the key that signs endorsements from the secret of a gossip key.
func endorsementKey(secret []byte) ed25519.PrivateKey {
	seed, _ := hkdf.Key(sha256.New, secret, nil, "geomq 1: endorsement of routes", ed25519.SeedSize) // cannot fail at this size
	return ed25519.NewKeyFromSeed(seed)
}
