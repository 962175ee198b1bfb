package chaos

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"geomq/geo"
)

// CheckOptions holds the inputs of Evaluate other than the history.
type CheckOptions struct {
	// Order returns a key's position in its producer's sequence, or a negative number if it has none. If Order is nil,
	// I3 is not checked.
	Order func(key string) (position int)
	// Producer returns the producer of a key. It is nil if the log has a single producer.
	Producer func(key string) string
	// Holes are offsets that may be empty, for example after deletions. Offsets skipped by the epoch table need not be
	// listed.
	Holes geo.Ranges
	// Ledger maps the offsets kept in any region's ledger to their Nats-Msg-Id. They do not count as lost.
	Ledger map[uint64]string
	// ExactLedger requires that ledgers hold only orphaned entries. Otherwise an entry that was restored to the log may
	// be in both.
	ExactLedger bool
	// Others are the histories of other logs, by stream. Their orphans may have been republished in this one.
	Others map[string]*History
	// Takeover is set to check I18, after a master with double write has been destroyed.
	Takeover *Takeover
}

// LossSummary summarizes the fate of the acknowledged messages.
type LossSummary struct {
	// Acked is the number of acknowledged messages.
	Acked int
	// Ledger is the number of messages that survive only in a ledger.
	Ledger int
	// Lost holds the offsets that no region has, which is allowed only after a disk fault.
	Lost geo.Ranges
}

// Check calls Evaluate with only the Order option.
func (h *History) Check(logCopies []LogCopy, order func(key string) (position int)) error {
	_, err := h.Evaluate(logCopies, CheckOptions{Order: order})
	return err
}

// Evaluate compares the final state of the regions with the history in linear time. It returns every violation of I1
// (acknowledged messages are in every region; losses explained by a disk fault are counted instead), I2 (no unpublished
// or duplicate keys), I3 (order), I4 (same offset, same entry) and I5 (no gaps or changed entries).
func (h *History) Evaluate(logCopies []LogCopy, opts CheckOptions) (LossSummary, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	j := &evaluation{History: h, CheckOptions: opts, broken: violations{}, account: LossSummary{Acked: len(h.acked)}}
	for _, broken := range h.broken {
		j.broken.add(strings.SplitN(broken, ":", 2)[0], "%s", broken)
	}
	keys := make([]map[string]uint64, len(logCopies))
	anywhere := map[uint64]bool{}
	for i, logCopy := range logCopies {
		keys[i] = j.checkEntries(logCopy, anywhere)
	}
	j.checkEpochs(logCopies)
	for i, logCopy := range logCopies {
		j.checkAcknowledged(logCopy, keys[i], anywhere)
	}
	j.checkObserved(anywhere)
	if opts.ExactLedger {
		j.checkLedgers(anywhere)
	}
	j.countLosses(anywhere)
	if opts.Takeover != nil {
		j.checkTakeover(*opts.Takeover)
	}
	return j.account, j.broken.err()
}

// evaluation is the state of one call to Evaluate.
type evaluation struct {
	*History
	CheckOptions
	broken  violations
	account LossSummary
}

// checkEntries checks one region's entries and returns the offset of each key.
func (ev *evaluation) checkEntries(logCopy LogCopy, anywhere map[uint64]bool) map[string]uint64 {
	at := make(map[string]uint64, len(logCopy.Entries))
	last, next := map[string]int{}, uint64(1) // last position by producer
	holes := ev.Holes
	for _, r := range logCopy.Epochs.Skipped() {
		holes = holes.Add(r)
	}
	for _, e := range logCopy.Entries {
		unexplainedGap := e.Offset > next && !holes.Covers(geo.Range{First: geo.Offset(next), Last: geo.Offset(e.Offset - 1)})
		if unexplainedGap || e.Offset < next {
			ev.broken.add("I5", "I5: %s shows offset %d after %d", logCopy.Region, e.Offset, next-1)
		}
		next = e.Offset + 1
		if holes.Contains(geo.Offset(e.Offset)) {
			ev.broken.add("I5 hole", "I5: %s holds an entry at offset %d, which should be a hole", logCopy.Region, e.Offset)
		}
		anywhere[e.Offset] = true
		ev.checkEqual(logCopy.Region, e)
		if e.Republished != (Position{}) { // it is out of order, and may be a duplicate
			ev.checkRepublished(logCopy.Region, e)
			if ev.acked[e.Key] == e.Offset { // its producer's retry came later
				at[e.Key] = e.Offset
			}
			continue
		}
		if before, twice := at[e.Key]; twice && e.Key != "" {
			ev.broken.add("I2", "I2: %s holds key %s at offset %d and at %d", logCopy.Region, e.Key, before, e.Offset)
		}
		if len(ev.sent) > 0 && !ev.sent[e.Key] {
			ev.broken.add("I2 sent", "I2: %s holds key %q at offset %d, which nobody published", logCopy.Region, e.Key, e.Offset)
		}
		at[e.Key] = e.Offset
		ev.checkOrder(logCopy.Region, e, last)
	}
	return at
}

