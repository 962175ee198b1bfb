package mirror

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"geomq/geo"
	"geomq/geo/entry"
)

func TestEachFaultIsCountedUnderItsCause(t *testing.T) {
	for what, cause := range map[fault]Cause{
		drop: CauseNumber, repeat: CauseNumber, swap: CauseNumber, flip: CauseDamaged, truncate: CauseDamaged, cutOff: CauseLost, replay: CauseSession,
	} {
		for _, kind := range []Kind{KindFrame, KindSeal} {
			if what == replay && kind == KindSeal {
				continue
			}
			t.Run(what.String()+" "+kind.String(), func(t *testing.T) {
				hit := 0
				inWorld(t, func(w *world) {
					w.origin.publish(w.rand, 5000)
					w.net.fault = func(toSink bool, data []byte) fault {
						if toSink && Kind(data[0]) == kind {
							if hit++; hit == 2 {
								return what
							}
						}
						return pass
					}
				}, func(w *world) {
					w.caughtUp()
					w.sealed()
					w.equal()
					refused := w.link.Status().Refused
					if len(refused) != 1 || refused[cause] != 1 {
						t.Errorf("refused %v, want %s once", refused, cause)
					}
				})
			})
		}
	}
}

func TestLossOfLastFrameIsDetected(t *testing.T) {
	lose := false
	inWorld(t, func(w *world) {
		w.net.fault = func(toSink bool, data []byte) fault {
			if toSink && Kind(data[0]) == KindFrame && lose {
				lose = false
				return drop
			}
			return pass
		}
	}, func(w *world) {
		w.origin.publish(w.rand, 10)
		w.caughtUp()
		w.net.set(func() { lose = true })
		w.origin.publish(w.rand, 1)
		w.within(3*time.Second, w.behind)
	})
}

func TestCreditBoundsBytesInFlight(t *testing.T) {
	var peak uint64
	inWorld(t, func(w *world) {
		w.origin.publish(w.rand, 20000)
		w.cfg.Credit, w.cfg.Frame = 100_000, 16<<10
		w.home.faults = memFaults{apply: 20 * time.Millisecond, ack: 20 * time.Millisecond}
		var frames []*Frame
		w.net.sent = func(toSink bool, data []byte) {
			if Kind(data[0]) != KindFrame {
				return
			}
			m, err := Decode(data)
			if err != nil {
				t.Error(err)
				return
			}
			frames = append(frames, m.(*Frame))
			under, end := uint64(0), w.replica().end()
			for _, f := range frames {
				if f.Last() > end {
					under += uint64(f.Raw)
				}
			}
			peak = max(peak, under)
		}
	}, func(w *world) {
		w.caughtUp()
		w.equal()
	})
	if peak > 100_000 || peak < 80_000 {
		t.Errorf("%d uncompressed bytes were in flight, the credit is 100,000", peak)
	}
}

func TestEntriesLargerThanCreditAreSentAlone(t *testing.T) {
	inWorld(t, func(w *world) {
		w.cfg.Credit = 10_000
		w.origin.change(func() {
			for range 20 {
				w.origin.last++
				w.origin.entries[w.origin.last] = entry.Entry{Offset: w.origin.last, Subject: []byte("a"), Body: random(w.rand, w.rand.IntN(30_000))}
			}
		})
	}, func(w *world) {
		w.within(500*time.Millisecond, w.behind) // no heartbeat is needed in between
		w.equal()
	})
}

func TestRestartedSinkResumesAtReplicaEnd(t *testing.T) {
	inWorld(t, func(w *world) { w.origin.publish(w.rand, 3000) }, func(w *world) {
		w.caughtUp()
		w.restartLink()
		w.origin.publish(w.rand, 500)
		w.caughtUp()
		w.equal()
		if s := w.link.Status(); s.Entries != 500 || s.Resent != 0 || s.Sessions != 1 {
			t.Errorf("%d entries, %d resent in %d sessions, want 500, 0, 1", s.Entries, s.Resent, s.Sessions)
		}
	})
}

