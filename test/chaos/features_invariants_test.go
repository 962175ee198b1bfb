package chaos

import (
	"fmt"
	"slices"
	"time"

	"geomq/internal/testkit/must"
)

// resumeTimeout is the time within which work resumes while a majority of regions is healthy (I15).
const resumeTimeout = 45 * time.Second

// outcome is what a client learned about an operation.
type outcome string

const (
	notCalled  outcome = ""
	wasDone    outcome = "done"
	notDone    outcome = "not done"
	wasUnknown outcome = "unknown"
)

// call is one client operation. Its outcome is unknown while it is in flight.
type call struct {
	region     string // the client's region
	start, end time.Time
	outcome    outcome
	err        error
}

func (c call) String() string {
	if c.outcome == notCalled {
		return "not called"
	}
	text := fmt.Sprintf("%s in %s (%s to %s)", c.outcome, c.region, timeOfDay(c.start), timeOfDay(c.end))
	if c.err != nil {
		text += ": " + c.err.Error()
	}
	return text
}

func timeOfDay(t time.Time) string { return t.UTC().Format(timeLayout) }

// interval is a period of time, including both ends.
type interval struct{ from, to time.Time }

func (i interval) overlaps(from, to time.Time) bool { return !to.Before(i.from) && !from.After(i.to) }

// dataLoss is a period in which a fault may have destroyed what a region had not replicated yet.
type dataLoss struct {
	interval
	region string
	// disk is set if the disk was replaced or restored. Only that may undo a drop.
	disk bool
	// reported is set if the region recorded an event about the loss. An unreported loss violates the invariants.
	reported bool
}

// featureHistory is everything that the clients of the features did and observed, and the faults that limit the guarantees.
type featureHistory struct {
	messages []*scheduledMessage
	jobs     []*groupJob // those of one key in publishing order
	bucket   bucketLog
	probes   []probe

	sequenceReaders []*sequenceReader

	losses []dataLoss
	// ledger contains the ids of the messages in any ledger. Their loss was reported.
	ledger map[string]bool
	// queueChanges are the periods in which the number of queues was changed.
	queueChanges []interval
}

// scheduledMessage is a delayed message or a transaction.
type scheduledMessage struct {
	id    string
	place string    // stream and offset of the acknowledgement
	due   time.Time // zero for a transaction
	// committed is the application's decision about a transaction, which it also gives when a region asks.
	committed             bool
	publish, commit, drop call

	delivered   time.Time // when a reader in any region first saw it in a log
	deliveredAt string    // stream and offset
	stored      bool      // it is in a log at the end of the run
}

func (m *scheduledMessage) String() string {
	text := fmt.Sprintf("%s (%s); publish %s; drop %s", m.id, m.place, m.publish, m.drop)
	if m.due.IsZero() {
		text += fmt.Sprintf("; commit %s", m.commit)
	} else {
		text += "; due at " + timeOfDay(m.due)
	}
	if !m.delivered.IsZero() {
		text += fmt.Sprintf("; delivered to %s at %s", m.deliveredAt, timeOfDay(m.delivered))
	}
	return text
}

// required reports whether the results of the calls promise a delivery.
func (m *scheduledMessage) required() bool {
	if m.commit.outcome == wasDone || m.drop.outcome == notDone {
		return true
	}
	return m.publish.outcome == wasDone && m.drop.outcome == notCalled && (m.committed || !m.due.IsZero())
}

// cancelled reports whether the results of the calls promise that there is no delivery.
func (m *scheduledMessage) cancelled() bool {
	return m.drop.outcome == wasDone || m.commit.outcome == notDone
}

// groupJob is a message for a consumer group.
type groupJob struct {
	id      string
	place   string
	key     string // empty unless the group is ordered
	publish call

	attempted  time.Time // when a member last received it
	processed  time.Time // when a member first processed it successfully
	deadLetter bool      // it is a dead letter at the end of the run
	stored     bool      // it is in a log at the end of the run
}

func (j *groupJob) String() string {
	text := fmt.Sprintf("%s (%s); publish %s", j.id, j.place, j.publish)
	if !j.attempted.IsZero() {
		text += "; last received at " + timeOfDay(j.attempted)
	}
	return text
}

// probe is work that had to complete during a fault that left a majority of regions healthy.
type probe struct {
	work, faults string
	start, end   time.Time // end is when it completed, or when the lab gave up
	err          error
}

