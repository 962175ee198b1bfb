package chaos

import (
	"errors"
	"strings"
	"testing"
	"time"

	"geomq/internal/testkit/must"
)

// second returns a time of the example histories.
func second(n int) time.Time { return time.Unix(1_800_000_000+int64(n), 0) }

// callAt returns a call that takes one second.
func callAt(n int, result outcome) call {
	return call{start: second(n), end: second(n + 1), outcome: result}
}

func lossBetween(from, to int, disk, reported bool) []dataLoss {
	return []dataLoss{{interval: interval{second(from), second(to)}, disk: disk, reported: reported}}
}

// exampleHistory is a history without violations, with names for the parts that tests change.
type exampleHistory struct {
	featureHistory
	delayed, recalled, committed, rolledBack *scheduledMessage
	first, next, rejected                    *groupJob
	put, winner, loser                       *bucketWrite
	watch                                    *bucketWatch
	reader                                   *sequenceReader
}

func newExampleHistory() *exampleHistory {
	published := callAt(10, wasDone)
	one := bucketRead{key: "k", value: "a", revision: 1, at: second(11)}
	two := bucketRead{key: "k", value: "b", revision: 2, at: second(21)}
	h := &exampleHistory{
		delayed:    &scheduledMessage{id: "delayed", publish: published, due: second(20), delivered: second(21), stored: true},
		recalled:   &scheduledMessage{id: "recalled", publish: published, due: second(20), drop: callAt(12, wasDone)},
		committed:  &scheduledMessage{id: "committed", publish: published, committed: true, commit: callAt(12, wasDone), delivered: second(13), stored: true},
		rolledBack: &scheduledMessage{id: "rolled back", publish: published, drop: callAt(12, wasDone)},
		first:      &groupJob{id: "first", key: "k", publish: published, processed: second(15)},
		next:       &groupJob{id: "next", key: "k", publish: callAt(12, wasDone), processed: second(16)},
		rejected:   &groupJob{id: "rejected", publish: published, attempted: second(15), deadLetter: true},
		put:        &bucketWrite{call: published, key: "k", value: "a", revision: 1},
		winner:     &bucketWrite{call: callAt(20, wasDone), key: "k", value: "b", compare: true, expected: 1, revision: 2},
		loser:      &bucketWrite{call: callAt(20, notDone), key: "k", value: "c", compare: true, expected: 1, conflict: true},
		watch:      &bucketWatch{region: "west", updates: []bucketRead{one, two}},
	}
	h.messages = []*scheduledMessage{h.delayed, h.recalled, h.committed, h.rolledBack}
	h.jobs = []*groupJob{h.first, h.next, h.rejected}
	h.bucket = bucketLog{
		writes: []*bucketWrite{h.put, h.winner, h.loser}, watches: []*bucketWatch{h.watch},
		final: map[string]map[string]bucketRead{"east": {"k": two}, "west": {"k": two}},
	}
	h.probes = []probe{{start: second(0), end: second(0).Add(must.Bound(resumeTimeout))}}
	h.first.stored = true
	h.reader = newSequenceReader("the job")
	h.reader.receive("first", "east", 5)
	h.sequenceReaders = []*sequenceReader{h.reader}
	return h
}

func (m *scheduledMessage) deliver()   { m.delivered, m.stored = second(21), true }
func (m *scheduledMessage) undeliver() { m.delivered, m.stored = time.Time{}, false }

// loseLastWrite makes the bucket end with its first value in every region.
func (h *exampleHistory) loseLastWrite() {
	h.bucket.final["east"]["k"], h.bucket.final["west"]["k"] = h.watch.updates[0], h.watch.updates[0]
	h.watch.updates = h.watch.updates[:1]
}

// rewriteLastValue makes the bucket end with its first value under a new revision.
func (h *exampleHistory) rewriteLastValue() {
	again := bucketRead{key: "k", value: "a", revision: 100, at: second(40)}
	h.bucket.final["east"]["k"], h.bucket.final["west"]["k"] = again, again
	h.watch.updates = append(h.watch.updates, again)
}

