package mirror

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"geomq/geo"
	"geomq/geo/chunk"
	"geomq/geo/entry"
)

// memChunk is the number of offsets in each chunk that a memLog pretends to store.
const memChunk = 256

func packedChunk(entries []entry.Entry) chunk.Packed {
	b := chunk.NewBuilder(entries[0].Offset-1, MaxRaw)
	for i := range entries {
		b.Add(&entries[i])
	}
	b.Cut()
	packed, _ := chunk.Pack(chunk.Encode(nil, b.Complete()[0], chunk.Fast))
	return packed
}

// chunkedReader reads to the end of one chunk at a time.
type chunkedReader struct{ *memReader }

func (r chunkedReader) NextChunks(ctx context.Context, storedOnly bool) ([]entry.Entry, []chunk.Packed, error) {
	for {
		found, changed := r.nextChunk(storedOnly)
		switch {
		case len(found) == memChunk:
			return found, []chunk.Packed{packedChunk(found)}, nil
		case len(found) > 0:
			return found, nil, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, nil, ctx.Err()
		}
	}
}

func (r chunkedReader) nextChunk(storedOnly bool) (found []entry.Entry, changed chan struct{}) {
	r.log.mu.Lock()
	defer r.log.mu.Unlock()
	last := r.log.last
	if storedOnly {
		last -= last % memChunk
	}
	for r.next = max(r.next, r.log.first); r.next <= last && (len(found) == 0 || r.next%memChunk != 1); r.next++ {
		if e, ok := r.log.entries[r.next]; ok {
			found = append(found, e)
		}
	}
	return found, r.log.changed
}

func (a *memAppender) AppendChunks(ctx context.Context, chunks []chunk.Packed, _ time.Duration) error {
	var entries []entry.Entry
	for _, packed := range chunks {
		c, err := new(chunk.Decoder).Unpack(packed, chunk.Entries)
		if err != nil {
			return err
		}
		entries = c.AppendEntries(entries)
	}
	a.log.chunkAppends.Add(1)
	return a.Append(ctx, entries)
}

// useChunks gives a world the default settings of a node. It returns a counter of the entries that are sent in stored chunks.
func (w *world) useChunks() *atomic.Int64 {
	w.origin.chunked = true
	w.adaptive = true
	w.cfg.Credit = 16 << 20
	w.cfg.Frame = maxFrame
	w.net.delay = time.Millisecond
	inChunks := new(atomic.Int64)
	w.net.sent = func(_ bool, data []byte) {
		m, _ := Decode(data)
		if f, ok := m.(*Frame); ok && f.Codec == storedChunk {
			inChunks.Add(int64(f.Count))
		}
	}
	return inChunks
}

// backlog is twice the credit with entries of entryBytes.
const backlog, entryBytes = 32 * geo.BlockSize, 1000

func TestBacklogTravelsInStoredChunksWhileThePathHasRoom(t *testing.T) {
	for name, c := range map[string]struct {
		setup func(*world)
		want  bool
	}{
		"fast path":     {setup: func(*world) {}, want: true},
		"full path":     {setup: func(w *world) { w.narrow(5 << 20) }},
		"sink of 0.5.0": {setup: func(w *world) { w.adaptive = false }},
	} {
		t.Run(name, func(t *testing.T) {
			var inChunks *atomic.Int64
			inWorld(t, func(w *world) {
				inChunks = w.useChunks()
				w.home.faults.apply = 5 * time.Millisecond
				c.setup(w)
				w.write(backlog, entryBytes)
			}, func(w *world) {
				w.caughtUp()
				w.sealed()
				w.equal()
				sent, appends := inChunks.Load(), w.replica().chunkAppends.Load()
				if (c.want && sent < backlog/3) || (!c.want && sent > 0) {
					t.Errorf("%d of %d entries were sent in chunks", sent, backlog)
				}
				if appends*4*memChunk > sent {
					t.Errorf("%d chunks took %d appends", sent/memChunk, appends)
				}
			})
		})
	}
}

func TestCorruptBlockIsNotSentAsChunks(t *testing.T) {
	const corrupt = backlog - 10
	var newest atomic.Pointer[Frame]
	inWorld(t, func(w *world) {
		w.useChunks()
		w.net.sent = func(_ bool, data []byte) {
			if m, _ := Decode(data); m.Kind() == KindFrame {
				newest.Store(m.(*Frame))
			}
		}
		w.write(backlog, entryBytes)
		if err := w.sealer.Seal(w.t.Context()); err != nil {
			t.Fatal(err)
		}
		w.origin.flip(corrupt)
	}, func(w *world) {
		w.within(time.Second, func() string {
			if len(w.link.Status().Refused) == 0 {
				return "no session has ended"
			}
			return ""
		})
		if f := newest.Load(); f.Codec != storedChunk || f.Last() >= geo.BlockOf(corrupt).Range().First {
			t.Errorf("the last frame has the codec %s, and ends at offset %d", f.Codec, f.Last())
		}
	})
}

