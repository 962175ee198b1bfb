package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"time"

	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/internal/sys"
)

// Every node needs each log's leader and end several times a second. Each broker therefore reports all the logs that it leads in
// one message, which replaces its previous report. If a report is lost or late, callers fall back to asking the leader.

const (
	// ReportInterval is the time between two reports of a broker.
	ReportInterval = 150 * time.Millisecond
	// reportSubject is in the system account, which has no clients.
	reportSubject = "$GEOMQ.LEADS"
	// A broker whose disk is stalled sends its name to stallSubject every stallInterval. It counts as stalled until one
	// of its reports arrives stallTimeout after the last announcement.
	stallSubject  = "$GEOMQ.STALLED"
	stallInterval = 500 * time.Millisecond
	stallTimeout  = 3 * time.Second
)

// Report is a broker's statement about a log that it leads with a quorum.
type Report struct {
	Broker string
	End    geo.Offset
	At     time.Time // time of arrival; zero if the log has not been reported
}

// Recent reports whether the report is still valid.
func (r Report) Recent() bool { return time.Since(r.At) < 2*ReportInterval }

// message is the wire format of a broker's report.
type message struct {
	Broker string                `json:"broker"`
	Ends   map[string]geo.Offset `json:"ends"` // by stream
	// Cursors counts the cursors on the logs that the broker leads.
	Cursors map[string]int `json:"cursors,omitempty"`

	at   time.Time
	text string
}

// equal reports whether two reports have the same encoding.
func (m *message) equal(other *message) bool {
	return m.Broker == other.Broker && maps.Equal(m.Ends, other.Ends) && maps.Equal(m.Cursors, other.Cursors)
}

// Reports holds the reports of a cluster's other brokers. It is safe for concurrent use.
type Reports struct {
	name    string
	cursors func() map[string]int // set before Exchange
	updates sys.Signal
	leaders leaderWatch
	stop    func()
	sending sync.WaitGroup

	mu     sync.Mutex           // guards the fields below
	last   map[string]message   // by broker
	stalls map[string]time.Time // when each broker last announced a stalled disk
}

// NewReports returns the Reports of the named broker, which are empty until Exchange.
func NewReports(name string) *Reports {
	return &Reports{name: name, updates: sys.NewSignal(), stop: func() {}, last: map[string]message{}, stalls: map[string]time.Time{}}
}

// Exchange starts sending and receiving reports, until Close. stalled reports whether this broker's disk is stalled, and may be nil.
func (r *Reports) Exchange(api *jsapi.Client, stalled func() bool) {
	ctx, stop := context.WithCancel(context.Background())
	r.stop = stop
	sender := &reporter{reports: r, api: api}
	r.sending.Go(func() { sender.run(ctx) })
	if stalled != nil {
		r.sending.Go(func() { sender.announceStalls(ctx, stalled) })
	}
}

func (r *Reports) receiveStall(broker string) {
	if broker == r.name {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stalls[broker] = time.Now()
}

// Stalled reports whether another broker's disk is stalled. Silence does not end a stall, because the stalled broker's
// routes may block and reconnect.
func (r *Reports) Stalled(broker string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	announced, ok := r.stalls[broker]
	return ok && r.last[broker].at.Sub(announced) < stallTimeout
}

// latest returns each other broker's last report.
func (r *Reports) latest() []message {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Values(r.last))
}

// refresh reports whether a report need not be decoded, because it is this broker's or repeats the sender's last one.
func (r *Reports) refresh(body []byte) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for broker, m := range r.last {
		if m.text == string(body) {
			m.at = time.Now()
			r.last[broker] = m
			return true
		}
	}
	return bytes.HasPrefix(body, []byte(`{"broker":"`+r.name+`"`))
}

func (r *Reports) receive(body []byte) {
	if r.refresh(body) {
		return
	}
	m := message{at: time.Now(), text: string(body)}
	if json.Unmarshal(body, &m) != nil || m.Broker == r.name {
		return
	}
	r.mu.Lock()
	before := r.last[m.Broker]
	r.last[m.Broker] = m
	r.mu.Unlock()
	r.leaders.compare(before.Ends, m.Ends)
	for stream, end := range m.Ends {
		if end != before.Ends[stream] {
			r.updates.Notify()
			return
		}
	}
}

// Of returns the newest report of a log. If two are recent, leadership has just moved, and the one with the higher end
// wins.
func (r *Reports) Of(id geo.CommitLog) (found Report) {
	stream := id.Stream()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range r.last {
		end, leads := m.Ends[stream]
		next := Report{m.Broker, end, m.at}
		better := next.At.After(found.At)
		if next.Recent() && found.Recent() && end != found.End {
			better = end > found.End
		}
		if leads && better {
			found = next
		}
	}
	return found
}

// LeaderChange returns a channel that is closed when any broker, including this one, next begins or ceases to report a log.
func (r *Reports) LeaderChange(id geo.CommitLog) <-chan struct{} { return r.leaders.watch(id.Stream()) }

// News returns a channel that is signalled when a report changes a log's end. It supports one receiver.
func (r *Reports) News() <-chan struct{} { return r.updates }

// Close stops sending reports.
func (r *Reports) Close() {
	r.stop()
	r.sending.Wait()
}