func TestFeatureCheckerDetectsEachViolation(t *testing.T) {
	type history = exampleHistory
	tests := []struct {
		name   string
		change func(*history)
		want   string // the beginning of the first violation; empty if the history is correct
	}{
		{"correct history", func(*history) {}, ""},

		{"due message is missing", func(h *history) { h.delayed.undeliver() }, "I10: a message that is due"},
		{"committed message is missing", func(h *history) { h.committed.undeliver() }, "I10: a message that is due"},
		{"commit by answer is missing", func(h *history) { h.committed.undeliver(); h.committed.commit = call{} }, "I10: a message that is due"},
		{"missing after a drop that was too late", func(h *history) { h.recalled.drop.outcome = notDone }, "I10: a message that is due"},
		{"early delivery", func(h *history) { h.delayed.delivered = second(19) }, "I10: a message was delivered before"},
		{"commit refused without a drop", func(h *history) { h.committed.commit.outcome = notDone }, "I10: the commit"},
		{"missing after an unknown publish", func(h *history) { h.delayed.undeliver(); h.delayed.publish.outcome = wasUnknown }, ""},
		{"missing after an unknown drop", func(h *history) { h.recalled.drop.outcome = wasUnknown }, ""},

		{"dropped message is delivered", func(h *history) { h.recalled.deliver() }, "I11: a dropped message"},
		{"commit and drop both succeed", func(h *history) { h.committed.drop = callAt(12, wasDone) }, "I11: a dropped message"},
		{"rolled-back transaction is delivered", func(h *history) { h.rolledBack.deliver() }, "I11: a transaction"},
		{"refused message is delivered", func(h *history) { h.delayed.publish.outcome = notDone }, "I11: a message was delivered although it was refused"},
		{"delivered after an unknown drop", func(h *history) { h.recalled.deliver(); h.recalled.drop.outcome = wasUnknown }, ""},
		{"drop undone by a reported disk loss", func(h *history) { h.recalled.deliver(); h.losses = lossBetween(14, 16, true, true) }, ""},
		{"drop undone by an unreported disk loss", func(h *history) { h.recalled.deliver(); h.losses = lossBetween(14, 16, true, false) }, "I11: "},
		{"drop undone by a change of master", func(h *history) { h.recalled.deliver(); h.losses = lossBetween(14, 16, false, true) }, "I11: "},

		{"regions differ", func(h *history) { h.bucket.final["west"]["k"] = h.watch.updates[0]; h.bucket.watches = nil }, "I12: key k ends as"},
		{"region is missing a key", func(h *history) { delete(h.bucket.final["west"], "k") }, "I12: key k ends as"},
		{"watcher misses the last write", func(h *history) { h.watch.updates = h.watch.updates[:1] }, "I12: a watcher in west last saw"},
		{"closed watcher misses the last write", func(h *history) { h.watch.updates, h.watch.closed = h.watch.updates[:1], true }, ""},
		{"watcher goes backwards", func(h *history) { h.watch.updates = append(h.watch.updates, h.watch.updates...) }, "I12: a watcher in west saw"},
		{"two winners", func(h *history) {
			h.winner.revision, h.loser.revision, h.loser.outcome, h.loser.conflict = 3, 2, wasDone, false
			h.bucket.watches, h.bucket.final = nil, nil
		}, "I12: the writes to key k"},
		{"conflict without a cause", func(h *history) { h.loser.call = callAt(15, notDone) }, "I12: the writes to key k"},
		{"conflict with an unknown write", func(h *history) {
			h.loser.call = callAt(25, notDone)
			h.loser.expected = 2
			h.bucket.writes = append(h.bucket.writes, &bucketWrite{call: callAt(22, wasUnknown), key: "k", value: "d"})
			h.bucket.watches, h.bucket.final = nil, nil
		}, ""},
		{"unknown write was observed", func(h *history) { h.winner.outcome, h.winner.revision = wasUnknown, 0 }, ""},
		{"acknowledged write is lost", (*history).loseLastWrite, "I12: the writes to key k"},
		{"write is lost with a report", func(h *history) { h.loseLastWrite(); h.losses = lossBetween(19, 30, true, true) }, ""},
		{"write is lost without a report", func(h *history) { h.loseLastWrite(); h.losses = lossBetween(19, 30, true, false) }, "I12: the writes to key k"},
		{"reverted key is written again", func(h *history) { h.rewriteLastValue(); h.losses = lossBetween(19, 30, true, true) }, ""},
		{"key is written again without a loss", (*history).rewriteLastValue, "I12: the writes to key k"},
		{"recreated bucket is empty", func(h *history) {
			h.bucket.final, h.bucket.recreations = map[string]map[string]bucketRead{"east": {}, "west": {}}, []interval{{second(30), second(31)}}
		}, ""},
		{"losing write is stored", func(h *history) { h.bucket.reads = []bucketRead{{key: "k", value: "c", revision: 3}} }, "I12: key k was read as"},
		{"value was never written", func(h *history) { h.bucket.reads = []bucketRead{{key: "k", value: "x", revision: 3}} }, "I12: key k was read as"},
		{"value has two revisions", func(h *history) { h.bucket.reads = []bucketRead{{key: "k", value: "a", revision: 7, at: second(40)}} }, "I12: key k was read as"},

		{"out of order", func(h *history) { h.first.processed = second(17) }, "I13: "},
		{"different keys", func(h *history) { h.first.processed, h.first.key = second(17), "other" }, ""},
		{"out of order across a change of queues", func(h *history) {
			h.first.processed, h.queueChanges = second(17), []interval{{second(11), second(12)}}
		}, ""},
		{"out of order before a change of queues", func(h *history) {
			h.first.processed, h.queueChanges = second(17), []interval{{second(30), second(31)}}
		}, "I13: "},

		{"message is skipped", func(h *history) { h.first.processed = time.Time{} }, "I14: a message was neither"},
		{"dead letter is missing", func(h *history) { h.rejected.deadLetter = false }, "I14: a message was neither"},
		{"skipped message is in a ledger", func(h *history) { h.first.processed, h.ledger = time.Time{}, map[string]bool{"first": true} }, ""},
		{"delivered message disappears", func(h *history) { h.delayed.stored = false }, "I14: a message was lost"},
		{"unreported loss", func(h *history) { h.delayed.undeliver(); h.losses = lossBetween(9, 12, true, false) }, "I14: a message was lost"},
		{"reported loss", func(h *history) { h.delayed.undeliver(); h.losses = lossBetween(9, 12, true, true) }, ""},
		{"loss reported for another time", func(h *history) { h.delayed.undeliver(); h.losses = lossBetween(14, 16, true, true) }, "I10: "},

		{"work resumes late", func(h *history) { h.probes[0].end = h.probes[0].end.Add(time.Second) }, "I15: "},
		{"work never resumes", func(h *history) { h.probes[0].err = errors.New("still pending") }, "I15: "},

		{"reader skips a message", func(h *history) { h.next.stored = true }, "I16: the job skipped"},
		{"reader skips a message in a ledger", func(h *history) { h.next.stored, h.ledger = true, map[string]bool{"next": true} }, ""},
		{"reader skips a reported loss", func(h *history) { h.next.stored, h.losses = true, lossBetween(12, 14, true, true) }, ""},
		{"reader skips an unreported loss", func(h *history) { h.next.stored, h.losses = true, lossBetween(12, 14, true, false) }, "I16: the job skipped"},
		{"sequence stalls", func(h *history) { h.reader.receive("next", "west", 5) }, "I16: the job did not advance"},
		{"sequence goes backwards", func(h *history) { h.reader.receive("next", "west", 4) }, "I16: the job did not advance"},
		{"repeat with a higher sequence", func(h *history) { h.reader.receive("first", "west", 9) }, ""},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			h := newExampleHistory()
			test.change(h)
			err := h.check()
			if (err == nil) != (test.want == "") || err != nil && !strings.HasPrefix(err.Error(), test.want) {
				t.Errorf("got %v, want %q", err, test.want)
			}
		})
	}
}
