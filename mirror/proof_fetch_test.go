package mirror

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"geomq/geo"
	"geomq/geo/entry"
)

// fetching runs test with a log of n entries in us-east, whole blocks sealed,
// and the same log in eu-west, which fetches.
func fetching(t *testing.T, n int, test func(t *testing.T, net *memNet, origin *memLog, cfg FetchConfig)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		logger := slog.New(slog.NewTextHandler(io.Discard, nil))
		origin, here := newMemLog(1), newMemLog(1)
		origin.publish(rand.New(rand.NewPCG(3, 4)), n)
		if err := (&Sealer{ID: ordersLog, Log: origin}).Seal(t.Context()); err != nil {
			t.Fatal(err)
		}
		here.last = origin.last
		ctx, cancel := context.WithCancel(context.Background())
		net := &memNet{ctx: ctx, sources: &Sources{Region: "us-east", Holder: &memCluster{log: origin}, Log: logger}}
		test(t, net, origin, FetchConfig{
			Log: ordersLog, Held: here, Holder: "us-east", To: "eu-west", Dialer: net,
			Range: geo.Block(1).Range(), Codec: Zstd, Heartbeat: time.Second,
		})
		cancel()
		net.group.Wait()
	})
}

// fetched returns the offsets that Fetch delivered, and compares each entry with origin.
func fetched(t *testing.T, origin *memLog, cfg FetchConfig) (got []geo.Offset, err error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	err = Fetch(ctx, cfg, func(entries []entry.Entry) error {
		for i := range entries {
			want := origin.at(entries[i].Offset)
			if !sameEntry(&entries[i], &want) {
				t.Errorf("the entry at offset %d differs", entries[i].Offset)
			}
			got = append(got, entries[i].Offset)
		}
		return nil
	})
	return got, err
}

func TestFetchReturnsExactRange(t *testing.T) {
	for _, r := range []geo.Range{{First: 1, Last: 1024}, {First: 1025, Last: 2048}, {First: 1500, Last: 1500}, {First: 2000, Last: 5000}} {
		fetching(t, 5000, func(t *testing.T, _ *memNet, origin *memLog, cfg FetchConfig) {
			cfg.Range = r
			got, err := fetched(t, origin, cfg)
			if err != nil {
				t.Fatal(err)
			}
			consecutive(t, got, r.First, r.Last)
		})
	}
}

func TestFetchSkipsHoles(t *testing.T) {
	fetching(t, 5000, func(t *testing.T, _ *memNet, origin *memLog, cfg FetchConfig) {
		origin.deleteEntries(t, 1025, 1500, 1501, 2048)
		got, err := fetched(t, origin, cfg)
		if err != nil || len(got) != 1020 {
			t.Errorf("%d entries, %v", len(got), err)
		}
	})
	fetching(t, 5000, func(t *testing.T, _ *memNet, origin *memLog, cfg FetchConfig) {
		origin.deleteEntries(t, 1500) // already known locally
		cfg.Held.(*memLog).deletions = origin.deletions
		got, err := fetched(t, origin, cfg)
		if err != nil || len(got) != 1023 {
			t.Errorf("%d entries, %v", len(got), err)
		}
	})
}

// The source has a short queue for these messages, and ends the session if it overflows.
func TestFetchAmongScatteredHolesSendsFewCredits(t *testing.T) {
	fetching(t, 5000, func(t *testing.T, net *memNet, origin *memLog, cfg FetchConfig) {
		var deleted []geo.Offset
		for offset := geo.Offset(2); offset < 4000; offset += 2 {
			deleted = append(deleted, offset)
		}
		origin.deleteEntries(t, deleted...)
		cfg.Held.(*memLog).deletions = origin.deletions
		cfg.Range = geo.Range{First: 1, Last: 3999}
		var toSource atomic.Int64
		net.sent = func(toSink bool, _ []byte) {
			if !toSink {
				toSource.Add(1)
			}
		}
		got, err := fetched(t, origin, cfg)
		if err != nil || len(got) != 2000 || toSource.Load() > 100 {
			t.Errorf("fetched %d entries with %d messages to the source: %v", len(got), toSource.Load(), err)
		}
	})
}

