package mirror

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/dedupe"
	"geomq/geo/entry"
)

// trickle publishes n entries, each of which becomes a frame.
func (w *world) trickle(n int) {
	for range n {
		w.origin.publish(w.rand, 1)
		time.Sleep(10 * time.Millisecond)
	}
}

// watchStreams returns a function that describes what the source has sent since its last call, with a letter per message:
// a is a standalone frame, B begins a stream, n continues it, and E is a StreamEnd.
func (w *world) watchStreams() func() string {
	var letters []byte
	record := func(_ bool, data []byte) {
		m, _ := Decode(data)
		switch m := m.(type) {
		case *StreamEnd:
			letters = append(letters, 'E')
		case *Frame:
			letters = append(letters, letterOf(m.Codec))
		}
	}
	w.net.set(func() { w.net.sent = record })
	return func() (sent string) {
		w.net.set(func() {
			sent = string(letters)
			letters = nil
		})
		return sent
	}
}

func letterOf(codec Codec) byte {
	switch codec {
	case shapesFirst:
		return 'B'
	case zstdNext:
		return 'n'
	}
	return 'a'
}

// checkIntact fails the test unless the replica equals the origin and no session has failed.
func (w *world) checkIntact() {
	w.t.Helper()
	w.caughtUp()
	w.equal()
	if refused := w.link.Status().Refused; len(refused) > 0 {
		w.t.Errorf("sessions ended: %v", refused)
	}
}

// exhaust takes all encoders of the pools until the test ends.
func exhaust(t *testing.T, pools ...*encoderPool) {
	for _, pool := range pools {
		pool.busy.Add(pool.limit)
		t.Cleanup(func() { pool.busy.Add(-pool.limit) })
	}
}

func TestLiveStreamLastsWhileLogIsActive(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		sent := w.watchStreams()
		w.caughtUp()
		for range 2 {
			w.trickle(4)
			time.Sleep(liveTimeout - time.Second)
			w.trickle(1)
			if got := sent(); got != "aBnnn" {
				w.t.Errorf("an active log was sent as %q", got)
			}
			time.Sleep(3 * liveTimeout)
			if got := sent(); got != "E" || liveEncoders.busy.Load() != 0 {
				w.t.Errorf("an idle log sent %q and holds %d encoders", got, liveEncoders.busy.Load())
			}
		}
		w.checkIntact()
	})
}

func TestInfrequentEntriesOpenNoStream(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		sent := w.watchStreams()
		w.caughtUp()
		for range 3 {
			w.trickle(1)
			time.Sleep(liveInterval)
		}
		if got := sent(); got != "aaa" {
			w.t.Errorf("sent %q", got)
		}
	})
}

// publishFrames publishes entries for at least n full frames at once.
func (w *world) publishFrames(n int) {
	w.origin.change(func() {
		for range n * w.cfg.Frame >> 10 {
			w.origin.last++
			w.origin.entries[w.origin.last] = entry.Entry{Offset: w.origin.last, Subject: []byte("a"), Body: random(w.rand, 1<<10)}
		}
	})
}

func TestLinkSwitchesBetweenLiveAndCatchUpStreams(t *testing.T) {
	inWorld(t, nil, func(w *world) {
		sent := w.watchStreams()
		w.caughtUp()
		w.trickle(3)
		w.publishFrames(maxLiveBurst / 2)
		w.caughtUp()
		if got := sent(); strings.Count(got, "B") != 1 {
			w.t.Errorf("a short burst left the live stream: %q", got)
		}
		w.publishFrames(3 * maxLiveBurst)
		w.caughtUp()
		w.trickle(2)
		got := sent()
		if !strings.HasPrefix(got, strings.Repeat("n", maxLiveBurst)+"Bn") || !strings.HasSuffix(got, "nBnn") {
			w.t.Errorf("a backlog between live frames was sent as %q", got)
		}
		if live, fast := liveEncoders.busy.Load(), fastEncoders.busy.Load(); live != 1 || fast != 0 {
			w.t.Errorf("a link that has caught up holds %d live and %d fast encoders", live, fast)
		}
		w.checkIntact()
	})
	if busy := liveEncoders.busy.Load(); busy != 0 {
		t.Errorf("%d encoders were not returned", busy)
	}
}

func TestExhaustedLivePoolDoesNotAffectCatchingUp(t *testing.T) {
	exhaust(t, liveEncoders)
	inWorld(t, nil, func(w *world) {
		sent := w.watchStreams()
		w.caughtUp()
		w.trickle(3)
		w.publishFrames(3)
		w.caughtUp()
		if got := sent(); got != "aaaBnna" {
			w.t.Errorf("sent %q", got)
		}
		liveEncoders.busy.Add(-1)
		defer liveEncoders.busy.Add(1)
		w.trickle(2)
		if got := sent(); got != "Bn" {
			w.t.Errorf("sent %q although an encoder is free", got)
		}
		w.checkIntact()
	})
}

