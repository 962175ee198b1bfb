package mirror

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"geomq/geo"
	"geomq/geo/entry"
)

// matched waits until the replica equals its origin in entries, holes, epochs, deletions and seals.
func (w *world) matched() {
	w.t.Helper()
	w.recorded()
	w.equal()
}

// streaming waits until the link's session has begun.
func (w *world) streaming() {
	w.t.Helper()
	w.within(10*time.Second, func() string {
		if w.link.Status().State != StateStreaming {
			return "the link does not stream"
		}
		return ""
	})
}

func (w *world) recorded() {
	w.t.Helper()
	w.caughtUp()
	w.within(10*time.Second, func() string {
		r := w.replica()
		ours, _ := w.origin.Extent(context.Background())
		theirs, _ := r.Extent(context.Background())
		if ours.Epochs.String() != theirs.Epochs.String() {
			return fmt.Sprintf("the replica has epochs %s, the origin %s", theirs.Epochs, ours.Epochs)
		}
		want, _ := w.origin.Deletions(context.Background(), 0)
		got, _ := r.Deletions(context.Background(), 0)
		if len(want) != len(got) {
			return fmt.Sprintf("the replica has %d deletions, the origin %d", len(got), len(want))
		}
		return unsealed(w.origin, r)
	})
}

// unsealed describes a complete block of origin for which replica has no matching seal.
func unsealed(origin, replica *memLog) string {
	skipped := origin.table().Skipped()
	want, seals := map[geo.Block]geo.Seal{}, map[geo.Block]geo.Seal{}
	for _, seal := range origin.copySeals() {
		want[seal.Block] = seal
	}
	for _, seal := range replica.copySeals() {
		seals[seal.Block] = seal
	}
	first := max(origin.start(), replica.start())
	for block := geo.BlockOf(first + geo.BlockSize - 1); block.Range().Last <= origin.end(); block++ {
		if skipped.Covers(block.Range()) {
			continue
		}
		if seal, ok := seals[block]; !ok || seal.Digest != want[block].Digest {
			return fmt.Sprintf("the replica has no seal of block %d, or another one", block)
		}
	}
	return ""
}

func (l *memLog) table() geo.Epochs {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.epochs
}

func (l *memLog) ledger() (offsets []geo.Offset) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range l.retired {
		offsets = append(offsets, e.Offset)
	}
	slices.Sort(offsets)
	return offsets
}

func TestNewEpochIsAdoptedWhileStreaming(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		w.origin.publish(w.rand, 1500)
		w.matched()
		w.origin.reopen(1500, 12_000) // nothing was lost, but the origin could not know that
		w.origin.publish(w.rand, 1500)
		w.matched()
		if got := w.replica().ledger(); len(got) != 0 {
			t.Errorf("%d entries were retired", len(got))
		}
		s := w.link.Status()
		if s.Entries != 3000 || s.Refused[CauseGap]+s.Refused[CauseEpochs] > 0 {
			t.Errorf("%d entries applied, refused %v", s.Entries, s.Refused)
		}
	})
}

func TestEmptyEpochIsReplicated(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		w.origin.publish(w.rand, 10)
		w.matched()
		w.origin.reopen(10, 12_000)
		w.matched()
		w.restartLink() // the handshake must not wait for an entry if both logs end in a hole
		w.within(200*time.Millisecond, func() string {
			if w.link.Status().State != StateStreaming {
				return "the link does not stream"
			}
			return ""
		})
	})
}

func TestDeletionWaitsForInFlightEntries(t *testing.T) {
	inWorld(t, func(w *world) {
		w.home.faults.apply = 2500 * time.Millisecond
		w.origin.publish(w.rand, 100)
	}, func(w *world) {
		time.Sleep(100 * time.Millisecond)
		w.origin.withdraw(true, 50, 99) // both are in flight to the replica
		time.Sleep(1500 * time.Millisecond)
		if end := w.replica().end(); end != 0 {
			t.Fatalf("the replica ends at %d: nothing is in flight", end)
		}
		w.matched()
		if n := w.link.Status().Sessions; n != 1 {
			t.Errorf("needed %d sessions", n)
		}
	})
}

func TestOrphanedEntriesMoveToLedger(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		w.origin.publish(w.rand, 3000)
		w.matched()
		if n := len(w.replica().copySeals()); n != 2 {
			t.Fatalf("%d blocks are sealed", n)
		}
		w.stopLink()
		<-w.linkDone
		lost := w.origin.at(2000)
		w.origin.reopen(1990, 20_000) // the replica is unreachable and has 1991…3000
		w.origin.publish(w.rand, 2000)
		w.startLink()
		w.matched()
		got := w.replica().ledger()
		if len(got) != 1010 || got[0] != 1991 || got[1009] != 3000 {
			t.Errorf("%d entries are in the ledger", len(got))
		}
		if e := w.replica().retired[9]; !sameEntry(&e, &lost) {
			t.Error("the ledger entry differs from the one that the replica had")
		}
	})
}