func TestLinkRecoversQuicklyFromBlackHole(t *testing.T) {
	for _, jam := range []bool{false, true} {
		for _, length := range []time.Duration{4200 * time.Millisecond, 5 * time.Second, 6500 * time.Millisecond, 12 * time.Second, time.Minute} {
			t.Run(fmt.Sprintf("%s, sends block: %t", length, jam), func(t *testing.T) {
				inWorld(t, nil, func(w *world) {
					w.origin.publish(w.rand, 10)
					w.caughtUp()
					w.net.set(func() { w.net.hole, w.net.jam = true, jam })
					w.origin.publish(w.rand, 10)
					start := time.Now()
					w.within(4200*time.Millisecond, func() string {
						if w.link.Status().State == StateStreaming {
							return "still streaming into a black hole"
						}
						return ""
					})
					if s := w.link.Status(); s.Fresh {
						t.Error("the head still counts as fresh")
					}
					time.Sleep(length - time.Since(start))
					w.net.set(func() { w.net.hole, w.net.jam = false, false })
					limit := time.Second
					if length == time.Minute { // one of the rare long attempts may be in flight
						limit = 3500 * time.Millisecond
					}
					w.within(limit, w.behind)
				})
			})
		}
	}
}

// A busy source delays one Welcome. That must not slow down the recovery from a later partition.
func TestLateHandshakeDoesNotDelayRecovery(t *testing.T) {
	for length := 5 * time.Second; length < 9*time.Second; length += 500 * time.Millisecond {
		inWorld(t, func(w *world) { w.net.delay = 225 * time.Millisecond; w.origin.publish(w.rand, 10) }, func(w *world) {
			w.caughtUp()
			w.net.set(func() { w.net.delay, w.net.hole = 0, true })
			w.origin.publish(w.rand, 10)
			time.Sleep(length)
			w.net.set(func() { w.net.hole = false })
			w.within(time.Second, w.behind)
		})
	}
}

func TestHighLatencyPathEventuallyConnects(t *testing.T) {
	inWorld(t, func(w *world) { w.net.delay = 600 * time.Millisecond; w.origin.publish(w.rand, 100) }, func(w *world) {
		w.caughtUp()
		w.net.cutAll()
		w.origin.publish(w.rand, 100)
		w.within(4*time.Second, w.behind)
		if n := w.link.Status().Sessions; n != 2 {
			t.Errorf("%d sessions, want 2: the measured handshake time must carry over", n)
		}
	})
}

func TestLinkOvertakenByRetentionHalts(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		w.origin.publish(w.rand, 100)
		w.caughtUp()
		w.stopLink()
		<-w.linkDone
		w.origin.publish(w.rand, 400)
		w.origin.cut(301)
		w.startLink()
		s := w.halted(CauseTrimmed)
		if s.Missing != (geo.Range{First: 101, Last: 300}) {
			t.Errorf("%s is reported as missing", s.Missing)
		}
		if !strings.Contains(s.Reason, "101…300") {
			t.Errorf("the reason does not name the missing offsets: %s", s.Reason)
		}
		time.Sleep(20 * time.Second)
		if w.replica().end() != 100 || w.link.Status().State != StateHalted {
			t.Errorf("the replica continued to %d, %s", w.replica().end(), w.link.Status().State)
		}
	})
}

func TestRetentionOvertakesDuringSession(t *testing.T) {
	inWorld(t, func(w *world) {
		w.origin.publish(w.rand, 20_000)
		w.cfg.Credit = 20_000
		w.home.faults.apply = 100 * time.Millisecond
	}, func(w *world) {
		time.Sleep(500 * time.Millisecond)
		w.origin.cut(15_001)
		s := w.halted(CauseTrimmed)
		if !strings.Contains(s.Reason, "…15000") {
			t.Errorf("the reason does not name the missing offsets: %s", s.Reason)
		}
		if end := w.replica().end(); end > 15_000 {
			t.Errorf("the replica jumped to %d", end)
		}
	})
}

