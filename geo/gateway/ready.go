package gateway

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"time"

	"geomq/geo/sleep"
)

const (
	// LeaseHeader is the header in which an elected master reports the remaining time of its lease.
	LeaseHeader = "Geomq-Lease"

	readyEvery   = time.Second
	readyTimeout = 2 * time.Second
	longestWhy   = 2 << 10
)

// watchReady polls a backend's /readyz until ctx is cancelled. An unreachable admin API implies nothing about the
// broker, and is ignored.
func watchReady(ctx context.Context, b Backend, secure *tls.Config, tell func(Event), brakes *brakes) {
	client := &http.Client{
		Timeout:       readyTimeout,
		Transport:     &http.Transport{TLSClientConfig: secure, MaxIdleConns: 1, IdleConnTimeout: time.Minute},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	defer client.CloseIdleConnections()
	address := strings.TrimSuffix(b.Admin, "/") + "/readyz"
	every := readyEvery
	for ctx.Err() == nil {
		if told, said, ok := askReady(ctx, client, address); ok {
			told.Backend, every = b.Name, readyEvery
			if !told.Until.IsZero() {
				every = min(readyEvery, max(time.Until(told.Until)/4, readyEvery/10)) // poll again before the lease expires
			}
			tell(told)
			brakes.tell(b, said, time.Now())
		}
		sleep.For(ctx, every)
	}
}

func askReady(ctx context.Context, client *http.Client, address string) (told Told, said []Brake, ok bool) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return told, nil, false
	}
	asked := time.Now()
	answer, err := client.Do(request)
	if err != nil {
		return told, nil, false
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(io.LimitReader(answer.Body, longestWhy))
	if err != nil {
		return told, nil, false
	}
	switch answer.StatusCode {
	case http.StatusOK:
		return Told{Ready: true, Until: leaseIn(answer.Header, asked)}, brakesIn(answer.Header), true
	case http.StatusServiceUnavailable:
		return Told{Why: "its node is not ready: " + reason(text)}, nil, true
	}
	return told, nil, false
}

// leaseExpiry returns when the lease in a response expires, or zero if there is none. It counts from the time of the
// request, which is conservative.
func leaseIn(h http.Header, asked time.Time) time.Time {
	left, err := time.ParseDuration(h.Get(LeaseHeader))
	if err != nil {
		return time.Time{}
	}
	return asked.Add(left)
}

// reason returns the error message in an admin API response, or else the whole body.
func reason(text []byte) string {
	var body struct {
		Error struct{ Message string }
	}
	if json.Unmarshal(text, &body) == nil && body.Error.Message != "" {
		return body.Error.Message
	}
	return strings.ToValidUTF8(strings.TrimSpace(string(text)), "")
}