func TestCrashWhileAdoptingEpoch(t *testing.T) {
	for dies := range 6 {
		t.Run(fmt.Sprint(dies), func(t *testing.T) {
			inWorld(t, func(w *world) { w.origin.publish(w.rand, 2500) }, func(w *world) {
				w.matched()
				w.stopLink()
				<-w.linkDone
				step := 0
				w.replica().faults.step = func() bool { step++; return step == dies+1 }
				w.replica().faults.refuse = func() bool { step++; return step == dies+1 }
				w.origin.reopen(1500, 20_000)
				w.origin.publish(w.rand, 10)
				w.startLink()
				w.matched()
				if n := len(w.replica().ledger()); n != 1000 {
					t.Errorf("%d entries are in the ledger, want 1000", n)
				}
			})
		})
	}
}

func TestReplicaBeyondNewEpochHalts(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		w.origin.publish(w.rand, 100)
		w.caughtUp()
		w.stopLink()
		<-w.linkDone
		w.origin.reopen(50, 90)
		w.origin.publish(w.rand, 20)
		w.startLink()
		w.halted(CauseEpochs)
		if w.replica().end() != 100 || len(w.replica().table()) != 1 {
			t.Error("the replica was changed")
		}
	})
}

// A restored origin has another entry at its last offset, and starts an epoch. The replica extends beyond that offset, so
// the digest in its Hello cannot be compared.
func TestDivergedReplicaDoesNotAdoptEpoch(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		w.origin.publish(w.rand, 100)
		w.caughtUp()
		w.stopLink()
		<-w.linkDone
		forge(w.origin, 51)
		w.origin.reopen(51, 20_000)
		w.origin.publish(w.rand, 20)
		w.startLink()
		w.halted(CauseConflict)
		if w.replica().end() != 100 || len(w.replica().table()) != 1 || len(w.replica().ledger()) != 0 {
			t.Error("the replica was changed")
		}
	})
}

func TestBlocksVerifyAfterDeletions(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		w.origin.publish(w.rand, 500)
		w.caughtUp()
		w.origin.withdraw(true, 1, 2, 300) // already replicated
		w.origin.withdraw(true, 500)       // its last entry
		w.matched()
		w.origin.publish(w.rand, 2000)
		w.matched()
		w.stopLink()
		<-w.linkDone
		w.origin.publish(w.rand, 1000)
		w.origin.withdraw(true, 2400, 2401, 2600) // partly replicated
		w.origin.withdraw(true, 3100, 3499, 3500) // not replicated, and at the log's end
		w.startLink()
		w.matched()
		if s := w.link.Status(); s.Refused[CauseGap]+s.Refused[CauseConflict] > 0 {
			t.Errorf("refused %v: %s", s.Refused, s.Reason)
		}
	})
}

func TestNewReplicaReceivesEarlierDeletions(t *testing.T) {
	inWorld(t, func(w *world) {
		w.origin.publish(w.rand, 3000)
		for o := geo.Offset(1); o < 3000; o += 10 { // more than one page
			w.origin.withdraw(true, o)
		}
	}, func(w *world) {
		w.matched()
		if s := w.link.Status(); len(s.Refused) > 0 {
			t.Errorf("refused %v: %s", s.Refused, s.Reason)
		}
	})
}

// The origin crashed between recording a deletion and executing it.
func TestRecordedButUnexecutedDeletionIsApplied(t *testing.T) {
	inWorld(t, func(w *world) {
		w.origin.publish(w.rand, 100)
		w.origin.withdraw(false, 40, 41, 60)
	}, func(w *world) {
		w.caughtUp()
		for _, o := range []geo.Offset{40, 41, 60} {
			if e := w.replica().at(o); e.Subject != nil {
				t.Errorf("the deleted entry at %d is visible", o)
			}
			w.replica().mu.Lock()
			if _, ok := w.replica().shown[o]; ok {
				t.Errorf("the deleted entry at %d was briefly visible", o)
			}
			w.replica().mu.Unlock()
		}
		w.origin.remove(40, 41, 60)
		w.matched()
	})
}