// check returns every violation of I10 to I16.
func (h *featureHistory) check() error {
	found := violations{}
	for _, m := range h.messages {
		h.checkDelivered(m, found)
		h.checkNotDelivered(m, found)
	}
	h.checkBucket(found)
	h.checkOrder(found)
	h.checkJobs(found)
	h.checkSequenceReaders(found)
	for _, p := range h.probes {
		if took := p.end.Sub(p.start); p.err != nil || took > must.Bound(resumeTimeout) {
			found.add("I15", "I15: %s did not complete within %s of %s, during %s (waited %s): %v",
				p.work, resumeTimeout, timeOfDay(p.start), p.faults, took.Round(time.Millisecond), p.err)
		}
	}
	return found.err()
}

// lossAt reports whether a fault may have destroyed what was written at one of the times, and whether that was reported.
func (h *featureHistory) lossAt(times ...time.Time) (possible, reported bool) {
	for _, loss := range h.losses {
		if slices.ContainsFunc(times, func(t time.Time) bool { return loss.overlaps(t, t) }) {
			possible, reported = true, reported || loss.reported
		}
	}
	return possible, reported
}

func (h *featureHistory) checkDelivered(m *scheduledMessage, found violations) {
	seen := !m.delivered.IsZero()
	if seen && m.delivered.Before(m.due) {
		found.add("I10 early", "I10: a message was delivered before it was due: %s", m)
	}
	if m.stored || !m.required() || h.ledger[m.id] {
		return
	}
	possible, reported := h.lossAt(m.publish.end, m.due, m.commit.end, m.delivered)
	switch {
	case reported:
	case possible || seen:
		found.add("I14 message", "I14: a message was lost without a report: %s", m)
	default:
		found.add("I10", "I10: a message that is due or committed was not delivered: %s", m)
	}
}

func (h *featureHistory) checkNotDelivered(m *scheduledMessage, found violations) {
	if m.commit.outcome == notDone && m.drop.outcome == notCalled {
		if _, reported := h.lossAt(m.publish.end); !reported && !h.ledger[m.id] {
			found.add("I10 commit", "I10: the commit of a transaction that was never dropped was refused: %s", m)
		}
		return
	}
	if m.delivered.IsZero() {
		return
	}
	diskLost := slices.ContainsFunc(h.losses, func(loss dataLoss) bool {
		return loss.disk && loss.reported && loss.overlaps(m.publish.start, m.delivered)
	})
	switch {
	case m.publish.outcome == notDone:
		found.add("I11 refused", "I11: a message was delivered although it was refused: %s", m)
	case m.due.IsZero() && !m.committed:
		found.add("I11 rollback", "I11: a transaction was delivered although it was never committed: %s", m)
	case m.cancelled() && !diskLost:
		found.add("I11", "I11: a dropped message was delivered: %s", m)
	}
}

func (h *featureHistory) checkJobs(found violations) {
	for _, j := range h.jobs {
		if j.publish.outcome != wasDone || !j.processed.IsZero() || j.deadLetter || h.ledger[j.id] {
			continue
		}
		if _, reported := h.lossAt(j.publish.end, j.attempted); !reported {
			found.add("I14 job", "I14: a message was neither processed nor kept as a dead letter, and no loss was reported: %s", j)
		}
	}
}

// checkOrder compares when the messages of each key were first processed. Redeliveries are allowed.
func (h *featureHistory) checkOrder(found violations) {
	previous := map[string]*groupJob{}
	for _, j := range h.jobs {
		if j.key == "" || j.processed.IsZero() {
			continue
		}
		earlier := previous[j.key]
		previous[j.key] = j
		if earlier == nil || !j.processed.Before(earlier.processed) || h.ledger[earlier.id] {
			continue
		}
		_, reported := h.lossAt(earlier.publish.end)
		requeued := slices.ContainsFunc(h.queueChanges, func(i interval) bool { return i.overlaps(earlier.publish.start, j.publish.end) })
		if !reported && !requeued {
			found.add("I13", "I13: an ordered group processed %s (%s) at %s, before its predecessor %s (%s) at %s",
				j.id, j.place, timeOfDay(j.processed), earlier.id, earlier.place, timeOfDay(earlier.processed))
		}
	}
}
