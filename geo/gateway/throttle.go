package gateway

import (
	"bytes"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"geomq/geo"
)

const (
	// ThrottleHeader is the header of a readiness response in which a node lists its throttles, one per line.
	ThrottleHeader = "Geomq-Brake"
	// throttleTTL is how long a node's report applies unless it is repeated.
	throttleTTL = 5 * readyInterval
	// anySubject stands for the subjects of a connection that the gateway cannot read. No subject contains a space.
	anySubject = "any subject"

	// loginReads is the number of reads that a TLS handshake and a login take at most. Clients allow them only 2 s.
	loginReads = 8
	// consumerRatio is how many times more than it sends a client must receive to count as a consumer. The acknowledgement
	// of an empty message is up to twice as large as its publish.
	consumerRatio = 2
	// maxCredit limits the received bytes that a consumer can save up.
	maxCredit = 1 << 20
)

// Throttle applies backpressure to the publishers of a topic. Each read from such a client, of up to 64 KiB, is forwarded
// only after Hold.
type Throttle struct {
	Topic geo.Topic
	Hold  time.Duration
}

// String formats t for ThrottleHeader.
func (t Throttle) String() string { return string(t.Topic) + " " + t.Hold.String() }

// parseThrottles parses the ThrottleHeader values of a response, skipping invalid ones.
func parseThrottles(h http.Header) (throttles []Throttle) {
	for _, text := range h.Values(ThrottleHeader) {
		topic, hold, _ := strings.Cut(text, " ")
		if d, err := time.ParseDuration(hold); err == nil && d > 0 {
			throttles = append(throttles, Throttle{geo.Topic(topic), d})
		}
	}
	return throttles
}

// throttleSet holds the throttles reported by all backends. A report applies to the whole region, because the node that knows a
// log's lag need not be the one to which a client is connected.
type throttleSet struct {
	active  atomic.Bool // whether there is any report; lets Write skip the lock
	mu      sync.Mutex
	reports map[string]throttleReport // keyed by backend
}

type throttleReport struct {
	region    geo.Region
	throttles []Throttle
	until     time.Time
}

func (s *throttleSet) update(from Backend, reported []Throttle, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.reports, from.Name)
	if len(reported) > 0 {
		if s.reports == nil {
			s.reports = map[string]throttleReport{}
		}
		s.reports[from.Name] = throttleReport{from.Region, reported, now.Add(throttleTTL)}
	}
	s.active.Store(len(s.reports) > 0)
}

// hold returns the delay for a publish to subject in region.
func (s *throttleSet) hold(region geo.Region, subject string, now time.Time) (longest time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, report := range s.reports {
		if report.region != region || now.After(report.until) {
			continue
		}
		for _, throttle := range report.throttles {
			if subject == anySubject || throttle.Topic.Matches(subject) {
				longest = max(longest, throttle.Hold)
			}
		}
	}
	return longest
}

// trafficBalance tells producers from consumers on a connection whose TLS is passed through. The zero value is ready for
// one goroutine per direction.
type trafficBalance struct {
	received atomic.Int64 // bytes to the client since its last data
	credit   int64
	reads    int
}

// mayPublish records n bytes from the client, and reports whether they exceed what a consumer would send.
func (b *trafficBalance) mayPublish(n int) bool {
	b.credit = min(b.credit+b.received.Swap(0), maxCredit)
	if b.reads < loginReads {
		b.reads++
		return false
	}
	cost := consumerRatio * int64(n)
	exceeds := cost > b.credit
	b.credit = max(b.credit-cost, 0)
	return exceeds
}

// published returns the subject if the first line of p is a publish, and "" for other operations. It reports false if
// the line is not a protocol line.
func published(p []byte) (subject string, ok bool) {
	line, _, _ := bytes.Cut(p, []byte("\n"))
	if !speaksNATS(line) {
		return "", false
	}
	if reports := bytes.Fields(line); len(reports) > 1 && bytes.HasSuffix(bytes.ToUpper(reports[0]), []byte("PUB")) {
		subject = string(reports[1])
	}
	return subject, true
}