func TestResurrectedEntriesAreRemovedAgain(t *testing.T) {
	inWorld(t, func(w *world) { w.origin.publish(w.rand, 100) }, func(w *world) {
		w.caughtUp()
		deleted, retired := w.replica().at(7), w.replica().at(95)
		w.stopLink()
		<-w.linkDone
		w.origin.withdraw(true, 7)
		w.origin.reopen(90, 12_000)
		w.origin.publish(w.rand, 10)
		w.startLink()
		w.matched()
		w.stopLink()
		<-w.linkDone
		w.replica().change(func() {
			w.replica().entries[7], w.replica().entries[95] = deleted, retired
		})
		w.startLink()
		w.within(time.Second, func() string {
			for _, o := range []geo.Offset{7, 95} {
				if e := w.replica().at(o); e.Subject != nil {
					return fmt.Sprintf("the entry at %d is there again", o)
				}
			}
			return ""
		})
		w.matched()
	})
}

func TestAcceptedGapBecomesHole(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		w.origin.publish(w.rand, 100)
		w.caughtUp()
		w.stopLink()
		<-w.linkDone
		w.origin.publish(w.rand, 400)
		w.origin.cut(301)
		w.startLink()
		w.halted(CauseTrimmed)
		w.replica().mu.Lock()
		w.replica().gaps = geo.Ranges{{First: 101, Last: 300}}
		w.replica().mu.Unlock()
		w.within(10*time.Second, w.behind)
		w.equal()
	})
}

// control makes the world's log a control log, whose keys are compacted.
func control(w *world) {
	w.cfg.Log = geo.ControlLog("us-east")
	w.sealer.ID = w.cfg.Log
}

func TestCompactedControlLogIsReplicated(t *testing.T) {
	inWorld(t, func(w *world) {
		control(w)
		w.origin.publish(w.rand, 500)
		for o := geo.Offset(1); o < 500; o++ {
			if o%7 != 3 {
				delete(w.origin.entries, o)
			}
		}
	}, func(w *world) {
		w.caughtUp()
		w.equal()
		w.stopLink()
		<-w.linkDone
		w.origin.publish(w.rand, 500)
		for o := geo.Offset(2); o < 1000; o++ {
			w.origin.remove(o)
		}
		w.startLink()
		w.caughtUp()
	})
}

// Earlier releases could replicate a control record in its stored form. That is the same record, but a record with
// another body is not.
func TestHandshakeAcceptsUndecodedControlRecord(t *testing.T) {
	const storedAt = 77
	undecode := func(l *memLog, store func(*entry.Entry, []byte) (subject, header, body []byte)) {
		l.change(func() {
			e := l.entries[10]
			e.Subject, e.Header, e.Body = store(&e, nil)
			e.Time = storedAt
			l.entries[10] = e
		})
	}
	for name, c := range map[string]struct {
		change func(*world)
		halts  bool
	}{
		"in the replica":     {change: func(w *world) { undecode(w.replica(), (*entry.Entry).Stored) }},
		"in the legacy form": {change: func(w *world) { undecode(w.replica(), (*entry.Entry).Expecting) }},
		"at the source":      {change: func(w *world) { undecode(w.origin, (*entry.Entry).Stored) }},
		"before a new epoch": {change: func(w *world) {
			undecode(w.replica(), (*entry.Entry).Stored)
			w.replica().publish(w.rand, 5)
			w.origin.reopen(10, 20_000)
		}},
		"with another body": {halts: true, change: func(w *world) {
			undecode(w.replica(), (*entry.Entry).Stored)
			forge(w.replica(), 10)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				control(w)
				w.origin.publish(w.rand, 10)
				last := w.origin.entries[10]
				last.Kept = storedAt
				w.origin.entries[10] = last
			}, func(w *world) {
				w.caughtUp()
				w.stopLink()
				<-w.linkDone
				c.change(w)
				w.origin.publish(w.rand, 1)
				w.startLink()
				if c.halts {
					w.halted(CauseConflict)
				} else {
					w.caughtUp()
				}
			})
		})
	}
}

// Otherwise the replica would have the new epoch's entries without knowing the epoch.
func TestControlLogEpochIsNotMistakenForCompaction(t *testing.T) {
	inWorld(t, control, func(w *world) {
		w.origin.publish(w.rand, 20)
		w.caughtUp()
		w.origin.reopen(20, 12_000)
		w.origin.publish(w.rand, 4)
		w.within(10*time.Second, func() string {
			if refused := w.link.Status().Refused[CauseEpochs]; refused > 0 {
				t.Fatal(w.link.Status().Reason)
			}
			if ours, theirs := w.origin.table(), w.replica().table(); ours.String() != theirs.String() {
				return fmt.Sprintf("the replica has epochs %s, the origin %s", theirs, ours)
			}
			return ""
		})
		w.caughtUp()
		w.equal()
	})
}

