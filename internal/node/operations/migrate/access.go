package migrate

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"

	"github.com/nats-io/nats.go"

	"geomq/internal/admin/api"
)

// optionsOf returns the connection options for the source server's credentials.
func optionsOf(access *api.Access) (options []nats.Option, err error) {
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
			return nil, fmt.Errorf("%w: the CA certificate is not in PEM format", api.ErrBadRequest)
		}
	}
	if access.Certificate != "" {
		pair, err := tls.X509KeyPair([]byte(access.Certificate), []byte(access.Key))
		if err != nil { // the error text may reveal the key
			return nil, fmt.Errorf("%w: the certificate and its key do not match, or are not in PEM format", api.ErrBadRequest)
		}
		secure.Certificates = []tls.Certificate{pair}
	}
	return append(options, nats.Secure(secure)), nil
}

// denied reports whether err is an authentication failure.
func denied(err error) bool {
	for _, refusal := range []error{nats.ErrAuthorization, nats.ErrAuthExpired, nats.ErrAuthRevoked, nats.ErrSecureConnRequired} {
		if errors.Is(err, refusal) {
			return true
		}
	}
	return false
}
