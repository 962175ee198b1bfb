package embedded

import (
	"crypto/x509"
	"net"
	"strconv"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/access"
)

// PeerCertificate returns the address and certificate of the link that is the only subscriber of subject. The
// certificate is nil if the link has none or is connected to another broker.
func (e *Server) PeerCertificate(subject string) (address string, cert *x509.Certificate) {
	s := e.Running()
	if s == nil {
		return "", nil
	}
	found, err := s.Connz(&server.ConnzOptions{Account: access.LinkAccount, Username: true, User: access.Link, FilterSubject: subject, Limit: 1})
	if err != nil || len(found.Conns) == 0 {
		return "", nil
	}
	from := found.Conns[0]
	if client := s.GetClient(from.Cid); client != nil {
		if state := client.GetTLSConnectionState(); state != nil && len(state.VerifiedChains) > 0 {
			return net.JoinHostPort(from.IP, strconv.Itoa(from.Port)), state.VerifiedChains[0][0]
		}
	}
	return "", nil
}
