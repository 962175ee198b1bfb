package machine

import (
	"maps"
	"math"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"geomq/geo"
)

// TestRecoveryNeverReusesOffsets runs an origin through power failures, kills, and restored, reverted and wiped disks, each with
// any set of reachable regions. It checks that:
//
//   - an offset is reused only if the log grew unseen by more than the jump, or no copy has a trace of its later history;
//   - a group skips no message;
//   - the log opens without an operator once all regions respond;
//   - as long as the origin keeps its own disk and checkpoint, an acknowledged offset is never reused and no link
//     halts, however much of the tail is lost;
//   - entries that a responding region had are in the log afterwards;
//   - a hole in the middle is filled from other regions, no entry is discarded unless it is in another region or the
//     ledger, and only entries that no region has are written off;
//   - with a replaced disk, divergence is always detectable: copies with the same epochs have the same entries.
func TestRecoveryNeverReusesOffsets(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := newWorld()
		w.run(t)
		t.Repeat(map[string]func(*rapid.T){
			"publish":   w.publishSome,
			"publish+":  w.publishSome,
			"consume":   w.consume,
			"consume+":  w.consume,
			"link":      w.link,
			"link+":     w.link,
			"relay":     w.relay,
			"flush":     func(*rapid.T) { w.durable = w.log.last },
			"trim":      w.trim,
			"away":      w.away,
			"kill":      func(t *rapid.T) { w.open = false; w.run(t) },
			"reboot":    func(t *rapid.T) { w.open, w.remounted = false, true; w.run(t) },
			"power cut": func(t *rapid.T) { w.powerCut(t); w.run(t) },
			"image":     func(*rapid.T) { w.image = w.disk.clone() },
			"restore":   w.restore,
			"rollback":  w.rollback,
			"wipe":      w.wipe,
			"replace":   w.replaceDisk,
			"hole+":     w.hole,
			"hole":      w.hole,
			"":          func(*rapid.T) {},
		})
	})
}

func (w *world) publishSome(t *rapid.T) {
	if w.open {
		w.publish(t, rapid.SampledFrom([]int{1, 3, 20, 700, 15_000}).Draw(t, "entries"))
	}
}

func (w *world) draw(t *rapid.T) *stored {
	return w.holders[rapid.IntRange(0, len(w.holders)-1).Draw(t, "holder")]
}

func (w *world) link(t *rapid.T) {
	if h := w.draw(t); w.open && h.up && h.halted == "" {
		limit := geo.Offset(rapid.SampledFrom([]int{1, 10, 1 << 40}).Draw(t, "limit"))
		w.halt(t, h, follow(t, w, h, w.log, h.last+limit))
		if h.last > w.log.last && h.halted == "" && len(h.table) == len(w.log.table) && !w.amnesia {
			t.Fatalf("%s is ahead of an open origin: %s", h.region, w)
		}
		h.cut(min(w.log.first, h.last+1))
	}
}

func (w *world) relay(t *rapid.T) {
	h, from := w.draw(t), w.draw(t)
	if h != from && h.up && from.up && h.halted == "" && from.exists {
		if follow(t, w, h, from, 1<<40) == "gap" && !w.brittle && !w.amnesia && len(from.missing()) == 0 {
			t.Fatalf("%s has a gap: %s", from.region, w)
		}
	}
}

// halt records a halted link. Any cause but retention means a reused or missing offset.
func (w *world) halt(t *rapid.T, h *stored, cause string) {
	h.halted = cause
	if cause != "" && cause != "trimmed" && !w.amnesia && !(cause == "gap" && w.brittle) {
		t.Fatalf("the link of %s halts: %s: %s", h.region, cause, w)
	}
}

func (w *world) trim(t *rapid.T) {
	if w.open && w.log.last > 0 {
		w.log.cut(geo.Offset(rapid.Uint64Range(1, uint64(w.log.last)).Draw(t, "first")))
		w.trimmed = max(w.trimmed, w.log.first)
	}
}

func (w *world) away(t *rapid.T) { h := w.draw(t); h.up = !h.up }

func (w *world) powerCut(t *rapid.T) {
	w.open, w.settled, w.remounted = false, false, true
	left := geo.Offset(rapid.Uint64Range(uint64(min(w.durable, w.log.last)), uint64(w.log.last)).Draw(t, "left"))
	if left < w.log.last {
		w.log.remove(geo.Range{First: left + 1, Last: w.log.last})
		w.log.last = left
		w.log.first = min(w.log.first, left+1)
	}
}