func TestUnexplainedHoleHaltsLink(t *testing.T) {
	inWorld(t, func(w *world) {
		w.origin.publish(w.rand, 100)
		delete(w.origin.entries, 50)
	}, func(w *world) {
		s := w.halted(CauseGap)
		if !strings.Contains(s.Reason, " 50 ") || w.replica().end() > 49 {
			t.Errorf("the replica ends at %d: %s", w.replica().end(), s.Reason)
		}
		if p := w.sealer.Problem(); p != "" {
			t.Errorf("the sealer reports a problem for an incomplete block: %s", p)
		}
		w.origin.publish(w.rand, 2000)
		w.within(5*time.Second, func() string {
			if !strings.Contains(w.sealer.Problem(), "offsets 50 of") {
				return "the sealer does not report the hole"
			}
			return ""
		})
		if n := len(w.origin.copySeals()); n != 0 {
			t.Errorf("%d blocks were sealed over a hole", n)
		}
	})
}

func TestReplicaAheadOfHolderHalts(t *testing.T) {
	inWorld(t, func(w *world) { w.origin.publish(w.rand, 100) }, func(w *world) {
		w.caughtUp()
		w.stopLink()
		<-w.linkDone
		w.origin.change(func() {
			for ; w.origin.last > 90; w.origin.last-- {
				delete(w.origin.entries, w.origin.last)
			}
		})
		w.startLink()
		w.halted(CauseAhead)
		if w.replica().end() != 100 {
			t.Errorf("the replica now ends at %d", w.replica().end())
		}
	})
}

// A log's leader may store entries later than the broker from which they are read. That must not halt the link.
func TestLaggingLeaderDoesNotHaltLink(t *testing.T) {
	inWorld(t, func(w *world) { w.origin.publish(w.rand, 100) }, func(w *world) {
		w.caughtUp()
		time.Sleep(1500 * time.Millisecond)
		for _, again := range []bool{false, true} { // for a running session and for a new one
			w.origin.change(func() { w.origin.last = 90 })
			if again {
				w.stopLink()
				<-w.linkDone
				w.startLink()
			}
			for range 30 {
				time.Sleep(100 * time.Millisecond)
				if s := w.link.Status(); s.State == StateHalted || s.Cause == CauseAhead || !again && s.State != StateStreaming {
					t.Fatalf("the link is %s: %s", s.State, s.Reason)
				}
			}
			w.origin.change(func() { w.origin.last = 100 })
			w.caughtUp()
		}
	})
}

func TestLostTailAtHolderHaltsLink(t *testing.T) {
	inWorld(t, func(w *world) { w.origin.publish(w.rand, 100) }, func(w *world) {
		w.caughtUp()
		time.Sleep(1500 * time.Millisecond)
		w.origin.change(func() { w.origin.last = 90 })
		w.halted(CauseAhead)
	})
}

func TestHandshakeDetectsDivergedLastEntry(t *testing.T) {
	inWorld(t, func(w *world) { w.origin.publish(w.rand, 100) }, func(w *world) {
		w.caughtUp()
		w.stopLink()
		<-w.linkDone
		forge(w.replica(), 100)
		w.origin.publish(w.rand, 10)
		w.startLink()
		w.halted(CauseConflict)
		if w.replica().end() != 100 {
			t.Errorf("entries were appended after a forged one, up to %d", w.replica().end())
		}
	})
}

func TestSealDetectsDivergedEntry(t *testing.T) {
	inWorld(t, func(w *world) { w.origin.publish(w.rand, 2000) }, func(w *world) {
		w.within(900*time.Millisecond, w.behind) // before the first seals arrive
		w.stopLink()
		<-w.linkDone
		if len(w.replica().copySeals()) != 0 {
			t.Fatal("the block is sealed already")
		}
		forge(w.replica(), 500)
		w.startLink()
		s := w.halted(CauseConflict)
		if !strings.Contains(s.Reason, "1…1024") || len(w.replica().copySeals()) != 0 {
			t.Errorf("%s", s.Reason)
		}
		// Ends and epochs agree at every handshake, but nothing may be appended.
		end, sessions := w.replica().end(), s.Sessions
		w.origin.publish(w.rand, 100)
		time.Sleep(30 * time.Second)
		if s := w.link.Status(); s.State != StateHalted || w.replica().end() != end || s.Sessions != sessions {
			t.Errorf("the link is %s after %d more sessions; the replica advanced from %d to %d", s.State, s.Sessions-sessions, end, w.replica().end())
		}
	})
}

