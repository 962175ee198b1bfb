// Package alerts notifies a webhook when a problem needs attention and when it is resolved.
//
// # Guarantees
//
// Alerts cover the critical problems of api.Status, which the dashboard and geomq_troubles also show, and regions
// whose data has been at risk for a long time. Each alert is sent once, by one node. Nodes are ranked: the first
// reachable one checks most often, and the others check so rarely that they only send what higher-ranked nodes could
// not. Sent alerts are recorded in control logs, which every node reads, also after a restart.
//
// A notification is duplicated if the webhook accepted it without confirming, or if the node crashed between sending
// and recording it. In a network partition, both sides send alerts.
//
// Each node that cannot send an alert delays it by up to a minute. A resolution is sent after 2 minutes. A response
// with the status 200 counts as a refusal if its JSON has a numeric errcode other than 0, a code below 0 or from 400 up
// (for Feishu, any but 0), or ok or success set to false.
//
// # Concurrency
//
// One goroutine calls Run. Apply is safe for concurrent use.
package alerts

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"geomq/configs"
	"geomq/geo/control"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/logs"
)

const (
	// checkInterval is the interval of the first node. It doubles with each rank.
	checkInterval = 10 * time.Second
	// maxRank caps the interval at checkInterval<<maxRank.
	maxRank = 6
	// A problem scores presentScore for each check that finds it, loses 1 otherwise, and fires at fireScore. It
	// therefore fires after three consecutive checks, or if it flaps and is present in more than a third of them.
	presentScore, fireScore = 2, 6
	// resolveChecks is the number of checks for which a problem must be absent to be resolved.
	resolveChecks = 12
)

// fireScores overrides fireScore for problems that usually resolve themselves. The delays match those of the Prometheus
// alert rules.
var fireScores = map[api.ProblemKind]int{api.ProblemLog: 24, api.ProblemRisk: 12}

// Watcher monitors a deployment and sends alerts. All fields must be set before Run.
type Watcher struct {
	Settings   Settings
	Nodes      Nodes
	Deployment Deployment
	Critical   func(*api.Status) []api.Problem // finds the problems that need attention
	Events     logs.Recorder
	Send       func(context.Context, configs.Alerts, Message) error
	Log        *slog.Logger

	mu          sync.Mutex // guards the fields below
	alertRecord map[string]alertRecord
	scores      map[string]int // keyed by alert: progress towards firing or resolving
	// failed is this node's last failed delivery. It is reset when any node delivers an alert.
	failed *failure
}

// Settings provides the current webhook configuration.
type Settings interface {
	Running() *configs.Config
}

// Nodes lists the nodes known to gossip, including this one.
type Nodes interface {
	Peers() []api.Node
}

// Deployment provides the combined status of all reachable nodes.
type Deployment interface {
	All(context.Context) api.Status
}

// failure is a notification that the webhook did not accept.
type failure struct {
	to  configs.Alerts
	at  time.Time
	err error
}

// alertRecord is the payload of a control.AlertSent record. Seq increases with each notification about an alert, which
// orders the records of different regions without clocks.
type alertRecord struct {
	Seq     int         `json:"turn"`
	Problem api.Problem `json:"trouble"`
}

// firing reports whether the last notification announced a problem.
func (r alertRecord) firing() bool { return r.Seq%2 == 1 }

// Apply processes a record from any region's control log.
func (w *Watcher) Apply(r control.Record) {
	var t alertRecord
	if err := json.Unmarshal([]byte(r.Payload), &t); err != nil {
		w.Log.Warn("skipping an invalid alert record", "key", r.Key, "error", err)
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if id := strings.TrimPrefix(r.Key, keyPrefix); t.Seq > w.alertRecord[id].Seq {
		if w.alertRecord == nil {
			w.alertRecord = map[string]alertRecord{}
		}
		w.alertRecord[id] = t
		delete(w.scores, id)
		w.failed = nil
	}
}

// Problems reports whether the webhook rejected this node's last notification. A node that has sent nothing cannot
// know.
func (w *Watcher) Problems(node string) []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.failed == nil || w.failed.to != w.Settings.Running().Alerts {
		return nil
	}
	return []string{fmt.Sprintf("%s could not deliver an alert to alerts.webhook, last at %s UTC: %s; nobody is notified until delivery works: fix the webhook, and test it with geomq config check FILE --alert",
		node, w.failed.at.UTC().Format(time.DateTime), strings.Join(strings.Fields(w.failed.err.Error()), " "))}
}