// hole is a power failure that also loses the end of an older block, possibly in two regions. The replica is repaired
// from the origin once that is open.
func (w *world) hole(t *rapid.T) {
	if w.open, w.settled = false, false; rapid.Bool().Draw(t, "tail") {
		w.powerCut(t)
	}
	h := w.draw(t)
	end := w.log.last
	if rapid.Bool().Draw(t, "known there") {
		end = min(end, h.last+1)
	}
	w.log.punch(t, w.durable+1, end)
	if rapid.Bool().Draw(t, "both") && h.exists && h.last > h.table.Latest().First {
		h.last = geo.Offset(rapid.Uint64Range(uint64(h.table.Latest().First), uint64(h.last)).Draw(t, "replica left"))
		h.remove(geo.Range{First: h.last + 1, Last: 1 << 60})
		h.first = min(h.first, h.last+1)
		h.punch(t, h.table.Latest().First, h.last)
	}
	w.run(t)
	for _, r := range h.missing() {
		for o := r.First; o <= r.Last && w.open && h.halted == ""; o++ {
			if id, there := w.log.entries[o]; there && w.log.table.At(o) == h.table.At(o) {
				h.entries[o] = id
			}
		}
	}
}

// punch removes a random range from first up to, but not including, end.
func (c *stored) punch(t *rapid.T, first, end geo.Offset) {
	if first = max(first, c.first+1); first < end {
		from := rapid.Uint64Range(uint64(first), uint64(end-1)).Draw(t, "from")
		to := rapid.Uint64Range(from, uint64(end-1)).Draw(t, "to")
		c.remove(geo.Range{First: geo.Offset(from), Last: geo.Offset(to)})
	}
}

// restore restores a disk image, and the node detects it.
func (w *world) restore(t *rapid.T) {
	if w.image == nil {
		return
	}
	w.open, w.disk = false, w.image.clone()
	w.settled, w.unsure, w.stale = false, true, true
	w.run(t)
}

// rollback reverts the volume in place to an image of a stopped or a running node. The node sees only a new mount.
func (w *world) rollback(t *rapid.T) {
	if w.image == nil {
		return
	}
	w.open, w.unsure, w.disk = false, true, w.image.clone()
	w.remounted = true
	w.settled = w.settled && rapid.Bool().Draw(t, "stopped")
	w.run(t)
}

func (w *world) wipe(t *rapid.T) {
	w.open, w.unsure = false, true
	w.disk = &disk{log: &stored{region: "us-east"}}
	w.run(t)
}

// replaceDisk loses the only copy of a queue in a cluster, whose other brokers keep its epochs and the bound on its offsets.
func (w *world) replaceDisk(t *rapid.T) {
	if !w.open {
		return
	}
	empty := &stored{region: "us-east"}
	empty.create(1, w.log.table)
	w.open, w.unsure = false, true
	w.brittle = true // the table may name entries that no region has
	w.disk = &disk{log: empty, note: w.note}
	w.run(t)
}

// run restarts the origin until its log is open, with at most three crashes.
func (w *world) run(t *rapid.T) {
	for try := 0; !w.open && try < 4; try++ {
		w.start(t, try == 3)
	}
}

// start runs one recovery, which may crash at any step unless last is set.
func (w *world) start(t *rapid.T, last bool) {
	m := New(w.facts())
	d := m.Decision()
	for step := 0; !w.open; step++ {
		if step > 200 {
			t.Fatalf("recovery does not terminate: %s: %s", d, w)
		}
		if d.String() == "" {
			t.Fatalf("%T has no description", d)
		}
		switch rapid.IntRange(0, 19).Draw(t, "crash") {
		case 0:
			if !last {
				return
			}
		case 1:
			if !last {
				w.powerCut(t)
				return
			}
		}
		if m.UncleanReason() != "" {
			w.settled = false
		}
		if m.NeedsScan() {
			d = m.Step(w.survey())
			continue
		}
		if d = w.execute(t, m, d); d == nil {
			return
		}
	}
}