func TestLiveStreamSurvivesFaults(t *testing.T) {
	for what := drop; what < faults; what++ {
		for _, kind := range []Kind{KindFrame, KindStreamEnd} {
			t.Run(fmt.Sprint(what, " ", kind), func(t *testing.T) {
				inWorld(t, nil, func(w *world) { checkLiveFault(w, what, kind) })
			})
		}
	}
}

// checkLiveFault applies a fault to the next message of a kind, while a live stream is open.
func checkLiveFault(w *world, what fault, kind Kind) {
	sent := w.watchStreams()
	w.caughtUp()
	w.trickle(5)
	hit := false
	once := func(toSink bool, data []byte) fault {
		if hit || !toSink || Kind(data[0]) != kind {
			return pass
		}
		hit = true
		return what
	}
	w.net.set(func() { w.net.fault = once })
	w.trickle(5)
	time.Sleep(liveTimeout)
	w.trickle(200)
	w.caughtUp()
	w.equal()
	w.net.set(func() {
		if !hit {
			w.t.Error("the fault was not injected")
		}
	})
	if got := sent(); !strings.HasSuffix(got, "nnn") {
		w.t.Errorf("the live stream did not resume: %q", got)
	}
}

// liveFrames packs entries as a live stream, with the given number of entries per frame.
func liveFrames(entries []entry.Entry, each int) (frames []*Frame) {
	var p Packer
	defer p.Close()
	for some := range slices.Chunk(entries, each) {
		for i := range some {
			p.Add(&some[i])
		}
		frames = append(frames, p.PackFull(zstdLive))
	}
	return frames
}

func TestSinkReleasesWindowAtStreamEnd(t *testing.T) {
	frame := liveFrames([]entry.Entry{event(0, "page", "{}")}, 1)[0]
	s := &sinkSession{link: &Link{}, work: newQueue[Action](), machine: &Sink{state: sinkStreaming}}
	free, full := make(chan *batch, 1), make(chan *batch)
	go s.unpackAll(t.Context(), free, full, dedupe.NewRecent(0, recentEntries))
	defer s.work.close()
	stream := new(unpackStream)
	free <- &batch{unpacker: Unpacker{stream: stream}}
	s.work.put(Apply{Frame: frame})
	b := <-full
	if b.err != nil || stream.decoder == nil {
		t.Fatalf("the frame opened no stream: %v", b.err)
	}
	free <- b
	s.step(t.Context(), Received{&StreamEnd{}})
	<-full
	if stream.decoder != nil {
		t.Error("the window is kept")
	}
}

func TestLiveFrameCannotExpandBeyondItsHeader(t *testing.T) {
	small := event(0, "page", "{}")
	zeros := entry.Entry{Offset: 2, Subject: []byte("s"), Body: make([]byte, maxFrame)}
	frames := liveFrames([]entry.Entry{small, zeros}, 1)
	for name, change := range map[string]func(*Frame){
		"shorter than its payload": func(f *Frame) { f.Raw = 100 },
		"beyond the limit":         func(f *Frame) { f.Raw = maxStreamed + 1 },
		"repeated blocks":          func(f *Frame) { f.Payload = bytes.Repeat(f.Payload, 10_000) },
	} {
		var u Unpacker
		if _, err := u.Unpack(nil, frames[0]); err != nil {
			t.Fatal(err)
		}
		bomb := *frames[1]
		change(&bomb)
		var err error
		used := allocated(func() { _, err = u.Unpack(nil, &bomb) })
		if !errors.Is(err, ErrFrame) || used > MaxRaw {
			t.Errorf("%s: %v, after allocating %d bytes", name, err, used)
		}
	}
}

func TestRealEventsAreSmallInLiveStream(t *testing.T) {
	entries := realEvents(t)
	if entries == nil || testing.Short() {
		t.Skip("GEOMQ_EVENTS is not set, or -short is")
	}
	for each, goal := range map[int]float64{1: 149, 3: 109, 14: 83, 350: 66} {
		var u Unpacker
		wire := 0
		for _, f := range liveFrames(entries, each) {
			wire += len(Encode(nil, f))
			got, err := u.Unpack(nil, f)
			if err != nil || !reflect.DeepEqual(got, entries[f.First-1:f.Last()]) {
				t.Fatalf("the frame from offset %d on has other entries: %v", f.First, err)
			}
		}
		perEvent := float64(wire) / float64(len(entries))
		t.Logf("%d per frame: %.1f bytes per event", each, perEvent)
		if perEvent > goal {
			t.Errorf("%d per frame: at most %.0f bytes per event are wanted", each, goal)
		}
	}
}
