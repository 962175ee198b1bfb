package store

import (
	"bytes"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/minio/minio-go/v7"

	"geomq/internal/sys"
)

// retryState tracks the requests of one call. minio-go retries those that fail; retryState spaces the retries, and ends
// the call when none has succeeded for too long. minio-go's own backoff overflows to zero after 36 attempts.
type retryState struct {
	limit time.Duration
	end   context.CancelCauseFunc

	mu       sync.Mutex
	failures int       // consecutive failed requests
	since    time.Time // when the first of them stopped making progress
	retryAt  time.Time // the earliest start of the next request
}

// backoff returns the delay after a number of consecutive failures: it doubles from 100 ms to 1.6 s, less a random
// jitter of up to half.
func backoff(failures int) time.Duration {
	delay := 100 * time.Millisecond << min(failures-1, 4)
	return delay - rand.N(delay/2)
}

type retryKey struct{}

// withRetryLimit returns a context that is cancelled when its requests have failed for longer than limit.
func withRetryLimit(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	ctx, end := context.WithCancelCause(ctx)
	return context.WithValue(ctx, retryKey{}, &retryState{limit: limit, end: end}), func() { end(nil) }
}

// retryTransport delays retries, and reports the outcome of each request to its retryState.
type retryTransport struct {
	http.RoundTripper
	stall time.Duration // a connection without progress fails after this long
}

func (r retryTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	t, is := request.Context().Value(retryKey{}).(*retryState)
	if !is {
		return r.RoundTripper.RoundTrip(request)
	}
	if delay := t.delay(); delay > 0 {
		sys.Sleep(request.Context(), delay) // if the context ends, the request fails at once
	}
	began := time.Now()
	response, err := r.RoundTripper.RoundTrip(request)
	reqErr := err
	if err == nil {
		if err := permanentError(response); err != nil {
			response.Body.Close()
			t.end(err)
			return nil, err
		}
		if response.StatusCode >= http.StatusBadRequest {
			reqErr = fmt.Errorf("the server returned %s", response.Status)
		} else if request.Method == http.MethodPost && request.URL.Query().Has("uploadId") {
			// CompleteMultipartUpload sends its status before it knows the result, and reports a failure in the body.
			var failure minio.ErrorResponse
			if xml.Unmarshal(peekBody(response), &failure) == nil {
				reqErr = fmt.Errorf("the server returned %s", failure.Code)
			}
		}
	}
	// A request that outlasted the stall timeout was transferring data. That time is not part of an outage.
	if progress := time.Now().Add(-r.stall); progress.After(began) {
		began = progress
	}
	t.observe(request.URL.Host, began, reqErr)
	return response, err
}

// permanentError detects fatal responses that minio-go would accept or retry.
func permanentError(response *http.Response) error {
	if response.StatusCode < http.StatusBadRequest {
		if strings.HasPrefix(response.Header.Get("Content-Type"), "text/html") {
			return fmt.Errorf("the server at %s is not an S3 server: check AWS_ENDPOINT_URL", response.Request.URL.Host)
		}
		return nil
	}
	if bytes.Contains(peekBody(response), []byte("<Code>ExpiredToken")) {
		return errors.New("the credentials have expired: renew them")
	}
	return nil
}

// peekBody returns the first 64 KiB of a response's body without consuming them.
func peekBody(response *http.Response) []byte {
	body, _ := io.ReadAll(io.LimitReader(response.Body, 64<<10)) // the client's own read reports the error
	response.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(body), response.Body), response.Body}
	return body
}

func (t *retryState) delay() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	return time.Until(t.retryAt)
}

func (t *retryState) observe(host string, began time.Time, reqErr error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if reqErr == nil {
		t.failures = 0
		return
	}
	t.failures++
	if t.failures == 1 {
		t.since = began
	}
	t.retryAt = time.Now().Add(backoff(t.failures))
	if time.Since(t.since) > t.limit {
		t.end(fmt.Errorf("requests to %s failed for %s: %v; check AWS_ENDPOINT_URL and the server's health", host, t.limit, reqErr))
	}
}

// stallConn is a connection that fails when no read or write makes progress within the stall timeout.
type stallConn struct {
	net.Conn
	stall time.Duration
}

func (c stallConn) Read(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(c.stall)) // fails for closed connections, as Read does
	return c.Conn.Read(p)
}

func (c stallConn) Write(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(c.stall))
	return c.Conn.Write(p)
}