func (w *world) execute(t *rapid.T, m *Machine, d Decision) Decision {
	switch d := d.(type) {
	case Wait:
		return m.Step(w.nextEvent(t, d))
	case Compare:
		return m.Step(w.compareTail(d))
	case PullBack:
		return m.Step(w.pull(t, d))
	case NewEpoch:
		return w.begin(t, m, d)
	case Finish:
		if skipped := (geo.Range{First: w.log.last + 1, Last: d.Through}); !w.log.table.Skipped().Covers(skipped) && !w.brittle && !w.amnesia {
			t.Fatalf("%v are no holes: %s", skipped, w)
		}
		w.log.last = d.Through
		return m.Step(Executed{w.log.extent()})
	case WriteOff:
		return w.writeOff(t, m, d)
	case Rebuild:
		return w.rebuild(t, m, d)
	case PutBack:
		return w.putBack(t, m, d)
	case Open:
		w.admit(t, m)
	}
	return d
}

// nextEvent returns a random event while the log waits.
func (w *world) nextEvent(t *rapid.T, d Wait) Event {
	h := w.holder(rapid.SampledFrom(d.For).Draw(t, "asked")) // fails if the log waits although all regions have responded
	switch {
	case d.NoRecord && !h.up && rapid.Bool().Draw(t, "override"):
		return Override{}
	case rapid.IntRange(0, 5).Draw(t, "late") == 0:
		return Tick{d.Until}
	case !h.up && rapid.IntRange(0, 3).Draw(t, "returns") > 0:
		return NoResponse{h.region, "no route"}
	}
	h.up = true
	resp := Response{Region: h.region, Exists: h.exists, Extent: h.extent(), Ready: rapid.IntRange(0, 3).Draw(t, "ready") > 0}
	if resp.Scanned = h.exists && !w.settled; resp.Scanned {
		resp.Missing = h.missing()
	}
	return resp
}

func (w *world) compareTail(d Compare) Compared {
	result := Compared{Region: d.Region}
	for o := d.Range.Last; o >= d.Range.First && result.Equal == 0; o-- {
		own, here := w.log.entries[o]
		theirs, there := w.holder(d.Region).entries[o]
		if here && there && own == theirs {
			result.Equal = o
		} else if here && there {
			result.Differs = o
		}
	}
	return result
}

func (w *world) survey() ScanResult {
	s := ScanResult{Own: w.log.extent(), Missing: w.log.missing(), Lost: w.log.deleted}
	for _, o := range slices.Sorted(maps.Keys(w.ledger)) {
		if o > w.log.last {
			s.Kept = append(s.Kept, Kept{Epoch: w.ledger[o].epoch, Range: geo.Range{First: o, Last: o}})
		}
	}
	return s
}

func (w *world) writeOff(t *rapid.T, m *Machine, d WriteOff) Decision {
	for _, h := range w.holders {
		for o := range h.entries {
			if d.Offsets.Contains(o) && !w.amnesia && o <= m.reach(h.extent()) && h.halted == "" {
				t.Fatalf("%d is written off, %s has it: %s", o, h.region, w)
			}
		}
	}
	for _, r := range d.Offsets {
		w.log.deleted = w.log.deleted.Add(r)
	}
	return m.Step(w.survey())
}

// rebuild may crash before or after the stream is deleted.
func (w *world) rebuild(t *rapid.T, m *Machine, d Rebuild) Decision {
	if w.ledger == nil {
		w.ledger = map[geo.Offset]ledgerEntry{}
	}
	for o, id := range w.log.entries {
		if d.Diverged.Contains(o) {
			continue // it stays in the ledger
		}
		if d.Keep.Contains(o) {
			w.ledger[o] = ledgerEntry{id, w.log.table.At(o)}
		} else if !slices.ContainsFunc(d.From, func(r geo.Region) bool { return w.holder(r).entries[o] == id }) && !w.amnesia {
			t.Fatalf("entry %d at %d is discarded and has no other copy: %s", id, o, w)
		}
	}
	switch rapid.IntRange(0, 5).Draw(t, "crash") {
	case 0:
		return nil
	case 1:
		w.renew()
		return nil
	}
	w.renew()
	return m.Step(w.survey())
}

func (w *world) renew() {
	deleted := w.log.deleted
	w.log.create(1, geo.FirstEpochs())
	w.log.deleted, w.durable, w.bare = deleted, 0, true
}