// forge modifies the entry at offset.
func forge(l *memLog, offset geo.Offset) {
	l.change(func() {
		e := l.entries[offset]
		e.Body = append([]byte("forged "), e.Body...)
		l.entries[offset] = e
	})
}

func TestLateSealsAreVerifiedByReadingReplica(t *testing.T) {
	inWorld(t, func(w *world) { w.origin.publish(w.rand, 3000) }, func(w *world) {
		w.within(900*time.Millisecond, w.behind)
		w.restartLink() // discards the cached block sums
		before := w.replica().readers()
		w.sealed()
		if s := w.link.Status(); s.Seals != 2 {
			t.Errorf("%d seals proved, want 2", s.Seals)
		}
		if w.replica().readers() == before {
			t.Error("the replica was not read")
		}
	})
}

func TestLiveEntryArrivesWithinLinger(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		w.origin.publish(w.rand, 1)
		w.caughtUp()
		for i := range 200 {
			time.Sleep(time.Duration(w.rand.IntN(int(2*linger))) + time.Microsecond)
			w.origin.publish(w.rand, 1)
			w.within(linger+time.Millisecond, w.behind)
			if t.Failed() {
				t.Fatalf("entry %d arrived late", i)
			}
		}
	})
}

func TestModerateLoadDoesNotLinger(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		w.origin.publish(w.rand, 1)
		w.caughtUp()
		before := w.link.Status().Frames
		for range 100 {
			time.Sleep(time.Millisecond)
			w.origin.publish(w.rand, 1)
		}
		w.caughtUp()
		if frames := w.link.Status().Frames - before; frames != 100 {
			t.Errorf("100 entries at 1,000/s were sent in %d frames, want one each", frames)
		}
	})
}

func TestBusyLogSendsOneFramePerLinger(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		w.origin.publish(w.rand, 1)
		w.caughtUp()
		before := w.link.Status().Frames
		for range 10_000 { // a second of 10,000 entries/s
			time.Sleep(100 * time.Microsecond)
			w.origin.publish(w.rand, 1)
		}
		w.caughtUp()
		if frames := w.link.Status().Frames - before; frames > uint64(time.Second/linger)+2 || frames < 200 {
			t.Errorf("%d frames in a second, want at most %d", frames, time.Second/linger)
		}
	})
}

func TestManyActiveLinksSendFewerFrames(t *testing.T) {
	const others = 10_000
	for _, role := range []ConfirmRole{ConfirmLazily, ConfirmPromptly} {
		prompt := role == ConfirmPromptly
		inWorld(t, func(w *world) {
			w.useChunks()
			w.cfg.Confirm = func() ConfirmRole { return role }
		}, func(w *world) {
			active := &w.net.sources.activeLinks
			active.Add(others)
			w.origin.publish(w.rand, 1)
			w.caughtUp()
			before := w.link.Status().Frames
			for range 100 {
				time.Sleep(10 * time.Millisecond)
				w.origin.publish(w.rand, 1)
			}
			w.within(maxSpacing+time.Millisecond, w.behind)
			frames := w.link.Status().Frames - before
			if prompt && frames != 100 || !prompt && frames > uint64(time.Second/maxSpacing)+1 {
				t.Errorf("prompt: %t; 100 entries in a second were sent in %d frames", prompt, frames)
			}
			time.Sleep(3 * liveTimeout)
			if active.Load() != others {
				t.Error("an idle link counts as active")
			}
		})
	}
}

