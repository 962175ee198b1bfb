package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"gopkg.in/ini.v1"
)

// amazon is where buckets are unless somebody names another server.
const amazon = "https://s3.amazonaws.com"

// connect reads where S3 is and who asks from the variables and files that all its tools know. It sends nothing.
func connect(stall time.Duration) (*minio.Core, error) {
	profile, err := readProfile()
	if err != nil {
		return nil, err
	}
	address := cmp.Or(os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL"), profile.Key("endpoint_url").String(), amazon)
	endpoint, err := url.Parse(address)
	if err != nil || endpoint.Host == "" || endpoint.Scheme != "http" && endpoint.Scheme != "https" {
		return nil, fmt.Errorf("AWS_ENDPOINT_URL is %q: it has to be like https://host:port", address)
	}
	keys, err := accessKeys()
	if err != nil {
		return nil, err
	}
	secure := endpoint.Scheme == "https"
	transport, err := minio.DefaultTransport(secure)
	if err != nil {
		return nil, err
	}
	dial := transport.DialContext
	transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return lively{conn, stall}, nil
	}
	return minio.NewCore(endpoint.Host, &minio.Options{
		Creds: keys, Secure: secure, Transport: watched{transport},
		Region:     cmp.Or(os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"), profile.Key("region").String()),
		MaxRetries: 10_000, // a trial ends them
	})
}

// accessKeys takes them from the variables, else from the profile. Servers that give keys to whoever runs on a
// machine are never asked.
func accessKeys() (*credentials.Credentials, error) {
	ask := &credentials.CredContext{Client: http.DefaultClient}
	keys := credentials.NewEnvAWS()
	value, err := keys.GetWithContext(ask)
	if err == nil && value.SignerType.IsAnonymous() {
		keys = credentials.NewFileAWSCredentials("", "")
		value, err = keys.GetWithContext(ask)
	}
	if err == nil && value.AccessKeyID == "" {
		err = errors.New("the profile has none")
	}
	if err != nil {
		return nil, fmt.Errorf("no access key: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE (%w)", err)
	}
	return keys, nil
}

// readProfile returns the section of the configuration file that counts, empty where there is none.
func readProfile() (*ini.Section, error) {
	file := os.Getenv("AWS_CONFIG_FILE")
	if home, err := os.UserHomeDir(); file == "" && err == nil {
		file = filepath.Join(home, ".aws", "config")
	}
	config, err := ini.LooseLoad(file)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", file, err)
	}
	if name := os.Getenv("AWS_PROFILE"); name != "" && name != "default" {
		return config.Section("profile " + name), nil
	}
	return config.Section("default"), nil
}
