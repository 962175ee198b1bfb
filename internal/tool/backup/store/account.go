package store

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"geomq/internal/sys"
)

// defaultEndpoint applies when neither the environment nor the profile names an S3 server.
const defaultEndpoint = "https://s3.amazonaws.com"

// connect returns a client that is configured by the environment variables and files of the AWS CLI. It sends no
// request to S3. A region that is not empty replaces the configured one.
func connect(stall time.Duration, region string) (*minio.Core, error) {
	p, err := readProfile()
	if err != nil {
		return nil, err
	}
	endpoint, err := p.endpoint("s3", defaultEndpoint)
	if err != nil {
		return nil, err
	}
	if strings.Trim(endpoint.Path, "/") != "" {
		return nil, fmt.Errorf("the S3 endpoint %s has a path, which is not supported: remove it from AWS_ENDPOINT_URL or the profile's endpoint_url", endpoint.Redacted())
	}
	lookup, err := bucketLookup(p, endpoint)
	if err != nil {
		return nil, err
	}
	transport, err := newTransport(p, stall)
	if err != nil {
		return nil, err
	}
	keys, err := loadCredentials(p, &http.Client{Transport: transport})
	if err != nil {
		return nil, err
	}
	return minio.NewCore(endpoint.Host, &minio.Options{
		Creds: keys, Secure: endpoint.Scheme == "https", Region: cmp.Or(region, p.region()), BucketLookup: lookup,
		Transport:  retryTransport{transport, stall},
		MaxRetries: 10_000, // the call's retryState paces and ends the retries
	})
}

// bucketLookup returns whether requests name the bucket in the host or in the path.
func bucketLookup(p *profile, endpoint *url.URL) (minio.BucketLookupType, error) {
	switch style := p.settings["s3.addressing_style"]; style {
	case "", "auto":
		return minio.BucketLookupAuto, nil
	case "path":
		return minio.BucketLookupPath, nil
	case "virtual":
		if net.ParseIP(endpoint.Hostname()) != nil { // an IP address has no subdomains
			return minio.BucketLookupPath, nil
		}
		return minio.BucketLookupDNS, nil
	default:
		return 0, fmt.Errorf("addressing_style in %s is %q: use auto, path or virtual", p.file, style)
	}
}

func newTransport(p *profile, stall time.Duration) (*http.Transport, error) {
	transport, err := minio.DefaultTransport(true)
	if err != nil {
		return nil, err
	}
	if bundle := cmp.Or(os.Getenv("AWS_CA_BUNDLE"), p.settings["ca_bundle"]); bundle != "" {
		pem, err := sys.ReadSmallFile(bundle)
		if err != nil {
			return nil, fmt.Errorf("check AWS_CA_BUNDLE or the profile's ca_bundle: %w", err)
		}
		roots, err := x509.SystemCertPool()
		if err != nil {
			roots = x509.NewCertPool()
		}
		if !roots.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("%s has no certificate in PEM format: check AWS_CA_BUNDLE or the profile's ca_bundle", bundle)
		}
		transport.TLSClientConfig = &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots}
	}
	dial := transport.DialContext
	transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return stallConn{conn, stall}, nil
	}
	return transport, nil
}

// loadCredentials returns the first of: a key in the environment, the profile's credentials, and a web identity.
// Instance and container metadata services are never queried.
func loadCredentials(p *profile, client *http.Client) (*credentials.Credentials, error) {
	via := &credentials.CredContext{Client: client}
	keys := credentials.NewEnvAWS()
	value, err := keys.GetWithContext(via)
	if err == nil && value.SignerType.IsAnonymous() {
		if !p.hasCredentials() {
			if identity, err := newWebIdentity(p, client); identity != nil || err != nil {
				return identity, err
			}
		}
		keys = credentials.NewFileAWSCredentials("", p.name)
		value, err = keys.GetWithContext(via)
	}
	if err == nil && value.AccessKeyID == "" {
		err = errors.New("the profile has none")
	}
	if err != nil {
		return nil, fmt.Errorf("no access key: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE, or AWS_ROLE_ARN and AWS_WEB_IDENTITY_TOKEN_FILE (%w)", err)
	}
	return keys, nil
}