func (w *world) putBack(t *rapid.T, m *Machine, d PutBack) Decision {
	if d.Table != nil {
		w.durable, w.log.table = w.log.last, d.Table
	}
	if r := (geo.Range{First: w.log.last + 1, Last: d.Range.First - 1}); !w.log.table.Skipped().Covers(r) {
		t.Fatalf("%s is no hole: %s", r, w)
	}
	w.log.last = d.Range.First - 1
	if rapid.IntRange(0, 9).Draw(t, "crash") == 0 {
		return nil
	}
	for o := d.Range.First; o <= d.Range.Last; o++ {
		if o != w.log.last+1 || w.ledger[o].epoch != w.log.table.At(o) {
			t.Fatalf("%d is appended after %d: %s", o, w.log.last, w)
		}
		w.log.entries[o], w.log.last = w.ledger[o].id, o
	}
	return m.Step(PutBackDone{w.log.extent()})
}

func (w *world) pull(t *rapid.T, d PullBack) Event {
	from := w.holder(d.From[0])
	if d.First < w.log.last+1 || d.Through > from.last || from.first > d.First {
		t.Fatalf("can't pull %d…%d from %s: %s", d.First, d.Through, from.region, w)
	}
	if rapid.IntRange(0, 9).Draw(t, "goes away") == 0 {
		from.up, w.brittle = false, true
		return PullFailed{Region: from.region, Reason: "lost", Own: w.log.extent()}
	}
	if d.KeepEpochs > 0 {
		if dropped := w.log.table[d.KeepEpochs]; w.log.last >= dropped.First {
			t.Fatalf("epoch %d is dropped although the log has reached it: %s", dropped.Number, w)
		}
		w.log.table = w.log.table[:d.KeepEpochs:d.KeepEpochs]
	}
	if len(from.table) < len(w.log.table) {
		t.Fatalf("a link refuses %s, which lacks an epoch: %s", from.region, w)
	}
	if d.First > w.log.last+1 {
		if !d.Table.Extends(w.log.table) {
			t.Fatalf("%s does not extend the log's epochs: %s", d.Table, w)
		}
		if w.log.last >= w.trimmed && len(w.log.entries) > 0 && !w.amnesia {
			t.Fatalf("entries that retention would have kept are dropped for %d: %s", d.First, w)
		}
		w.log.cut(w.log.last + 1)
		w.log.table = d.Table
		w.log.last, w.durable = d.First-1, d.First-1
		w.log.cut(d.First)
	}
	through := geo.Offset(rapid.Uint64Range(uint64(d.First-1), uint64(d.Through)).Draw(t, "reaches"))
	if rapid.IntRange(0, 2).Draw(t, "whole") > 0 {
		through = d.Through
	}
	if cause := follow(t, w, w.log, from, through); cause != "" {
		if cause == "gap" && len(from.missing()) > 0 {
			return PullFailed{Region: from.region, Reason: cause, Own: w.log.extent()}
		}
		if !w.amnesia && !w.brittle {
			t.Fatalf("pulling from %s: %s: %s", from.region, cause, w)
		}
		return PullFailed{Region: from.region, Contradicts: true, Reason: cause, Own: w.log.extent()}
	}
	if w.log.last < d.Through {
		return PullFailed{Region: from.region, Reason: "lost", Own: w.log.extent()}
	}
	return PulledBack{w.log.extent()}
}

// begin executes a NewEpoch, sometimes crashing between its steps.
func (w *world) begin(t *rapid.T, m *Machine, d NewEpoch) Decision {
	w.check(t, m, d)
	for _, r := range d.Retire {
		w.log.remove(r)
	}
	w.durable = w.log.last
	w.log.table = d.Table
	if rapid.IntRange(0, 3).Draw(t, "holes") > 0 {
		w.log.last = max(w.log.last, d.Skip.Last)
	} else if rapid.Bool().Draw(t, "crash") {
		return nil
	}
	return m.Step(Executed{w.log.extent()})
}

