package mirror

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"geomq/geo"
	"geomq/geo/entry"
)

func TestFrameSizeChangesWithinASession(t *testing.T) {
	inWorld(t, func(w *world) {
		w.cfg.Credit, w.cfg.Frame = 4<<20, 256<<10
		w.net.delay = 40 * time.Millisecond
		w.write(3000, 2000)
		w.narrow(400_000)
	}, func(w *world) {
		meanFrame := func() uint64 {
			before := w.link.Status().Frames
			w.write(1000, 2000)
			w.caughtUp()
			return 2e6 / (w.link.Status().Frames - before)
		}
		w.caughtUp()
		if size := meanFrame(); size > 64<<10 {
			t.Errorf("frames have %d bytes on a slow path", size)
		}
		w.narrow(5_000_000)
		w.write(10_000, 2000)
		w.caughtUp()
		if size := meanFrame(); size < 100<<10 {
			t.Errorf("frames have %d bytes on a fast path", size)
		}
		w.link.Tune(Tuning{Credit: w.cfg.Credit, Frame: 64 << 10, Codec: w.cfg.Codec})
		time.Sleep(2 * w.cfg.Heartbeat)
		if size := meanFrame(); size > 64<<10 {
			t.Errorf("frames have %d bytes after a setting of 64 KiB", size)
		}
		w.equal()
		if s := w.link.Status(); s.Sessions != 1 {
			t.Errorf("%d sessions: %v", s.Sessions, s.Refused)
		}
	})
}

func TestSinkSendsFeedback(t *testing.T) {
	s := NewSink(SinkConfig{Log: ordersLog, Credit: 16 << 20, Frame: maxFrame, Heartbeat: time.Second, Pace: new(pace), adaptive: true})
	s.Step(Start{})
	s.Step(Received{&Welcome{Version: Version, From: 1, Codec: "none", Epochs: geo.FirstEpochs(), Feedback: true}})
	var sent []Kind
	for _, ev := range []Event{
		Received{&Frame{Number: 1, First: 1, Count: 1, Raw: receiptInterval}},
		positionsToRelay{"ap-south": {Region: "ap-south"}},
		frameConfigured(minFrame),
	} {
		for _, action := range s.Step(ev) {
			if send, ok := action.(Send); ok && send.Message.Kind() > KindStreamEnd {
				sent = append(sent, send.Message.Kind())
			}
		}
	}
	if want := []Kind{kindReceipt, kindRelayed, kindResize}; !slices.Equal(sent, want) {
		t.Errorf("the sink has sent %v, want %v", sent, want)
	}
}

func TestRelayPassesOnOnlyOffsetsThatItHas(t *testing.T) {
	var latest atomic.Pointer[Progress]
	inWorld(t, func(w *world) {
		w.write(10, 100)
		w.net.sources.Progress = func(p Progress) {
			if p.Relays > 0 {
				latest.Store(&p)
			}
		}
	}, func(w *world) {
		w.caughtUp()
		relay := func(p Progress) *Progress {
			w.link.Relay(p)
			time.Sleep(w.cfg.Heartbeat / 10)
			return latest.Swap(nil)
		}
		for last, forwarded := range map[geo.Offset]geo.Offset{7: 7, 50: 10} {
			want := Progress{Log: ordersLog, Region: "ap-south", Last: forwarded, Opening: true, Flushed: true, Relays: 1}
			if got := relay(Progress{Region: "ap-south", Last: last, Flushed: true}); got == nil || *got != want {
				t.Errorf("offset %d arrived as %+v", last, got)
			}
		}
		for _, circling := range []Progress{{Region: w.cfg.To}, {Region: "ap-south", Relays: maxRelays}} {
			if got := relay(circling); got != nil {
				t.Errorf("%+v was passed on", circling)
			}
		}
	})
}

type limitedDialer struct {
	Dialer
	limiter RateLimiter
}

func (d *limitedDialer) Limiter(geo.Region) *RateLimiter { return &d.limiter }

func TestFetchKeepsToTheRateLimit(t *testing.T) {
	fetching(t, 5000, func(t *testing.T, net *memNet, origin *memLog, cfg FetchConfig) {
		const rate = 20_000
		dialer := &limitedDialer{Dialer: net}
		dialer.limiter.Set(rate, 1)
		cfg.Dialer = dialer
		cfg.Codec = None
		cfg.Range = geo.Range{First: 1, Last: 4096}
		began := time.Now()
		var bytes float64
		err := Fetch(t.Context(), cfg, func(entries []entry.Entry) error {
			for _, e := range entries {
				bytes += float64(len(e.Subject) + len(e.Body))
			}
			return nil
		})
		if got := bytes / time.Since(began).Seconds(); err != nil || got > rate || got < rate/3 {
			t.Errorf("%.0f bytes per second: %v", got, err)
		}
	})
}

// A source whose reader has stalled sends only heartbeats, although it has a backlog.
func TestHeartbeatsAloneDoNotMeasureAPath(t *testing.T) {
	s := NewSink(SinkConfig{Log: ordersLog, Credit: 16 << 20, Frame: maxFrame, Heartbeat: time.Second, Pace: new(pace)})
	s.Step(Start{})
	s.Step(Received{&Welcome{Version: Version, From: 1, Codec: "none", Epochs: geo.FirstEpochs(), Feedback: true}})
	beat := &Beat{Head: Head{First: 1, Last: 1000}}
	for second := range 5 {
		s.Step(Received{beat})
		s.Step(BytesReceived{uint64((second + 1) * len(Encode(nil, beat)))})
		s.Step(Tick{time.Duration(second) * time.Second})
	}
	if rate := s.cfg.Pace.rate(); rate != 0 || !s.Streaming() {
		t.Errorf("the path is estimated at %.0f bytes per second; streaming: %v", rate, s.Streaming())
	}
}
