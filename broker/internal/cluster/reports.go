package cluster

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/broker/internal/jsapi"
	"geomq/broker/internal/streams"
	"geomq/geo"
	"geomq/internal/sys"
)

// Every node needs each log's leader and end several times a second, and the JetStream API takes about 0.3 ms per
// request. Each broker therefore reports all the logs that it leads in one message, which replaces its previous report.
// If a report is lost or late, or an older version sends none, callers fall back to the API.

const (
	// ReportInterval is the time between two reports of a broker.
	ReportInterval = 150 * time.Millisecond
	// reportSubject is in the system account, which has no clients.
	reportSubject = "$GEOMQ.LEADS"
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
	at     time.Time
}

// Reports holds the reports of a cluster's other brokers. It is safe for concurrent use.
type Reports struct {
	name    string
	updates chan struct{}
	stop    func()
	sending sync.WaitGroup

	mu   sync.Mutex         // guards last
	last map[string]message // by broker
}

// NewReports returns the Reports of the named broker, which are empty until Exchange.
func NewReports(name string) *Reports {
	return &Reports{name: name, updates: make(chan struct{}, 1), stop: func() {}, last: map[string]message{}}
}

// Exchange starts sending and receiving reports until Close.
func (r *Reports) Exchange(api *jsapi.Client) error {
	_, err := api.System.Subscribe(reportSubject, func(m *nats.Msg) { r.receive(m.Data) })
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(context.Background())
	r.stop = stop
	r.sending.Go(func() {
		for sys.Sleep(ctx, ReportInterval) {
			if api.System.IsConnected() { // a buffered report would be stale on arrival
				_ = api.System.Publish(reportSubject, r.own(api)) // on failure, other brokers use the API
			}
		}
	})
	return nil
}

// own encodes this broker's report.
func (r *Reports) own(api *jsapi.Client) []byte {
	m := message{Broker: r.name, Ends: map[string]geo.Offset{}}
	for info := range api.AllLeading() {
		if _, isLog := streams.RoleOf(&info.Config); isLog {
			m.Ends[info.Config.Name] = geo.Offset(info.State.LastSeq)
		}
	}
	body, _ := json.Marshal(m) // cannot fail: only strings and numbers
	return body
}

func (r *Reports) receive(body []byte) {
	m := message{at: time.Now()}
	if json.Unmarshal(body, &m) != nil || m.Broker == r.name {
		return
	}
	r.mu.Lock()
	before := r.last[m.Broker]
	r.last[m.Broker] = m
	r.mu.Unlock()
	for stream, end := range m.Ends {
		if end != before.Ends[stream] {
			select {
			case r.updates <- struct{}{}:
			default:
			}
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

// News returns a channel that is signalled when a report changes a log's end. It supports one receiver.
func (r *Reports) News() <-chan struct{} { return r.updates }

// Close stops sending reports.
func (r *Reports) Close() {
	r.stop()
	r.sending.Wait()
}