func (w *world) check(t *rapid.T, m *Machine, d NewEpoch) {
	if err := d.Table.Validate(); err != nil || !d.Table.Extends(w.log.table) || d.Table.Latest() != d.Epoch {
		t.Fatalf("%s after %s: %v", d.Table, w.log.table, err)
	}
	if missing := d.Table.Skipped().Without(d.Skip); missing.Len() != d.Missing.Len() || missing.Len() > 0 && !w.brittle && !w.amnesia {
		t.Fatalf("missing %v, reported %v: %s", missing, d.Missing, w)
	}
	w.brittle = w.brittle || d.Missing.Len() > 0
	for _, h := range m.holders {
		if copied := w.holder(h.region); h.current && copied.exists && d.Epoch.First <= copied.last {
			t.Fatalf("epoch at %d, but %s reported %d", d.Epoch.First, h.region, copied.last)
		}
		if h.current && h.agrees() && m.furthest(h) > m.position(m.own) && !h.exhausted && m.start(h) <= m.lastContiguous(h) {
			t.Fatalf("%s is ahead, but was not pulled from: %s", h.region, w)
		}
	}
	if d.Epoch.First <= w.newest() && !w.reused {
		if !w.unsure || w.newest() <= w.highestReported(m)+w.growthBound() {
			t.Fatalf("epoch at %d, %d was acknowledged: %s", d.Epoch.First, w.newest(), w)
		}
		w.reused = true
	}
	// An unreachable region may know epochs that conflict with this one.
	silent := slices.ContainsFunc(m.awaited(), func(h *holder) bool { return w.holder(h.region).exists })
	w.amnesia = w.amnesia || w.unsure && (silent || d.Epoch.First <= w.newest())
	// A log that was deleted for a rebuild has lost its epoch table too.
	w.brittle = w.brittle || w.bare && silent
}

// growthBound returns how far the log may have grown unseen. Only a marker gives a time, and no time passes after it.
func (w *world) growthBound() geo.Offset {
	if w.remounted {
		return geo.GrowthBound(0)
	}
	return geo.GrowthBound(math.MaxInt64)
}

// highestReported returns the highest end among the origin's copy and those of the regions that have responded.
func (w *world) highestReported(m *Machine) geo.Offset {
	highest := w.log.last
	for _, h := range m.holders {
		highest = max(highest, h.extent.Last)
	}
	return highest
}

// hasTrace reports whether some region, reachable or not, has a later part of the log's history than the origin.
func (w *world) hasTrace() bool {
	return slices.ContainsFunc(w.holders, func(h *stored) bool {
		sameHistory := h.table.Extends(w.log.table) && h.halted == ""
		return h.exists && sameHistory && h.last > w.log.last
	})
}

// admit opens the log, and checks that it has all entries of the responding regions.
func (w *world) admit(t *rapid.T, m *Machine) {
	if w.unsure && w.log.last < w.newest() {
		if w.hasTrace() && !w.reused {
			t.Fatalf("the log opens at %d, but %d was acknowledged: %s", w.log.last+1, w.newest(), w)
		}
		w.amnesia, w.reused = true, true
	}
	missing, left := m.Left()
	for _, r := range w.log.missing() {
		if (left == "" || !missing.Covers(r)) && m.UncleanReason() != "" && !w.brittle && !w.amnesia {
			t.Fatalf("the log opens without %s, and does not report it: %s", r, w)
		}
	}
	w.brittle, w.bare = w.brittle || len(w.log.missing()) > 0, false
	for _, h := range m.holders {
		if !h.current || !h.exists {
			continue
		}
		if !h.agrees() {
			if !w.amnesia && !w.brittle && !w.unsure {
				t.Fatalf("without cause: %v: %s", m.Warnings(), w)
			}
			w.amnesia = true
			continue
		}
		copied, reach := w.holder(h.region), m.reach(h.extent)
		if len(h.missing) > 0 {
			reach = min(reach, w.log.table.Latest().PrevEnd) // entries after its own gap cannot be pulled
		}
		for o, id := range copied.entries {
			if own, there := w.log.entries[o]; o <= reach && o >= w.log.first && o >= w.trimmed && own != id && (there || !w.brittle) {
				t.Fatalf("%s had entry %d at %d, the origin opens with %d: %s", h.region, id, o, own, w)
			}
		}
	}
	if len(w.log.table) == 1 && w.unsure {
		w.image = nil // an image of an earlier epoch 1 could be detected only by digests
	}
	w.open, w.settled, w.stale, w.remounted = true, true, false, false
	w.promise()
	w.group.restart(w.log)
	if !w.amnesia {
		w.unsure = false
	}
}
