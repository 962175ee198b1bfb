package cluster

import (
	"context"
	"encoding/json"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/embedded"
	"geomq/broker/server/jsapi"
	"geomq/internal/sys"
)

// reporter sends a broker's reports, and subscribes to those of the others.
type reporter struct {
	reports *Reports
	api     *jsapi.Client

	sent message // the last report
	body []byte  // its encoding
}

func (r *reporter) run(ctx context.Context) {
	var subscribed *server.Server
	for {
		if s := r.api.Server(); s != nil && s != subscribed && r.subscribe(s) == nil {
			subscribed = s
		}
		if !sys.Tick(ctx, ReportInterval) {
			return
		}
		if subscribed != nil && subscribed.Running() && r.api.System.IsConnected() { // a buffered report would be stale on arrival
			r.send()
		}
	}
}

// subscribe receives reports in process, until the server stops.
func (r *reporter) subscribe(s *server.Server) error {
	system := s.SystemAccount()
	if system == nil || !s.Running() {
		return server.ErrServerNotRunning
	}
	_, err := embedded.Subscribe(system, reportSubject, func(_, _, _, body []byte) { r.reports.receive(body) })
	if err != nil {
		return err
	}
	_, err = embedded.Subscribe(system, stallSubject, func(_, _, _, body []byte) { r.reports.receiveStall(string(body)) })
	return err
}

func (r *reporter) send() {
	report := message{Broker: r.reports.name, Ends: r.api.Parts.LedEnds()}
	if r.reports.cursors != nil {
		report.Cursors = r.reports.cursors()
	}
	if !report.equal(&r.sent) {
		r.reports.leaders.compare(r.sent.Ends, report.Ends)
		r.sent = report
		r.body, _ = json.Marshal(report) // cannot fail: only strings and numbers
	}
	_ = r.api.System.Publish(reportSubject, r.body) // on failure, other brokers query the leaders
}

// announceStalls tells the other brokers while this broker's disk is stalled. It has its own goroutine,
// because reports may wait for that disk.
func (r *reporter) announceStalls(ctx context.Context, stalled func() bool) {
	for sys.Tick(ctx, stallInterval) {
		if stalled() && r.api.System.IsConnected() {
			_ = r.api.System.Publish(stallSubject, []byte(r.reports.name)) // the next announcement replaces a lost one
		}
	}
}