func TestIdleLinkSendsOnlyHeartbeats(t *testing.T) {
	sent := map[Kind]int{}
	inWorld(t, func(w *world) {
		w.origin.publish(w.rand, 5000)
		w.net.sent = func(_ bool, data []byte) { sent[Kind(data[0])]++ }
	}, func(w *world) {
		w.caughtUp()
		w.sealed()
		time.Sleep(liveTimeout + 1500*time.Millisecond)
		w.net.set(func() { clear(sent) })
		time.Sleep(time.Minute)
		w.net.set(func() {
			if len(sent) != 2 || sent[KindBeat] != 60 || sent[KindCredit] != 60 {
				t.Errorf("in a minute: %v", sent)
			}
		})
		if s := w.link.Status(); !s.Fresh || time.Since(s.HeadAt) > time.Second || s.Used != 0 {
			t.Errorf("an idle link's head is from %s, fresh: %t, %d bytes in flight", s.HeadAt, s.Fresh, s.Used)
		}
	})
}

func TestReplicaFollowsOriginRetention(t *testing.T) {
	inWorld(t, func(w *world) { w.origin.publish(w.rand, 5000) }, func(w *world) {
		w.caughtUp()
		w.sealed()
		for _, first := range []geo.Offset{2, 1024, 1025, 1026, 4000, 5001} { // the last empties the log
			w.origin.cut(first)
			w.within(3*time.Second, func() string {
				if got := w.replica().start(); got != first {
					return fmt.Sprintf("the replica begins at %d, not at %d", got, first)
				}
				return ""
			})
		}
		w.restartLink()
		w.origin.publish(w.rand, 3000)
		w.caughtUp()
		w.equal()
		w.within(5*time.Second, func() string {
			if n := w.link.Status().Seals; n < 2 {
				return fmt.Sprintf("%d seals verified after the trimmed ones", n)
			}
			return ""
		})
	})
}

func TestReplicaMayStartInsideBlock(t *testing.T) {
	for _, first := range []geo.Offset{2, 500, 1024, 1025, 1026, 3001} {
		t.Run(fmt.Sprint(first), func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.origin.publish(w.rand, 3000)
				w.origin.cut(first)
			}, func(w *world) {
				w.origin.publish(w.rand, 3000)
				w.caughtUp()
				w.equal()
				whole := 6000/geo.BlockSize - int((first+geo.BlockSize-2)/geo.BlockSize)
				w.within(5*time.Second, func() string {
					if got := w.link.Status().Seals; got != uint64(whole) {
						return fmt.Sprintf("%d seals proved, want %d", got, whole)
					}
					return ""
				})
				if s := w.link.Status(); len(s.Refused) > 0 {
					t.Errorf("refused %v: %s", s.Refused, s.Reason)
				}
			})
		})
	}
}

func TestLinkWaitsForLogCreation(t *testing.T) {
	inWorld(t, func(w *world) { w.holder.log = nil }, func(w *world) {
		time.Sleep(3 * time.Second)
		if s := w.link.Status(); s.Refused[CauseNoLog] < 3 || s.State == StateHalted {
			t.Errorf("%s, refused %v", s.State, s.Refused)
		}
		w.holder.mu.Lock()
		w.holder.log = w.origin
		w.holder.mu.Unlock()
		w.origin.publish(w.rand, 10)
		w.within(time.Second, w.behind)
	})
}

// laggingLog returns a stale extent, as StreamInfo does under load.
type laggingLog struct {
	*memLog
	lag time.Duration
}

func (l laggingLog) Extent(ctx context.Context) (geo.Extent, error) {
	e, err := l.memLog.Extent(ctx)
	time.Sleep(l.lag)
	return e, err
}

type laggingHolder struct{ log laggingLog }

func (h laggingHolder) Held(context.Context, geo.CommitLog) (HeldLog, error) { return h.log, nil }

func TestStaleExtentIsNotALostTail(t *testing.T) {
	inWorld(t, func(w *world) {
		w.net.sources.Holder = laggingHolder{laggingLog{w.origin, 200 * time.Millisecond}}
	}, func(w *world) {
		for range 3000 {
			time.Sleep(2 * time.Millisecond)
			w.origin.publish(w.rand, 1)
		}
		w.caughtUp()
		if s := w.link.Status(); len(s.Refused) > 0 {
			t.Errorf("refused %v: %s", s.Refused, s.Reason)
		}
	})
}

