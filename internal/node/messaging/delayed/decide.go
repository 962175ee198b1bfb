package delayed

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"geomq/broker/log/logstore"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/schedule"
	"geomq/internal/node/messaging/delayed/machine"
)

// decideTimeout bounds the wait for a message's outcome. Forwarding and confirming take additional time.
const decideTimeout = 2500 * time.Millisecond

// submit commits or drops a message, and returns its outcome. Unless subject is empty, it must be the message's. The
// request goes directly to the region that publishes the message. If that fails, it is recorded here and reaches that
// region by a link.
func (w *logWorker) submit(ctx context.Context, decision schedule.Kind, p machine.Position, subject string) schedule.Answer {
	request := peerRequest{Decision: decision, Position: p, Subject: subject}
	if !slices.Contains(w.Regions(), p.Origin) {
		return refusal(schedule.CodeUnknown, 404, "%s is not a region of log %s", p.Origin, w.name)
	}
	table, _ := w.scheduler.Regions.States()
	if worker := w.worker(table, p.Origin); slices.Contains(w.reachable(), worker) {
		if reply, err := w.call(ctx, worker, request); err == nil && reply.Answer != nil {
			return *reply.Answer
		}
	}
	return w.decide(ctx, request)
}

// decide records a commit or a drop in this region, and waits for the outcome.
func (w *logWorker) decide(ctx context.Context, request peerRequest) schedule.Answer {
	p := request.Position
	deciding, cancel := context.WithTimeout(ctx, decideTimeout)
	defer cancel()
	m, refused := w.lookup(deciding, p, request.Subject)
	if refused.Error != nil {
		return refused
	}
	if request.Decision == schedule.Commit && len(entry.Value(m.Header, schedule.DeliverOn)) == 0 {
		return refusal(schedule.CodeOptions, 400, "the message is delayed, and needs no commit")
	}
	if w.waits(p) {
		if _, err := w.write(deciding, machine.NewRecord(request.Decision, p)); err != nil {
			return refusal(schedule.CodeClosed, 503, "%s did not acknowledge the %s (%v): retry", w.ID, request.Decision, err)
		}
	}
	var outcome schedule.Kind
	if !w.await(deciding, func(m *machine.Machine) bool { outcome = m.Outcome(p); return outcome != "" }) {
		table, _ := w.scheduler.Regions.States()
		return refusal(schedule.CodeOutcomePending, 504, "the %s is recorded in %s, but %s has not executed it yet, so the outcome is unknown: retry", request.Decision, w.Region, w.worker(table, p.Origin))
	}
	if outcome != schedule.Sent {
		if confirmed := w.confirm(ctx, p, &m); confirmed.Outcome != schedule.Dropped {
			return confirmed
		}
	}
	return schedule.Answer{Outcome: outcome}
}

// lookup returns a stored message. It refuses with 404 only if the message is known not to exist.
func (w *logWorker) lookup(ctx context.Context, p machine.Position, subject string) (m entry.Entry, refused schedule.Answer) {
	if p.Origin != w.Region && !w.awaitOffset(ctx, p.Origin, p.Offset) {
		return m, refusal(schedule.CodeOutcomePending, 504, "%s has not replicated this message yet: retry, if possible in %s", w.Region, p.Origin)
	}
	m, err := w.published(ctx, p)
	missing := errors.Is(err, errGone) || errors.Is(err, errNoMessage)
	if errors.Is(err, logstore.ErrNoEntry) && p.Origin == w.Region {
		// Only a write proves where the log ends: a former leader reads a stale copy.
		end, err := w.write(ctx, machine.NewRecord(schedule.Check))
		missing = err == nil && end <= p.Offset
	}
	wrongSubject := err == nil && subject != "" && string(m.Subject) != subject
	switch {
	case missing || wrongSubject:
		return m, refusal(schedule.CodeUnknown, 404, "%s has no such message: the offset or subject is wrong, or it was purged, or finished and has expired", w.of(p.Origin))
	case err != nil:
		return m, refusal(schedule.CodeOutcomePending, 504, "%s could not read the message (%v): retry", w.Region, err)
	case !w.awaitOffset(ctx, p.Origin, p.Offset) || !w.awaitLoaded(ctx):
		return m, refusal(schedule.CodeOutcomePending, 504, "%s is still reading %s: retry", w.Region, w.ID.Log)
	}
	return m, schedule.Answer{}
}

// confirm establishes that no region has published a dropped message, or ever will.
func (w *logWorker) confirm(ctx context.Context, p machine.Position, m *entry.Entry) schedule.Answer {
	held := w.hold(m, string(m.Subject))
	request := peerRequest{Decision: schedule.Cancelled, Position: p, Fingerprint: held.Fingerprint, Stored: m.When(), Send: held.Send}
	own, err := w.cancel(ctx, request)
	if err != nil {
		return refusal(schedule.CodeClosed, 503, "%s did not acknowledge the drop (%v): retry", w.ID, err)
	}
	reports := map[geo.Region]machine.Report{w.Region: own}
	for region, reply := range w.callAll(ctx, request) {
		reports[region] = reply.Report
	}
	if err := w.cancelSends(ctx, p, reports); err != nil {
		return refusal(schedule.CodeClosed, 503, "%s did not acknowledge the drop of the message's other sends (%v): retry", w.ID, err)
	}
	outcome, missing := w.quorum().Confirm(reports, len(entry.Value(m.Header, schedule.Retried)) > 0)
	switch {
	case outcome != "":
		return schedule.Answer{Outcome: outcome}
	case len(missing) == 0:
		return refusal(schedule.CodeOutcomePending, 504, "the message was being published when it was dropped, and may have been delivered: retry, or look it up with geomq trace")
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.unconfirmed++
	w.missing = missing
	return refusal(schedule.CodeOutcomePending, 504, "the drop is recorded, but %s: retry", explainMissing(missing))
}

// cancelSends drops the other sends of the RocketMQ message at p. The regions have reported them before the recall is
// answered, so they cannot include a send that follows it.
func (w *logWorker) cancelSends(ctx context.Context, p machine.Position, reports map[geo.Region]machine.Report) error {
	others := map[machine.Position]bool{}
	for _, report := range reports {
		for _, send := range report.Sends {
			others[send] = true
		}
	}
	delete(others, p)
	for batch := range slices.Chunk(slices.Collect(maps.Keys(others)), batchSize) {
		if _, err := w.apply(ctx, machine.NewRecord(schedule.Cancelled, batch...)); err != nil {
			return err
		}
	}
	return nil
}

func explainMissing(regions []geo.Region) string {
	return fmt.Sprintf("%s did not confirm it and may still deliver the message", geo.Names(regions))
}

// ask asks the producers that are connected to this region for the outcome of a transaction.
func (w *logWorker) ask(ctx context.Context, p machine.Position) {
	m, err := w.published(ctx, p)
	if err != nil {
		return
	}
	w.mu.Lock()
	waiting, _ := w.machine.Find(p)
	w.mu.Unlock()
	query := encode(schedule.TransactionCheck{
		Message: w.messageName(p), Subject: string(m.Subject), ID: string(entry.Value(m.Header, entry.MessageID)), Times: max(0, waiting.Asked-1), // this question counts already
	})
	short, cancel := context.WithTimeout(ctx, machine.CheckInterval/2)
	defer cancel()
	answer, err := w.scheduler.Broker.AskProducer(short, string(entry.Value(m.Header, schedule.Producer)), string(m.Subject), query)
	if decision := schedule.Kind(answer); err == nil && (decision == schedule.Commit || decision == schedule.Drop) {
		w.submit(ctx, decision, p, "")
	}
}
