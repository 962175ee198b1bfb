package leads

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/broker/jsapi"
	"geomq/broker/streams"
	"geomq/geo"
	"geomq/geo/sleep"
)

// Every node of a cluster has to know of each log, several times a second, who leads it and where it
// ends. JetStream's API takes a third of a millisecond for each answer. So each broker reports all
// logs that it leads in one message. A report is whole, and replaces the one before: where one is
// lost or late, or a broker's version sends none, whoever needs it asks the API.

const (
	// ReportPause parts two reports of a broker.
	ReportPause = 150 * time.Millisecond
	// reportSubject is in the system account, where no client is.
	reportSubject = "$GEOMQ.LEADS"
)

// Report is what a broker has said of a log that it leads, with a majority of its copies.
type Report struct {
	Broker string
	End    geo.Offset
	At     time.Time // when it came; zero: nobody has reported the log
}

// Recent tells whether the report holds until the next one.
func (r Report) Recent() bool { return time.Since(r.At) < 2*ReportPause }

// message is a broker's report as it is sent.
type message struct {
	Broker string                `json:"broker"`
	Ends   map[string]geo.Offset `json:"ends"` // by stream
	at     time.Time
}

// Reports are those of a cluster's other brokers. They may be used by any number of goroutines.
type Reports struct {
	name    string
	news    chan struct{}
	stop    func()
	sending sync.WaitGroup

	mu   sync.Mutex         // guards what follows
	last map[string]message // by broker
}

// NewReports are those that the broker of a name gets once it has begun to Exchange them.
func NewReports(name string) *Reports {
	return &Reports{name: name, news: make(chan struct{}, 1), stop: func() {}, last: map[string]message{}}
}

// Exchange sends this broker's reports and takes those of others, until Close.
func (r *Reports) Exchange(api *jsapi.Client) error {
	_, err := api.System.Subscribe(reportSubject, func(m *nats.Msg) { r.take(m.Data) })
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(context.Background())
	r.stop = stop
	r.sending.Go(func() {
		for sleep.For(ctx, ReportPause) {
			if api.System.IsConnected() { // else it would be kept, and come when it is not true any more
				_ = api.System.Publish(reportSubject, r.own(api)) // others ask then
			}
		}
	})
	return nil
}

// own is this broker's report.
func (r *Reports) own(api *jsapi.Client) []byte {
	m := message{Broker: r.name, Ends: map[string]geo.Offset{}}
	for info := range api.AllLeading() {
		if _, isLog := streams.RoleOf(&info.Config); isLog {
			m.Ends[info.Config.Name] = geo.Offset(info.State.LastSeq)
		}
	}
	body, _ := json.Marshal(m) // texts and numbers
	return body
}

func (r *Reports) take(body []byte) {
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
			case r.news <- struct{}{}:
			default:
			}
			return
		}
	}
}

// Of is the newest report of a log. Where two are recent the lead has just moved, and it is that
// of who is further.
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

// News has something for its one reader when a report has come in which a log has grown.
func (r *Reports) News() <-chan struct{} { return r.news }

// Close ends Exchange.
func (r *Reports) Close() {
	r.stop()
	r.sending.Wait()
}
