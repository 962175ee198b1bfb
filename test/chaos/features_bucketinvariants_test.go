package chaos

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

// bucketLog is the history of one bucket. Every write has a unique value.
type bucketLog struct {
	writes []*bucketWrite
	// reads are the results of gets, in any region. They may be stale.
	reads []bucketRead
	// watches are the updates that each watcher received, in order.
	watches []*bucketWatch
	// final is the content of the bucket after the last write, by region and key.
	final map[string]map[string]bucketRead
	// recreations are the periods in which the bucket was deleted and created again.
	recreations []interval
}

// bucketWrite is a put or a compare-and-set.
type bucketWrite struct {
	call
	key, value string
	compare    bool
	expected   uint64 // the revision to compare with; 0 if the key must not exist
	revision   uint64 // if it was done
	conflict   bool   // it was not done because the key had another revision
}

func (w *bucketWrite) String() string {
	kind := "put"
	if w.compare {
		kind = fmt.Sprintf("compare-and-set on revision %d", w.expected)
	}
	return fmt.Sprintf("%s of %s, revision %d, %s", kind, w.value, w.revision, w.call)
}

// bucketRead is one observation of a key. The zero value stands for a missing key.
type bucketRead struct {
	key, value string
	revision   uint64
	at         time.Time
}

func (r bucketRead) String() string { return fmt.Sprintf("%q at revision %d", r.value, r.revision) }

func (r bucketRead) equal(o bucketRead) bool { return r.value == o.value && r.revision == o.revision }

// bucketWatch is one watcher of all keys.
type bucketWatch struct {
	region  string
	updates []bucketRead
	closed  bool // the client library ended it, so the application knows that it is incomplete
}

// checkBucket finds the violations of I12.
func (h *featureHistory) checkBucket(found violations) {
	b := &h.bucket
	// Acknowledged writes may disappear in these periods.
	resets := slices.Clone(b.recreations)
	for _, loss := range h.losses {
		if loss.reported {
			resets = append(resets, loss.interval)
		}
	}
	byValue, byKey := map[string]*bucketWrite{}, map[string][]*bucketWrite{}
	for _, w := range b.writes {
		byValue[w.value], byKey[w.key] = w, append(byKey[w.key], w)
	}
	observed, rewrites := b.checkObservations(byValue, resets, found)
	// mayVanish reports whether the write of a value overlaps a reset.
	mayVanish := func(value string) bool {
		w := byValue[value]
		return w != nil && overlapsAny(resets, w.start, w.end)
	}
	for _, watch := range b.watches {
		watch.check(b.final[watch.region], b.recreations, mayVanish, found)
	}

	regions := slices.Sorted(maps.Keys(b.final))
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		history := registerHistory(byKey[key], observed, resets, b.recreations)
		for _, r := range rewrites[key] {
			history = append(history, porcupine.Operation{Input: registerOp{kind: puts, revision: r.revision}, Return: r.at.UnixNano()})
		}
		var last bucketRead
		for i, region := range regions {
			if i == 0 {
				last = b.final[region][key]
				history = append(history, porcupine.Operation{Input: registerOp{kind: readsRevision, expected: last.revision}, Call: endOfTime, Return: endOfTime})
			} else if other := b.final[region][key]; !other.equal(last) {
				found.add("I12 converge", "I12: key %s ends as %s in %s and as %s in %s", key, last, regions[0], other, region)
			}
		}
		if !porcupine.CheckOperations(registerModel, history) {
			var lines []string
			for _, w := range byKey[key] {
				lines = append(lines, w.String())
			}
			found.add("I12 linearizable", "I12: the writes to key %s, which ends as %s, are not linearizable:\n\t%s", key, last, strings.Join(lines, "\n\t"))
		}
	}
}

func overlapsAny(intervals []interval, from, to time.Time) bool {
	return slices.ContainsFunc(intervals, func(i interval) bool { return i.overlaps(from, to) })
}

// mayBeRewrite reports whether geomq may have written r itself, to notify watchers that a key has reverted. That needs a write to
// the key which a reset may have lost. r is then a deletion, or an earlier value with a new revision.
func (b *bucketLog) mayBeRewrite(r bucketRead, firstRevision uint64, resets []interval) bool {
	isLost := func(w *bucketWrite) bool {
		isBetween := w.outcome != wasDone || (firstRevision < w.revision && w.revision < r.revision)
		return w.key == r.key && w.value != r.value && isBetween && w.start.Before(r.at) && overlapsAny(resets, w.start, w.end)
	}
	return (r.value == "" || 0 < firstRevision && firstRevision < r.revision) && slices.ContainsFunc(b.writes, isLost)
}