// hungLog never answers.
type hungLog struct{ *memLog }

func (l hungLog) Extent(ctx context.Context) (geo.Extent, error) {
	<-ctx.Done()
	return geo.Extent{}, ctx.Err()
}

type hungHolder struct{ log hungLog }

func (h hungHolder) Held(context.Context, geo.CommitLog) (HeldLog, error) { return h.log, nil }

func TestHolderWithHungBrokerTimesOut(t *testing.T) {
	inWorld(t, func(w *world) {
		w.net.sources.Holder = hungHolder{hungLog{w.origin}}
		w.cfg.Heartbeat = 3 * time.Second
	}, func(w *world) {
		w.within(20*time.Second, func() string {
			if n := w.link.Status().Refused[CauseLocal]; n == 0 {
				return "the holder does not say that its broker hangs"
			}
			return ""
		})
	})
}

func TestRefusedAppendsAndForeignWritersEndTheSession(t *testing.T) {
	inWorld(t, func(w *world) { w.origin.publish(w.rand, 100) }, func(w *world) {
		w.caughtUp()
		e := entry.Entry{Offset: 101, Subject: []byte("x"), Body: []byte("not from the origin")}
		if err := w.replica().store(&e); err != nil {
			t.Fatal(err)
		}
		w.origin.publish(w.rand, 10)
		w.within(10*time.Second, func() string {
			if r := w.link.Status().Refused; r[CauseFenced] != 1 || r[CauseConflict] == 0 {
				return fmt.Sprintf("refused %v, want fenced once, then conflict", r)
			}
			return ""
		})
	})
}

func TestUncreatableReplicaHaltsLink(t *testing.T) {
	inWorld(t, func(w *world) {
		w.cfg.Replicas = unusableReplicas{}
		w.origin.publish(w.rand, 1)
	}, func(w *world) {
		if s := w.halted(CauseRefused); !strings.Contains(s.Reason, "limits") {
			t.Errorf("the reason is lost: %s", s.Reason)
		}
	})
}

type unusableReplicas struct{}

func (unusableReplicas) Open(context.Context, geo.CommitLog) (Replica, error) { return nil, ErrNoLog }
func (unusableReplicas) Create(context.Context, geo.CommitLog, geo.Offset, geo.Epochs) (Replica, error) {
	return nil, fmt.Errorf("%w: it has limits of its own", ErrStream)
}

func TestLinkRetriesWithoutResponder(t *testing.T) {
	inWorld(t, func(w *world) { w.cfg.Dialer = noResponder{} }, func(w *world) {
		time.Sleep(2 * time.Second)
		if s := w.link.Status(); s.Refused[CauseAnswering] < 3 || len(s.Refused) != 1 {
			t.Errorf("refused %v", s.Refused)
		}
	})
}

type noResponder struct{}

func (noResponder) Dial(context.Context, geo.Region, []byte) (Conn, error) {
	return deadConn{ErrNoSource}, nil
}

func TestLagIsUnknownWithoutAFreshHead(t *testing.T) {
	s := LinkStatus{Applied: 90, Head: Head{Last: 100, Entries: 50, Bytes: 5000}}
	if _, _, ok := s.Lag(); ok {
		t.Error("a stale head was used")
	}
	s.Fresh = true
	if entries, bytes, ok := s.Lag(); !ok || entries != 10 || bytes != 1000 {
		t.Errorf("%d entries, %d bytes, %t", entries, bytes, ok)
	}
	s.Applied = 101
	if entries, bytes, ok := s.Lag(); !ok || entries != 0 || bytes != 0 {
		t.Errorf("%d entries, %d bytes, %t", entries, bytes, ok)
	}
}

