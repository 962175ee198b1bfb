package store

import (
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"geomq/internal/sys"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// webIdentity exchanges an OIDC token, such as that of a Kubernetes service account, for a role's temporary
// credentials. minio-go's provider neither retries nor takes a session name, which trust policies can require.
type webIdentity struct {
	credentials.Expiry
	client                             *http.Client
	endpoint, role, session, tokenFile string
}

// newWebIdentity returns the credentials of the configured web identity, or nil if there is none. They are
// requested on first use, and again before they expire.
func newWebIdentity(p *profile, client *http.Client) (*credentials.Credentials, error) {
	w := &webIdentity{
		client:    client,
		role:      cmp.Or(os.Getenv("AWS_ROLE_ARN"), p.settings["role_arn"]),
		session:   cmp.Or(os.Getenv("AWS_ROLE_SESSION_NAME"), p.settings["role_session_name"], "geomq"),
		tokenFile: cmp.Or(os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE"), p.settings["web_identity_token_file"]),
	}
	if w.tokenFile == "" {
		return nil, nil
	}
	if w.role == "" {
		return nil, errors.New("a web identity token is configured without a role: set AWS_ROLE_ARN or the profile's role_arn")
	}
	endpoint, err := p.endpoint("sts", defaultSTS(p.region()))
	if err != nil {
		return nil, err
	}
	w.endpoint = endpoint.String()
	return credentials.New(w), nil
}

func defaultSTS(region string) string {
	switch {
	case region == "":
		return "https://sts.amazonaws.com"
	case strings.HasPrefix(region, "cn-"):
		return "https://sts." + region + ".amazonaws.com.cn"
	}
	return "https://sts." + region + ".amazonaws.com"
}

// Retrieve implements credentials.Provider.
func (w *webIdentity) Retrieve() (credentials.Value, error) { return w.RetrieveWithCredContext(nil) }

// RetrieveWithCredContext implements credentials.Provider. It retries transient failures for as long as the
// calling operation would retry those of S3.
func (w *webIdentity) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	ctx, limit := context.Background(), defaultTimeouts.later
	if cc != nil && cc.Context != nil {
		ctx = cc.Context
	}
	if t, ok := ctx.Value(retryKey{}).(*retryState); ok {
		limit = t.limit
	}
	for began, failures := time.Now(), 1; ; failures++ {
		value, transient, err := w.assumeRole(ctx)
		if err == nil {
			w.SetExpiration(value.Expiration, credentials.DefaultExpiryWindow)
			return value, nil
		}
		if !transient || time.Since(began) > limit || !sys.Sleep(ctx, backoff(failures)) {
			// The cause is not wrapped, so that callers do not retry it as a failure of S3.
			return value, fmt.Errorf("assume role %s at %s: %v", w.role, w.endpoint, err)
		}
	}
}

// assumeRole makes one request. It reads the token every time, because Kubernetes rotates it.
func (w *webIdentity) assumeRole(ctx context.Context) (value credentials.Value, transient bool, err error) {
	token, err := sys.ReadSmallFile(w.tokenFile)
	if err != nil {
		return value, false, fmt.Errorf("%w; check AWS_WEB_IDENTITY_TOKEN_FILE", err)
	}
	form := url.Values{
		"Action": {"AssumeRoleWithWebIdentity"}, "Version": {credentials.STSVersion},
		"RoleArn": {w.role}, "RoleSessionName": {w.session}, "WebIdentityToken": {strings.TrimSpace(string(token))},
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, w.endpoint, strings.NewReader(form.Encode()))
	if err != nil {
		return value, false, err
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	response, err := w.client.Do(request)
	if err != nil {
		return value, true, fmt.Errorf("%w; check the network and AWS_ENDPOINT_URL_STS", err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, 1<<20))
	if err != nil {
		return value, true, err
	}
	var reply struct {
		Result credentials.WebIdentityResult `xml:"AssumeRoleWithWebIdentityResult"`
		Error  struct{ Code, Message string }
	}
	err = xml.Unmarshal(body, &reply)
	if keys := reply.Result.Credentials; err == nil && keys.AccessKey != "" {
		return credentials.Value{
			AccessKeyID: keys.AccessKey, SecretAccessKey: keys.SecretKey, SessionToken: keys.SessionToken,
			Expiration: keys.Expiration, SignerType: credentials.SignatureV4,
		}, false, nil
	}
	code := reply.Error.Code
	transient = response.StatusCode >= http.StatusInternalServerError || response.StatusCode == http.StatusTooManyRequests ||
		code == "Throttling" || code == "IDPCommunicationError"
	switch {
	case code == "":
		return value, transient, fmt.Errorf("the response (%s) has no credentials; check AWS_ENDPOINT_URL_STS", response.Status)
	case transient:
		return value, true, fmt.Errorf("%s: %s; try again later", code, reply.Error.Message)
	}
	return value, false, fmt.Errorf("%s: %s; check the role's trust policy and the token in %s", code, reply.Error.Message, w.tokenFile)
}
