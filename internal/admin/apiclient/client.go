package apiclient

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"geomq/geo"
	"geomq/internal/admin/api"
)

// RequestTimeout limits every request except digests and operations.
const RequestTimeout = 15 * time.Second

const (
	// maxBody is the largest response that is read. It fits the largest NATS message (64 MiB) in base64.
	maxBody           = 96 << 20
	streamIdleTimeout = 30 * time.Second
	// maxError limits how much of an error response is read.
	maxError = 64 << 10
)

// Client is a client for one node's admin API. It is safe for concurrent use.
type Client struct {
	base string
	http *http.Client
	// readTimeout is the longest allowed pause between two lines of a response.
	readTimeout time.Duration
}

// NewClient returns a Client for the node at base, such as "http://127.0.0.1:8300" or "127.0.0.1:8300". It does not
// connect. The error wraps ErrBadRequest.
func NewClient(base string) (*Client, error) { return NewSecureClient(base, nil) }

// NewSecureClient is like NewClient but uses TLS if secure is not nil. An address without a scheme then defaults to
// https.
func NewSecureClient(base string, secure *tls.Config) (*Client, error) {
	return Login{}.Client(base, secure)
}

// Using returns a Client for the node at base that sends its requests with an existing HTTP client.
func Using(base string, client *http.Client) (*Client, error) {
	if !strings.Contains(base, "://") {
		base = "http://" + base
	}
	u, err := url.Parse(base)
	if err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https") {
		return nil, fmt.Errorf("%w: invalid admin API address %q; expected a value like http://127.0.0.1:8300", api.ErrBadRequest, base)
	}
	return &Client{base: u.Scheme + "://" + u.Host, http: client, readTimeout: streamIdleTimeout}, nil
}

// NewHTTPClient returns a client that uses no proxy and follows no redirects.
func NewHTTPClient(secure *tls.Config, login Login) *http.Client {
	return &http.Client{
		Transport: authTransport{login: login, Transport: &http.Transport{
			DialTLSContext:        dialTLS(secure),
			DialContext:           (&net.Dialer{Timeout: 5 * time.Second}).DialContext,
			ResponseHeaderTimeout: api.WriteTimeout, MaxResponseHeaderBytes: api.MaxHeaderBytes,
			IdleConnTimeout: api.IdleTimeout, MaxIdleConnsPerHost: 2,
		}},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// URL returns the node's base address.
func (c *Client) URL() string { return c.base }

// Close closes idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// Status returns the view of this node or of all nodes. Errors wrap ErrNoAnswer or ErrForeign.
func (c *Client) Status(ctx context.Context, scope api.Scope) (api.Status, error) {
	return c.status(ctx, url.Values{"scope": {string(scope)}})
}

func (c *Client) status(ctx context.Context, query url.Values) (api.Status, error) {
	var s api.Status
	if err := c.read(ctx, api.Prefix+"status?"+query.Encode(), &s); err != nil {
		return api.Status{}, err
	}
	if s.API != api.APIVersion {
		return api.Status{}, &ForeignError{URL: c.base, Reason: fmt.Sprintf("it uses API %q, but this program uses %s", s.API, api.APIVersion)}
	}
	return s, nil
}

// VisibleStatus is like Status, but a team's user may call it too. Such a user gets only the regions and the team's logs.
func (c *Client) VisibleStatus(ctx context.Context, scope api.Scope) (api.Status, error) {
	st, err := c.Status(ctx, scope)
	if errors.Is(err, api.ErrForbidden) && c.read(ctx, api.Prefix+"logs?scope="+string(scope), &st) == nil {
		return st, c.read(ctx, api.Prefix+"regions?scope="+string(scope), &st)
	}
	return st, err
}

// Entry reads one entry from this region's copy. The error wraps ErrNotFound if there is none.
func (c *Client) Entry(ctx context.Context, stream string, offset geo.Offset) (api.EntryView, error) {
	var v api.EntryView
	err := c.read(ctx, fmt.Sprintf("%sentries/%s/%d", api.Prefix, url.PathEscape(stream), offset), &v)
	return v, err
}

// Ready returns nil if the node is ready. Otherwise the error wraps ErrNotReady and includes the node's reason.
func (c *Client) Ready(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, RequestTimeout)
	defer cancel()
	response, err := c.open(ctx, "/readyz")
	if err != nil {
		return err
	}
	return response.Body.Close()
}

// read fetches path and decodes it into value.
func (c *Client) read(ctx context.Context, path string, value any) error {
	return c.Get(ctx, RequestTimeout, path, value)
}

// Get fetches path within timeout, and decodes it into value.
func (c *Client) Get(ctx context.Context, timeout time.Duration, path string, value any) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	response, err := c.open(ctx, path)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, maxBody+1))
	switch {
	case err != nil:
		return &UnreachableError{URL: c.base, Err: err}
	case len(body) > maxBody:
		return &ForeignError{URL: c.base, Reason: fmt.Sprintf("its response is longer than %d bytes", maxBody)}
	}
	if err := json.Unmarshal(body, value); err != nil {
		return &ForeignError{URL: c.base, Reason: err.Error()}
	}
	return nil
}

// open sends a GET request. On success the status is 200 and the caller must close the body.
func (c *Client) open(ctx context.Context, path string) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, c.base+path, nil)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", api.ErrBadRequest, err)
	}
	return c.send(request)
}

// send is like open for an arbitrary request.
func (c *Client) send(request *http.Request) (*http.Response, error) {
	response, err := c.http.Do(request)
	if err != nil {
		return nil, &UnreachableError{URL: c.base, Err: UnwrapURL(err)}
	}
	if response.StatusCode == http.StatusOK {
		return response, nil
	}
	defer response.Body.Close()
	return nil, ResponseError(c, response)
}

// ResponseError converts a non-200 response of c's node to an error.
func ResponseError(c *Client, response *http.Response) error {
	text, err := io.ReadAll(io.LimitReader(response.Body, maxError))
	if err != nil {
		return &UnreachableError{URL: c.base, Err: err}
	}
	if strings.Contains(string(text), "HTTP request to an HTTPS server") {
		return &ForeignError{URL: c.base, Reason: "it uses TLS: prefix its address with https://"}
	}
	var body api.ErrorBody
	if json.Unmarshal(text, &body) != nil || body.Error == nil {
		return &ForeignError{URL: c.base, Reason: "it responded with " + response.Status}
	}
	return &Error{URL: c.base, Status: response.StatusCode, Code: body.Error.Code, Message: body.Error.Message}
}

// UnwrapURL removes the *url.Error, which would repeat the address.
func UnwrapURL(err error) error {
	if wrapped, ok := errors.AsType[*url.Error](err); ok {
		return wrapped.Err
	}
	return err
}