// The source may have read a chunk before some of its entries were deleted, and sends the deletion first.
func TestChunkWithDeletedEntriesIsNotStoredWhole(t *testing.T) {
	whole := Apply{Frame: &Frame{Codec: storedChunk}}
	resent := Apply{Frame: whole.Frame, Skip: 1}
	deleted := Apply{Frame: whole.Frame, Without: geo.Ranges{{First: 2, Last: 2}}}
	if !isWholeChunk(whole) || isWholeChunk(resent) || isWholeChunk(deleted) {
		t.Error("only a chunk whose entries are all needed may be stored as it is")
	}
	inWorld(t, func(w *world) {
		w.useChunks()
		w.write(backlog, entryBytes)
		w.origin.deleteEntries(w.t, backlog-300, backlog-memChunk, backlog-1)
	}, func(w *world) {
		w.caughtUp()
		w.sealed()
		w.equal()
	})
}

func TestOnlyABusyLinkWaitsForChunks(t *testing.T) {
	for _, role := range []ConfirmRole{ConfirmLazily, ConfirmPromptly} {
		var inChunks *atomic.Int64
		inWorld(t, func(w *world) {
			inChunks = w.useChunks()
			w.cfg.Confirm = func() ConfirmRole { return role }
		}, func(w *world) {
			const steps, perStep = 400, 50
			for range steps {
				w.write(perStep, entryBytes)
				time.Sleep(time.Millisecond)
			}
			if sent := inChunks.Load(); (role == ConfirmLazily) != (sent > steps*perStep*3/4) {
				t.Errorf("role %d: %d of %d entries were sent in chunks", role, sent, steps*perStep)
			}
			const transit = linger + 3*time.Millisecond
			w.within(chunkLinger+transit, w.behind)
			for range 2 * memChunk {
				w.write(1, entryBytes)
				w.within(transit, w.behind)
			}
			w.equal()
		})
	}
}

func TestRateLimitEndsChunks(t *testing.T) {
	var inChunks *atomic.Int64
	inWorld(t, func(w *world) { inChunks = w.useChunks() }, func(w *world) {
		limiter := new(RateLimiter)
		w.link.Tune(Tuning{Credit: w.cfg.Credit, Frame: w.cfg.Frame, Codec: Zstd, Adaptive: true, Purse: limiter})
		burst := func() (sentInChunks int64) {
			before := inChunks.Load()
			w.write(4*geo.BlockSize, entryBytes)
			w.caughtUp()
			time.Sleep(time.Second)
			return inChunks.Load() - before
		}
		burst()
		unlimited := burst()
		limiter.Set(1<<30, 1)
		burst()
		if limited := burst(); unlimited == 0 || limited > 0 {
			t.Errorf("%d entries were sent in chunks without a limit, and %d with one", unlimited, limited)
		}
	})
}

func TestChunksSurviveNetworkFaults(t *testing.T) {
	for seed := range uint64(3) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			var inChunks *atomic.Int64
			inWorld(t, func(w *world) { inChunks = w.useChunks() }, func(w *world) {
				for range 10 {
					for range 5 {
						w.write(r.IntN(geo.BlockSize), entryBytes)
						time.Sleep(5 * time.Millisecond)
					}
					injectFault(w, r)
					w.write(r.IntN(geo.BlockSize), entryBytes)
					time.Sleep(10 * time.Millisecond)
					w.net.set(func() { w.net.fault, w.net.hole, w.net.jam = nil, false, false })
					w.caughtUp()
				}
				w.sealed()
				w.equal()
				if inChunks.Load() == 0 {
					t.Error("no chunk was sent")
				}
			})
		})
	}
}

func TestInvalidChunkIsRejected(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	var entries []entry.Entry
	for offset := range geo.Offset(50) {
		entries = append(entries, randomEntry(r, offset+1))
	}
	valid := frameOf(packedChunk(entries))
	for name, change := range map[string]func(*Frame){
		"more entries":    func(f *Frame) { f.Count++ },
		"fewer entries":   func(f *Frame) { f.Count-- },
		"two blocks":      func(f *Frame) { f.First = geo.BlockSize },
		"understated raw": func(f *Frame) { f.Raw-- },
		"truncated":       func(f *Frame) { f.Payload = f.Payload[:len(f.Payload)-1] },
		"trailing byte":   func(f *Frame) { f.Payload = append(f.Payload, 0) },
		"empty":           func(f *Frame) { f.Payload, f.Raw = nil, 0 },
	} {
		f := *valid
		change(&f)
		if got, err := new(Unpacker).Unpack(nil, &f); err == nil || len(got) > 0 {
			t.Errorf("%s: %d entries, error %v", name, len(got), err)
		}
	}
	if got, err := new(Unpacker).Unpack(nil, valid); err != nil || len(got) != len(entries) {
		t.Errorf("the valid frame has %d entries: %v", len(got), err)
	}
}