func TestFailedDeletionIsReportedAndRetried(t *testing.T) {
	var failing atomic.Bool
	inWorld(t, func(w *world) {
		w.home.faults.step = failing.Load
		w.origin.publish(w.rand, 50)
	}, func(w *world) {
		w.caughtUp()
		w.origin.withdraw(true, 20)
		w.matched()
		failing.Store(true)
		w.origin.withdraw(true, 21)
		w.origin.publish(w.rand, 10)
		time.Sleep(5 * time.Second)
		if n := w.link.Status().Refused[CauseLocal]; n == 0 {
			t.Error("the failed deletion was not reported")
		}
		failing.Store(false)
		w.matched()
	})
}

// TestReplicaMatchesOriginUnderLogFaults runs random schedules of deletions, new epochs and power cuts over a faulty
// network. -chaos.seed replays one.
func TestReplicaMatchesOriginUnderLogFaults(t *testing.T) {
	t.Parallel()
	ledgers := 0
	for run := range max(*chaosRuns/2, 1) {
		seed := uint64(run) + 1
		if *chaosSeed != 0 {
			seed = *chaosSeed
		}
		ok := t.Run(fmt.Sprintf("seed %d", seed), func(t *testing.T) { ledgers += runLogFaults(t, seed) })
		if !ok || *chaosSeed != 0 {
			break
		}
	}
	t.Logf("%d entries were moved to ledgers", ledgers)
	if *chaosSeed == 0 && ledgers == 0 {
		t.Error("no schedule retired an entry: the epochs have no effect")
	}
}

func runLogFaults(t *testing.T, seed uint64) (ledger int) {
	r := rand.New(rand.NewPCG(seed, 7))
	inWorld(t, func(w *world) {
		prepareChaos(w, r)
		var mu sync.Mutex
		steps := rand.New(rand.NewPCG(r.Uint64(), 3))
		w.home.faults.step = func() bool {
			mu.Lock()
			defer mu.Unlock()
			return steps.IntN(8) == 0 && !w.calm.Load()
		}
	}, func(w *world) {
		w.within(10*time.Second, func() string {
			if w.replica() == nil {
				return "there is no replica"
			}
			return ""
		})
		for range 5 + r.IntN(15) {
			if r.IntN(2) == 0 {
				injectFault(w, r)
			}
			w.origin.publish(w.rand, r.IntN(300))
			mutateLog(w, r)
			time.Sleep(time.Duration(r.IntN(400)) * time.Millisecond)
		}
		w.net.set(func() { w.net.fault, w.net.hole, w.net.jam = nil, false, false })
		w.calm.Store(true)
		for _, d := range w.origin.deletions {
			w.origin.remove(d.Offsets...)
		}
		w.recorded()
		// If some entries reappeared while as many others were half removed, only a later session detects them.
		w.restartLink()
		w.streaming()
		w.matched()
		skipped := w.origin.table().Skipped()
		for _, o := range w.replica().ledger() {
			if !skipped.Contains(o) {
				t.Errorf("offset %d is in the ledger and in the log", o)
			}
		}
		ledger = len(w.replica().ledger())
		for cause, n := range w.link.Status().Refused {
			if cause.Halts() {
				t.Errorf("%d sessions ended for %s", n, cause)
			}
		}
	})
	return ledger
}

// mutateLog applies a random deletion, new epoch or power cut.
func mutateLog(w *world, r *rand.Rand) {
	end := w.origin.end()
	switch r.IntN(4) {
	case 0:
		if end == 0 {
			return
		}
		block := geo.BlockOf(geo.Offset(r.Uint64N(uint64(end))) + 1).Range()
		var offsets []geo.Offset
		for o := block.First + geo.Offset(r.IntN(geo.BlockSize)); o <= min(block.Last, end) && len(offsets) < 20; o += geo.Offset(1 + r.IntN(3)) {
			offsets = append(offsets, o)
		}
		if len(offsets) > 0 {
			w.origin.withdraw(r.IntN(2) == 0, offsets...)
		}
	case 1:
		kept := end - min(geo.Offset(r.IntN(400)), end+1-w.origin.table().Latest().First)
		w.stopSealer()
		w.origin.reopen(kept, end+100+geo.Offset(r.IntN(4000)))
		w.startSealer()
	case 2:
		w.stopLink()
		<-w.linkDone
		w.replica().powerCut(r, r.IntN(300))
		w.startLink()
	}
}
