package mirror

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/sys"
)

// The test simulates frames that take 2 ms with fast and 4 ms with strong compression, on a path whose bandwidth
// changes.
func TestStrongCompressionWhileNetworkBound(t *testing.T) {
	const ms = time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		out := make(chan *Frame)
		p := packing{activeLinks: new(atomic.Int64), codec: zstdLive, out: out}
		defer p.packer.Close()
		for _, c := range []struct {
			name      string
			path      time.Duration // transfer time per frame
			producers bool
			strong    bool
		}{
			{name: "the processor limits", path: ms},
			{name: "the path limits, but strong packing would", path: 3 * ms},
			{name: "the path limits", path: 10 * ms, strong: true},
			{name: "producers are busy", path: 10 * ms, producers: true},
			{name: "they are calm again", path: 10 * ms, strong: true},
			{name: "the path is only just the limit", path: 5 * ms, strong: true},
			{name: "the path has become wide", path: ms},
		} {
			for start := time.Now(); time.Since(start) < 3*tuningWindow; {
				if c.producers {
					sys.NoteProducerWrite(0)
				}
				time.AfterFunc(c.path, func() { <-out })
				p.packer.Add(&entry.Entry{Offset: geo.Offset(1), Subject: []byte("s")})
				time.Sleep(2 * ms << strongEncoders.busy.Load())
				if err := p.emit(t.Context(), true); err != nil {
					t.Fatal(err)
				}
			}
			if strong := strongEncoders.busy.Load() == 1; strong != c.strong || strong == (fastEncoders.busy.Load() == 1) {
				t.Errorf("%s: %d strong streams and %d fast ones", c.name, strongEncoders.busy.Load(), fastEncoders.busy.Load())
			}
		}
	})
}

// The negotiated codec applies however long the source has waited.
func TestSourceUsesOnlyNegotiatedCodec(t *testing.T) {
	for _, agreed := range []Codec{None, S2, Zstd} {
		if p := (packing{activeLinks: new(atomic.Int64), codec: agreed, tuner: compressionTuner{strong: true}}); p.choose() != agreed {
			t.Errorf("%s was agreed on, and %s is chosen", agreed, p.choose())
		}
	}
}