// Run checks for problems and sends alerts until ctx is cancelled.
func (w *Watcher) Run(ctx context.Context) {
	ticker := time.NewTicker(checkInterval)
	defer ticker.Stop()
	for n := 1; ; n++ {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		if to := w.Settings.Running().Alerts; to.Webhook != "" && n%(1<<min(w.rank(), maxRank)) == 0 {
			w.check(ctx, to)
		}
	}
}

// rank returns the number of reachable nodes that sort before this one.
func (w *Watcher) rank() int {
	nodes := slices.DeleteFunc(slices.Clone(w.Nodes.Peers()), func(n api.Node) bool { return !n.Answering && !n.Self })
	slices.SortFunc(nodes, func(a, b api.Node) int {
		return cmp.Or(cmp.Compare(a.Region, b.Region), cmp.Compare(a.Name, b.Name))
	})
	return max(0, slices.IndexFunc(nodes, func(n api.Node) bool { return n.Self }))
}

func (w *Watcher) check(ctx context.Context, to configs.Alerts) {
	status := w.Deployment.All(ctx)
	due := w.evaluate(&status)
	if len(due) == 0 || ctx.Err() != nil {
		return
	}
	m := Message{At: status.At.UTC(), Region: status.Region, Node: status.Node, Alerts: due}
	if err := w.Send(ctx, to, m); err != nil {
		w.Log.Warn("could not deliver alerts to the webhook; this node and others will retry", "alerts", len(due), "error", err)
		w.mu.Lock()
		defer w.mu.Unlock()
		clear(w.scores)
		w.failed = &failure{to, status.At, err}
		return
	}
	for _, a := range due {
		w.recordSent(a)
	}
}

// evaluate returns the alerts that are due.
func (w *Watcher) evaluate(s *api.Status) (due []Alert) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.scores == nil {
		w.scores = map[string]int{}
	}
	present := map[string]bool{}
	for _, t := range w.Critical(s) {
		id := alertID(t)
		if present[id] {
			continue
		}
		present[id] = true
		if w.alertRecord[id].firing() {
			delete(w.scores, id)
			continue
		}
		w.scores[id] += presentScore
		if w.scores[id] >= cmp.Or(fireScores[t.Kind], fireScore) {
			due = append(due, Alert{ID: id, Problem: t})
		}
	}
	for id := range w.scores {
		if !present[id] && !w.alertRecord[id].firing() {
			w.scores[id]--
			if w.scores[id] == 0 {
				delete(w.scores, id)
			}
		}
	}
	for id, t := range w.alertRecord {
		if t.firing() && !present[id] && observable(s, t.Problem) {
			w.scores[id]++
			if w.scores[id] >= resolveChecks {
				due = append(due, Alert{ID: id, Resolved: true, Problem: t.Problem})
			}
		}
	}
	return due
}

// recordSent records that a was sent.
func (w *Watcher) recordSent(a Alert) {
	w.mu.Lock()
	next := alertRecord{Seq: w.alertRecord[a.ID].Seq + 1, Problem: a.Problem}
	w.mu.Unlock()
	payload, err := json.Marshal(next)
	if err != nil {
		w.Log.Error("could not record a sent alert", "alert", a.ID, "error", err)
		return
	}
	text := "alert sent: " + a.Text
	if a.Resolved {
		text = "alert resolved: " + a.Text
	}
	r := control.Record{Kind: control.AlertSent, Key: keyPrefix + a.ID, Text: text, Payload: control.Payload(payload)}
	w.Apply(r) // takes effect immediately, even if the control log is unwritable
	w.Events.Record(r)
}

const keyPrefix = "alert/"

// alertID identifies a problem independently of the times and numbers in its text.
func alertID(t api.Problem) string {
	return fmt.Sprintf("%s/%s/%s", t.Kind, t.Region, cmp.Or(t.Log, t.Node))
}

// observable reports whether the status can show that t is resolved. It cannot while t's region, its node or its
// replicas are unreachable.
func observable(s *api.Status, t api.Problem) bool {
	if t.Kind == api.ProblemRisk && slices.ContainsFunc(s.Verdict.Regions, func(v api.RegionAssessment) bool { return v.Region == t.Region && v.Safe == api.Uncertain }) {
		return false
	}
	for _, r := range s.Regions {
		if r.Name == t.Region {
			return r.State == api.RegionUp &&
				!slices.ContainsFunc(r.Nodes, func(n api.Node) bool { return n.Name == t.Node && !n.Answering })
		}
	}
	return true
}
