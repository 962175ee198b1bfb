package gateway

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"geomq/geo/certs"
	"geomq/internal/base/sys"
)

const (
	// LeaseHeader is the header in which an elected master reports the remaining time of its lease.
	LeaseHeader = "Geomq-Lease"

	readyInterval = time.Second
	// leavingInterval replaces readyInterval while a node may be waiting for its clients to leave.
	leavingInterval = 100 * time.Millisecond
	readyTimeout    = 2 * time.Second
	maxResponseSize = 1 << 20
	maxReasonLength = 300
)

// watchReady polls a backend's /readyz until ctx is cancelled. An unreachable admin API implies nothing about the
// broker, and is ignored.
func (g *Gateway) watchReady(ctx context.Context, b Backend, report func(Event)) {
	client := &http.Client{
		Timeout:       readyTimeout,
		Transport:     &http.Transport{DialTLSContext: certs.DialTLS(g.cfg.TLS.Backend, readyTimeout), MaxIdleConns: 1, IdleConnTimeout: time.Minute},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	defer client.CloseIdleConnections()
	address := strings.TrimSuffix(b.Admin, "/") + "/readyz"
	every := readyInterval
	for ctx.Err() == nil {
		clients, moving := g.clientsReport(b.Name)
		if event, reported, ok := checkReady(ctx, client, address, clients); ok {
			event.Backend, every = b.Name, readyInterval
			if !event.Until.IsZero() {
				every = min(readyInterval, max(time.Until(event.Until)/4, readyInterval/10)) // poll again before the lease expires
			}
			report(event)
			g.throttles.update(b, reported, time.Now())
		}
		if _, movingNow := g.clientsReport(b.Name); moving || movingNow {
			sys.Sleep(ctx, leavingInterval)
		} else {
			sys.Sleep(ctx, every)
		}
	}
}

func checkReady(ctx context.Context, client *http.Client, address, clients string) (event Readiness, reported []Throttle, ok bool) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return event, nil, false
	}
	request.Header.Set(clientsHeader, clients)
	sentAt := time.Now()
	response, err := client.Do(request)
	if err != nil {
		return event, nil, false
	}
	defer response.Body.Close()
	text, err := io.ReadAll(io.LimitReader(response.Body, maxResponseSize))
	if err != nil {
		return event, nil, false
	}
	switch response.StatusCode {
	case http.StatusOK:
		event = Readiness{Ready: true, Until: leaseExpiry(response.Header, sentAt), Isolation: parseIsolation(response.Header)}
		return event, parseThrottles(response.Header), true
	case http.StatusServiceUnavailable:
		return Readiness{Why: "its node is not ready: " + reason(text), Stopping: response.Header.Get(stoppingHeader) != ""}, nil, true
	}
	return event, nil, false
}

// leaseExpiry returns when the lease in a response expires, or zero if there is none. It counts from the time of the
// request, which is conservative.
func leaseExpiry(h http.Header, sentAt time.Time) time.Time {
	left, err := time.ParseDuration(h.Get(LeaseHeader))
	if err != nil {
		return time.Time{}
	}
	return sentAt.Add(left)
}

// reason returns the error message in an admin API response, or else the body. A node reports one line for each closed
// log, usually with the same cause, so only the first line is kept.
func reason(text []byte) string {
	var body struct {
		Error struct{ Message string }
	}
	message := strings.ToValidUTF8(strings.TrimSpace(string(text)), "")
	if json.Unmarshal(text, &body) == nil && body.Error.Message != "" {
		message = body.Error.Message
	}
	first, rest, found := strings.Cut(message, "\n")
	first = fmt.Sprintf("%.*s", maxReasonLength, first)
	if !found {
		return first
	}
	return fmt.Sprintf("%s (and %d more: see geomq status)", first, strings.Count(rest, "\n")+1)
}
