package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"
)

// trial watches the requests of one call. The client makes those that fail again and again; trial ends that
// when none was answered well for too long.
type trial struct {
	limit time.Duration
	end   context.CancelCauseFunc

	mu    sync.Mutex
	since time.Time // when the first request began that failed, with none that went well after it
}

type trialKey struct{}

// patient gives a call a context that ends when its requests have failed for longer than limit.
func patient(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	ctx, end := context.WithCancelCause(ctx)
	return context.WithValue(ctx, trialKey{}, &trial{limit: limit, end: end}), func() { end(nil) }
}

// watched tells the trials how requests went.
type watched struct{ http.RoundTripper }

func (w watched) RoundTrip(request *http.Request) (*http.Response, error) {
	began := time.Now()
	response, err := w.RoundTripper.RoundTrip(request)
	t, is := request.Context().Value(trialKey{}).(*trial)
	if !is {
		return response, err
	}
	trouble := err
	if err == nil {
		if err := hopeless(response); err != nil {
			response.Body.Close()
			t.end(err)
			return nil, err
		}
		if response.StatusCode >= http.StatusBadRequest {
			trouble = fmt.Errorf("it answers %s", response.Status)
		}
	}
	t.saw(request.URL.Host, began, trouble)
	return response, err
}

// hopeless finds answers that the client takes for good ones, or for such that another try may change.
func hopeless(response *http.Response) error {
	if response.StatusCode < http.StatusBadRequest {
		if strings.HasPrefix(response.Header.Get("Content-Type"), "text/html") {
			return fmt.Errorf("what answers at %s isn't S3: check AWS_ENDPOINT_URL", response.Request.URL.Host)
		}
		return nil
	}
	body, err := io.ReadAll(io.LimitReader(response.Body, 64<<10))
	response.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(body), response.Body), response.Body}
	if err == nil && bytes.Contains(body, []byte("<Code>ExpiredToken")) {
		return errors.New("the credentials have expired: get new ones")
	}
	return nil
}

func (t *trial) saw(host string, began time.Time, trouble error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case trouble == nil:
		t.since = time.Time{}
	case t.since.IsZero():
		t.since = began
	}
	if trouble != nil && time.Since(t.since) > t.limit {
		t.end(fmt.Errorf("%s gave no good answer for %s: %v; check AWS_ENDPOINT_URL, and whether the server is well", host, t.limit, trouble))
	}
}

// lively is a connection that fails when it stands still: nothing can be written nor comes for too long.
type lively struct {
	net.Conn
	stall time.Duration
}

func (c lively) Read(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(c.stall)) // fails for closed connections, as Read does
	return c.Conn.Read(p)
}

func (c lively) Write(p []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(c.stall))
	return c.Conn.Write(p)
}