// A link that is paused, or waits for a repair, does not adopt a new epoch. Either side of a fetch may therefore be behind.
func TestFetchBetweenDifferentEpochTables(t *testing.T) {
	first := geo.FirstEpochs()
	second := geo.Epochs{first[0], {Number: 2, PrevEnd: 3000, First: 4000}}
	other := geo.Epochs{first[0], {Number: 3, PrevEnd: 3000, First: 4000}}
	for name, c := range map[string]struct {
		local, holder geo.Epochs
		last          geo.Offset // of the range
		want          geo.Offset // the last offset received
		cause         Cause
	}{
		"the holder has a later epoch":             {local: first, holder: second, last: 2000, want: 2000},
		"the holder has retired a part":            {local: first, holder: second, last: 3999, want: 3000},
		"the range reaches the holder's new epoch": {local: first, holder: second, last: 4000, cause: CauseEpochs},
		"the local copy has a later epoch":         {local: second, holder: first, last: 3000, want: 3000},
		"the holder has entries that were retired": {local: second, holder: first, last: 3001, cause: CauseStale},
		"the later epochs differ":                  {local: other, holder: second, last: 2000, cause: CauseEpochs},
	} {
		t.Run(name, func(t *testing.T) {
			fetching(t, 5000, func(t *testing.T, net *memNet, holder *memLog, cfg FetchConfig) {
				if len(c.holder) > 1 {
					holder.reopen(3000, 4000)
					holder.publish(rand.New(rand.NewPCG(5, 6)), 100)
				}
				cfg.Held.(*memLog).epochs = c.local
				net.sources.Region, cfg.Holder, cfg.Range = "ap-south", "ap-south", geo.Range{First: 1500, Last: c.last}
				got, err := fetched(t, holder, cfg)
				if failed := new(FetchError); c.cause != "" {
					if !errors.As(err, &failed) || failed.Cause != c.cause || len(got) > 0 {
						t.Errorf("%d entries, %v, want %s", len(got), err, c.cause)
					}
					return
				}
				if err != nil {
					t.Fatal(err)
				}
				consecutive(t, got, 1500, c.want)
			})
		})
	}
}

func TestFetchFailsOnCorruptBlock(t *testing.T) {
	for _, corrupt := range []func(*memLog){func(l *memLog) { l.flip(1100) }, func(l *memLog) { l.remove(1100) }} {
		checkCorruptFetch(t, corrupt)
	}
}

func checkCorruptFetch(t *testing.T, corrupt func(*memLog)) {
	fetching(t, 5000, func(t *testing.T, _ *memNet, origin *memLog, cfg FetchConfig) {
		corrupt(origin)
		got, err := fetched(t, origin, cfg)
		var failed *FetchError
		if !errors.As(err, &failed) || failed.Cause != CauseGap || len(got) > 0 || !strings.Contains(failed.Text, "block 1") {
			t.Errorf("%d entries, %v", len(got), err)
		}
	})
}

func TestFetchReadsAroundTheHoldersOwnHole(t *testing.T) {
	for _, r := range []geo.Range{{First: 1025, Last: 1099}, {First: 1101, Last: 2500}} {
		fetching(t, 5000, func(t *testing.T, _ *memNet, origin *memLog, cfg FetchConfig) {
			origin.remove(1100)
			cfg.Range, cfg.Lacking = r, geo.Ranges{{First: 1100, Last: 1100}}
			got, err := fetched(t, origin, cfg)
			if err != nil {
				t.Fatal(err)
			}
			consecutive(t, got, r.First, r.Last)
		})
	}
}