// checkObservations compares every observation with the write of its value. It returns the first one of each value, and by key the
// first one of each revision that geomq has written itself.
func (b *bucketLog) checkObservations(writes map[string]*bucketWrite, resets []interval, found violations) (first map[string]bucketRead, rewrites map[string][]bucketRead) {
	all := slices.Clone(b.reads)
	for _, watch := range b.watches {
		all = append(all, watch.updates...)
	}
	for _, content := range b.final {
		all = slices.AppendSeq(all, maps.Values(content))
	}
	slices.SortStableFunc(all, func(a, b bucketRead) int { return a.at.Compare(b.at) })
	first, rewrites = map[string]bucketRead{}, map[string][]bucketRead{}
	for _, r := range all {
		earlier, seen := first[r.value]
		w := writes[r.value]
		firstRevision := earlier.revision
		if w != nil && w.outcome == wasDone {
			firstRevision = w.revision
		}
		switch {
		case slices.ContainsFunc(rewrites[r.key], r.equal):
			continue
		case b.mayBeRewrite(r, firstRevision, resets):
			rewrites[r.key] = append(rewrites[r.key], r)
			continue
		case seen && !r.equal(earlier):
			found.add("I12 revision", "I12: key %s was read as %s and as %s", r.key, earlier, r)
		case seen:
			continue
		case w == nil || w.key != r.key:
			found.add("I12 value", "I12: key %s was read as %s, which was never written to it", r.key, r)
		case w.outcome == notDone || w.outcome == wasDone && w.revision != r.revision:
			found.add("I12 result", "I12: key %s was read as %s, which contradicts the %s", r.key, r, w)
		}
		if !seen {
			first[r.value] = r
		}
	}
	return first, rewrites
}

// check verifies that the watcher saw each key's revisions in order, and the final one last.
func (w *bucketWatch) check(final map[string]bucketRead, recreations []interval, mayVanish func(value string) bool, found violations) {
	last := map[string]bucketRead{}
	for _, r := range w.updates {
		if before, ok := last[r.key]; ok && r.revision < before.revision && !mayVanish(before.value) && !overlapsAny(recreations, before.at, r.at) {
			found.add("I12 watch order", "I12: a watcher in %s saw key %s as %s at %s, after %s", w.region, r.key, r, timeOfDay(r.at), before)
		}
		last[r.key] = r
	}
	if w.closed {
		return
	}
	for _, key := range slices.Sorted(maps.Keys(final)) {
		// A watcher learns that a write which it has seen is lost only when its client recreates it, which may be after the run.
		if !last[key].equal(final[key]) && (last[key].revision < final[key].revision || !mayVanish(last[key].value)) {
			found.add("I12 watch", "I12: a watcher in %s last saw key %s as %s, but it ends as %s", w.region, key, last[key], final[key])
		}
	}
}

// registerOp is an operation on the revision of one key, with its result.
type registerOp struct {
	kind               registerOpKind
	expected, revision uint64
}

type registerOpKind int

const (
	puts registerOpKind = iota
	swaps
	conflicts
	readsRevision
	forgets // makes the revision unknown
)

const (
	// anyRevision is the state of a key whose revision is unknown.
	anyRevision = ^uint64(0)
	endOfTime   = 1 << 62
)

// registerModel specifies one key. Its state is the key's revision, or 0 if the key does not exist.
var registerModel = porcupine.Model{
	Init: func() any { return uint64(0) },
	Step: func(state, input, _ any) (bool, any) {
		current, op := state.(uint64), input.(registerOp)
		unknown := current == anyRevision
		switch op.kind {
		case puts:
			return unknown || op.revision > current, op.revision
		case swaps:
			return (unknown || current == op.expected) && op.revision > op.expected, op.revision
		case conflicts:
			return current != op.expected, current
		case readsRevision:
			return unknown || current == op.expected, current
		default:
			return true, anyRevision
		}
	},
}

// registerHistory translates the writes to one key for registerModel.
//
// A write with an unknown outcome took effect if its value was observed, and did so before that observation. The other
// unknown writes are left out, because the search is exponential in their number. That is sound: no client knows their
// revisions, so they can explain only a conflict, and the conflicts that they can explain are left out too.
func registerHistory(writes []*bucketWrite, observed map[string]bucketRead, resets, recreations []interval) []porcupine.Operation {
	var history []porcupine.Operation
	add := func(op registerOp, from, to time.Time) {
		history = append(history, porcupine.Operation{Input: op, Call: from.UnixNano(), Return: to.UnixNano()})
	}
	for _, i := range recreations {
		add(registerOp{kind: forgets}, i.from, i.to)
	}
	for _, w := range writes {
		op, end := registerOp{kind: puts, expected: w.expected, revision: w.revision}, w.end
		if w.compare {
			op.kind = swaps
		}
		read, seen := observed[w.value]
		switch {
		case w.outcome == wasDone:
		case w.outcome == wasUnknown && seen:
			op.revision, end = read.revision, read.at
		case w.conflict && !slices.ContainsFunc(writes, func(other *bucketWrite) bool {
			_, seen := observed[other.value]
			return other.outcome == wasUnknown && !seen && other.start.Before(w.end)
		}):
			op.kind = conflicts
		default:
			continue
		}
		if overlapsAny(resets, w.start, end) {
			op.kind = forgets
		}
		add(op, w.start, end)
	}
	return history
}