func TestLagExcludesOffsetsBetweenEpochs(t *testing.T) {
	s := LinkStatus{Fresh: true, Applied: 9, Head: Head{Last: 50_010, Entries: 10}, Skipped: geo.Ranges{{First: 10, Last: 50_009}}}
	if entries, _, ok := s.Lag(); !ok || entries != 1 {
		t.Errorf("%d entries, %t", entries, ok)
	}
	s.Head.Last--
	if entries, _, ok := s.Lag(); !ok || entries != 0 {
		t.Errorf("%d entries, %t", entries, ok)
	}
}

func TestAppliedTimeExcludesInFlightEntries(t *testing.T) {
	inWorld(t, func(w *world) { w.home.faults.apply = 300 * time.Millisecond }, func(w *world) {
		w.origin.publish(w.rand, 1)
		w.caughtUp()
		first := w.origin.at(1).Time
		time.Sleep(time.Second)
		w.origin.publish(w.rand, 1)
		time.Sleep(100 * time.Millisecond)
		if got := w.link.Status().AppliedTime; got != first {
			t.Errorf("an entry in flight counts as applied: %d, want %d", got, first)
		}
		w.caughtUp()
		w.within(time.Second, func() string {
			if w.link.Status().AppliedTime == first {
				return "the applied time stays"
			}
			return ""
		})
	})
}

func TestCloseIsFastInBlackHole(t *testing.T) {
	inWorld(t, func(w *world) { w.origin.publish(w.rand, 1) }, func(w *world) {
		w.caughtUp()
		w.net.set(func() { w.net.hole, w.net.jam = true, true })
		start := time.Now()
		w.close()
		if elapsed := time.Since(start); elapsed > time.Second {
			t.Errorf("closing took %s", elapsed)
		}
		w.net.set(func() { w.net.hole, w.net.jam = false, false })
	})
}

func TestOversizedEntryHaltsLink(t *testing.T) {
	inWorld(t, func(w *world) {
		w.cfg.Codec = S2
		w.origin.change(func() {
			w.origin.last++
			w.origin.entries[1] = entry.Entry{Offset: 1, Subject: []byte("a"), Body: make([]byte, MaxRaw)}
		})
	}, func(w *world) { w.halted(CauseRefused) })
}

var _ error = (*GapError)(nil)

func TestGapErrorIncludesAdvice(t *testing.T) {
	var gap *GapError
	err := error(&GapError{Log: ordersLog, Missing: geo.Range{First: 5, Last: 9}, At: "us-east"})
	if !errors.As(err, &gap) || !strings.Contains(err.Error(), "5…9") || !strings.Contains(err.Error(), "geomq verify") {
		t.Error(err)
	}
}

// The credit is so large that the sink has no reason of its own to answer before its next heartbeat.
func TestOriginLearnsThePositionOfAConfirmingReplica(t *testing.T) {
	var role atomic.Int64
	var latest atomic.Pointer[Progress]
	role.Store(int64(ConfirmPromptly))
	inWorld(t, func(w *world) {
		w.cfg.Credit = 1 << 30
		w.cfg.Flushed = true
		w.cfg.Confirm = func() ConfirmRole { return ConfirmRole(role.Load()) }
		w.net.sources.Progress = func(p Progress) { latest.Store(&p) }
	}, func(w *world) {
		time.Sleep(w.cfg.Heartbeat / 2)
		for want := range geo.Offset(5) {
			w.origin.publish(w.rand, 1)
			time.Sleep(w.cfg.Heartbeat / 20)
			if got := *latest.Load(); got != (Progress{Log: ordersLog, Region: "eu-west", Last: want + 1, Flushed: true}) {
				t.Fatalf("after offset %d the origin has %+v", want+1, got)
			}
		}

		role.Store(int64(ConfirmStandby))
		time.Sleep(2 * w.cfg.Heartbeat)
		w.origin.publish(w.rand, 1)
		w.caughtUp()
		time.Sleep(2 * w.cfg.Heartbeat)
		if got := latest.Load(); got.Last != 5 {
			t.Errorf("a standby has reported %+v", got)
		}
	})
}
