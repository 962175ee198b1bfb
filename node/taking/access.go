package taking

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"

	"github.com/nats-io/nats.go"

	"geomq/admin"
)

// optionsOf are those by which a connection shows a server who it is.
func optionsOf(access *admin.Access) (options []nats.Option, err error) {
	if access == nil {
		return nil, nil
	}
	if access.User != "" {
		options = append(options, nats.UserInfo(access.User, access.Password))
	}
	if access.Token != "" {
		options = append(options, nats.Token(access.Token))
	}
	if access.Credentials != "" {
		options = append(options, nats.UserCredentialBytes([]byte(access.Credentials)))
	}
	if access.CA == "" && access.Certificate == "" {
		return options, nil
	}
	secure := &tls.Config{MinVersion: tls.VersionTLS12}
	if access.CA != "" {
		secure.RootCAs = x509.NewCertPool()
		if !secure.RootCAs.AppendCertsFromPEM([]byte(access.CA)) {
			return nil, fmt.Errorf("%w: the authority's certificate is no PEM", admin.ErrBadRequest)
		}
	}
	if access.Certificate != "" {
		pair, err := tls.X509KeyPair([]byte(access.Certificate), []byte(access.Key))
		if err != nil { // its text may name what is in the key
			return nil, fmt.Errorf("%w: the certificate and its key don't fit, or are no PEM", admin.ErrBadRequest)
		}
		secure.Certificates = []tls.Certificate{pair}
	}
	return append(options, nats.Secure(secure)), nil
}

// denied tells whether a server wants to know who asks.
func denied(err error) bool {
	for _, refusal := range []error{nats.ErrAuthorization, nats.ErrAuthExpired, nats.ErrAuthRevoked, nats.ErrSecureConnRequired} {
		if errors.Is(err, refusal) {
			return true
		}
	}
	return false
}
