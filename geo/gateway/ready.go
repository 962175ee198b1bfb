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
	"geomq/geo/serving"
	"geomq/internal/sys"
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
	poller := readyPoller{client: client, login: g.cfg.Login, address: strings.TrimSuffix(b.Admin, "/") + "/readyz"}
	every := readyInterval
	for ctx.Err() == nil {
		clients, moving := g.clientsReport(b.Name)
		previous := poller.version
		if event, reported, ok := poller.check(ctx, clients); ok {
			event.Backend, every = b.Name, readyInterval
			if !event.Until.IsZero() {
				every = min(readyInterval, max(time.Until(event.Until)/4, readyInterval/10)) // poll again before the lease expires
			}
			report(event)
			if poller.version != previous {
				g.indexLogs()
			}
			g.throttles.update(b, reported, time.Now())
		}
		if _, movingNow := g.clientsReport(b.Name); moving || movingNow {
			sys.Sleep(ctx, leavingInterval)
		} else {
			sys.Sleep(ctx, every)
		}
	}
}

// indexLogs lets sessions recognise the logs of all reports.
func (g *Gateway) indexLogs() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.index.Store(newLogIndex(g.machine.reports, g.machine.opts.home()))
}

// readyPoller requests the readiness of one backend, and its report whenever that has changed.
type readyPoller struct {
	client  *http.Client
	login   func(*http.Request) error // may be nil
	address string
	report  *serving.Report
	version string // of report
}

func (p *readyPoller) check(ctx context.Context, clients string) (event Readiness, reported []Throttle, ok bool) {
	sentAt := time.Now()
	response, text, err := p.get(ctx, "", http.Header{clientsHeader: {clients}})
	if err != nil {
		return event, nil, false
	}
	switch response.StatusCode {
	case http.StatusOK:
		event = Readiness{Ready: true, Until: leaseExpiry(response.Header, sentAt)}
		reported = parseThrottles(response.Header)
	case http.StatusServiceUnavailable:
		event = Readiness{Why: "its node is not ready: " + reason(text), Stopping: response.Header.Get(stoppingHeader) != ""}
	default:
		return event, nil, false
	}
	if version := response.Header.Get(serving.VersionHeader); version != "" {
		p.refresh(ctx, version)
		event.report = p.report
	}
	return event, reported, true
}

// refresh fetches the report unless it has that version. After a failure, the previous one applies until the next check.
func (p *readyPoller) refresh(ctx context.Context, version string) {
	if version == p.version {
		return
	}
	response, text, err := p.get(ctx, "?"+serving.Parameter+"=true", http.Header{})
	var report serving.Report
	if err != nil || response.StatusCode != http.StatusOK || json.Unmarshal(text, &report) != nil {
		return
	}
	p.report = &report
	p.version = response.Header.Get(serving.VersionHeader)
}

// get returns a response, whose body it has read and closed.
func (p *readyPoller) get(ctx context.Context, query string, header http.Header) (*http.Response, []byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, p.address+query, nil)
	if err != nil {
		return nil, nil, err
	}
	request.Header = header
	if p.login != nil {
		if err := p.login(request); err != nil {
			return nil, nil, err
		}
	}
	response, err := p.client.Do(request)
	if err != nil {
		return nil, nil, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(io.LimitReader(response.Body, maxResponseSize))
	return response, text, err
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