func TestFetchErrorCauses(t *testing.T) {
	for name, c := range map[string]struct {
		corrupt func(*memNet, *memLog, *FetchConfig)
		cause   Cause
	}{
		"the holder is behind":  {func(_ *memNet, _ *memLog, cfg *FetchConfig) { cfg.Range.Last = 6000 }, CauseAhead},
		"the holder trimmed it": {func(_ *memNet, l *memLog, _ *FetchConfig) { l.cut(1500) }, CauseTrimmed},
		"no log there":          {func(n *memNet, _ *memLog, _ *FetchConfig) { n.sources.Holder = &memCluster{} }, CauseNoLog},
		"other epochs": {func(_ *memNet, l *memLog, _ *FetchConfig) {
			l.epochs = geo.Epochs{{Number: 2, First: 1}}
		}, CauseEpochs},
		"a black hole": {func(n *memNet, _ *memLog, _ *FetchConfig) { n.hole = true }, CauseLost},
		"cut": {func(n *memNet, _ *memLog, _ *FetchConfig) {
			n.fault = func(toSink bool, data []byte) fault {
				if toSink && Kind(data[0]) == KindFrame {
					return cutOff
				}
				return pass
			}
		}, CauseLost},
		"a flipped bit": {func(n *memNet, _ *memLog, _ *FetchConfig) {
			n.fault = func(toSink bool, data []byte) fault {
				if toSink && Kind(data[0]) == KindFrame {
					return flip
				}
				return pass
			}
		}, CauseDamaged},
		"silence": {func(n *memNet, _ *memLog, _ *FetchConfig) {
			n.fault = func(toSink bool, data []byte) fault {
				if toSink && Kind(data[0]) != KindWelcome {
					return drop
				}
				return pass
			}
		}, CauseSilent},
	} {
		fetching(t, 5000, func(t *testing.T, net *memNet, origin *memLog, cfg FetchConfig) {
			c.corrupt(net, origin, &cfg)
			got, err := fetched(t, origin, cfg)
			var failed *FetchError
			if !errors.As(err, &failed) || failed.Cause != c.cause || failed.Holder != "us-east" || failed.Log != ordersLog {
				t.Errorf("%s: %d entries, %v, want %s", name, len(got), err, c.cause)
			}
		})
	}
}

func TestFetchStopsOnCallerErrorOrCancel(t *testing.T) {
	fetching(t, 5000, func(t *testing.T, _ *memNet, _ *memLog, cfg FetchConfig) {
		enough := errors.New("enough")
		err := Fetch(t.Context(), cfg, func([]entry.Entry) error { return enough })
		if !errors.Is(err, enough) {
			t.Error(err)
		}
	})
	fetching(t, 5000, func(t *testing.T, net *memNet, _ *memLog, cfg FetchConfig) {
		net.delay = 10 * time.Second // longer than the caller's timeout, shorter than the link's
		cfg.Heartbeat = 10 * time.Second
		ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
		defer cancel()
		if err := Fetch(ctx, cfg, func([]entry.Entry) error { return nil }); !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
	})
}

// The holder has a flipped bit in its second block, and a new replica is filled from it.
func TestLinkNeverReplicatesCorruptEntry(t *testing.T) {
	var intact entry.Entry
	inWorld(t, func(w *world) {
		w.origin.publish(w.rand, 5000)
		if err := w.sealer.Seal(w.t.Context()); err != nil {
			w.t.Fatal(err)
		}
		intact = w.origin.at(1500)
		w.origin.flip(1500)
	}, func(w *world) {
		status := w.halted(CauseGap)
		if !strings.Contains(status.Reason, "block 1") || !strings.Contains(status.Reason, "is corrupt in us-east: it is repaired automatically") {
			w.t.Errorf("halted: %s", status.Reason)
		}
		if end := w.replica().end(); end > 1024 {
			w.t.Errorf("the replica ends at %d", end)
		}
		w.origin.change(func() { w.origin.entries[1500] = intact })
		w.caughtUp()
		w.equal()
	})
}