// checkRepublished checks that a republished entry was published to the log that it names, and equals the entry that was read
// at its former offset.
func (ev *evaluation) checkRepublished(region string, e StoredEntry) {
	from, known := ev.History, e.Republished.Stream == ""
	if other := ev.Others[e.Republished.Stream]; other != nil {
		other.mu.Lock()
		defer other.mu.Unlock()
		from, known = other, true
	}
	if len(from.sent) > 0 && !from.sent[e.Key] {
		ev.broken.add("I2 sent", "I2: %s holds key %q at offset %d, which nobody published", region, e.Key, e.Offset)
	}
	// The digest includes the ID, which a message without one gets when it is republished.
	if was, seen := from.seen[e.Republished.Offset]; known && seen && from.sent[e.Key] && was.what != e.What {
		ev.broken.add("I2 republished", "I2: %s holds %s at offset %d as the orphan of offset %d, where %s had another entry", region, e.Key, e.Offset, e.Republished.Offset, was)
	}
}

// checkEqual compares an entry with the first observation of its offset in any region.
func (ev *evaluation) checkEqual(region string, e StoredEntry) {
	seen, ok := ev.seen[e.Offset]
	switch {
	case !ok:
		ev.seen[e.Offset] = observation{e.What, region, time.Now()}
	case seen.what != e.What:
		ev.broken.add("I4", "I4/I5: the entry at offset %d differs between %s and %s", e.Offset, region, seen)
	}
}

// checkOrder checks that an entry follows the previous entry of its producer.
func (ev *evaluation) checkOrder(region string, e StoredEntry, last map[string]int) {
	if ev.Order == nil {
		return
	}
	producer := ""
	if ev.Producer != nil {
		producer = ev.Producer(e.Key)
	}
	position := ev.Order(e.Key)
	if position < 0 {
		return
	}
	if before, ok := last[producer]; ok && position <= before {
		ev.broken.add("I3", "I3: %s holds %s at offset %d after a later message", region, e.Key, e.Offset)
		return
	}
	last[producer] = position
}

// checkEpochs checks that no two regions have conflicting epoch tables.
func (ev *evaluation) checkEpochs(logCopies []LogCopy) {
	for i, a := range logCopies {
		for _, b := range logCopies[i+1:] {
			if !a.Epochs.Extends(b.Epochs) && !b.Epochs.Extends(a.Epochs) {
				ev.broken.add("I4 epochs", "I4: the epochs are %s in %s and %s in %s", a.Epochs, a.Region, b.Epochs, b.Region)
			}
		}
	}
}

// violations groups violations by kind.
type violations map[string][]string

// maxReported limits the violations of one kind that are listed.
const maxReported = 5

func (v violations) add(kind, format string, args ...any) {
	v[kind] = append(v[kind], fmt.Sprintf(format, args...))
}

func (v violations) err() error {
	var errs []error
	for _, kind := range slices.Sorted(maps.Keys(v)) {
		all := v[kind]
		for _, text := range all[:min(len(all), maxReported)] {
			errs = append(errs, errors.New(text))
		}
		if more := len(all) - maxReported; more > 0 {
			errs = append(errs, fmt.Errorf("… and %d more like it", more))
		}
	}
	return errors.Join(errs...)
}
