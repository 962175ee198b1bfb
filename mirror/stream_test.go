package mirror

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"geomq/geo"
	"geomq/geo/entry"
)

// filled packs the entries of a busy log into n full frames.
func filled(n int, codec ...Codec) (frames []*Frame, entries [][]entry.Entry) {
	var p Packer
	defer p.Close()
	var some []entry.Entry
	for o := geo.Offset(1); len(frames) < n; o++ {
		e := entry.Entry{Offset: o, Time: int64(o) * 1000, Subject: []byte("orders.created"), Body: fmt.Appendf(nil, `{"number":%d,"digest":"%x"}`, o, uint64(o)*0x9e3779b97f4a7c15)}
		if p.Size()+e.Size() > 64<<10 {
			frames, entries, some = append(frames, p.PackFull(codec[len(frames)%len(codec)])), append(entries, some), nil
		}
		p.Add(&e)
		some = append(some, e)
	}
	return frames, entries
}

// A stream continues until the source changes the codec.
func TestConsecutiveFullFramesShareStream(t *testing.T) {
	const first, q, s = shapesFirst, zstdStream, zstdStrong
	frames, entries := filled(7, q, q, s, s, s, q, s)
	shared := new(unpackStream)
	turns := [2]Unpacker{{stream: shared}, {stream: shared}}
	for i, f := range frames {
		if want := []Codec{first, zstdNext, first, zstdNext, zstdNext, first, first}[i]; f.Codec != want {
			t.Errorf("frame %d has %s, not %s", i, f.Codec, want)
		}
		got, err := turns[i%2].Unpack(nil, f)
		if err != nil {
			t.Fatalf("frame %d: %v", i, err)
		}
		if len(got) != len(entries[i]) {
			t.Fatalf("frame %d has %d entries, want %d", i, len(got), len(entries[i]))
		}
		for j := range got {
			if got[j].Offset != entries[i][j].Offset || !bytes.Equal(got[j].Body, entries[i][j].Body) {
				t.Fatalf("entry %d is %+v", j, got[j])
			}
		}
	}
}

func TestCorruptStreamIsRejected(t *testing.T) {
	frames, _ := filled(3, zstdStrong)
	cut := *frames[1]
	cut.Payload = cut.Payload[:len(cut.Payload)/2]
	longer := *frames[1]
	longer.Payload = append(bytes.Clone(longer.Payload), frames[2].Payload...)
	less := *frames[1]
	less.Raw--
	bomb := *frames[1]
	bomb.Raw = MaxRaw
	far := *frames[0]
	far.Payload = bytes.Clone(far.Payload)
	far.Payload[bytes.Index(far.Payload, []byte{0x28, 0xb5})+5] += 1 << 3 // twice the window (RFC 8878, 3.1.1.1.2)
	huge := *frames[1]
	huge.Payload = append([]byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}, huge.Payload...)
	for name, sequence := range map[string][]*Frame{
		"no beginning": {frames[1]}, "cut off": {frames[0], &cut}, "two at once": {frames[0], &longer},
		"longer than it claims": {frames[0], &less}, "a bomb": {frames[0], &bomb},
		"a window that is too large": {&far}, "a vast length in front": {frames[0], &huge},
	} {
		var u Unpacker
		var err error
		for _, f := range sequence {
			_, err = u.Unpack(nil, f)
		}
		if !errors.Is(err, ErrFrame) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// The frame after a run of full frames is standalone, and both sides release the stream's memory.
func TestCaughtUpLinkReleasesWindow(t *testing.T) {
	var p Packer
	var u Unpacker
	for i, pack := range []func(Codec) *Frame{p.PackFull, p.PackFull, p.Pack, p.PackFull, p.Pack} {
		p.Add(&entry.Entry{Offset: geo.Offset(i + 1), Subject: []byte("s"), Body: bytes.Repeat([]byte("more of the same, "), 100)})
		if _, err := u.Unpack(nil, pack(zstdStream)); err != nil {
			t.Fatalf("frame %d: %v", i, err)
		}
	}
	if p.stream.encoder != nil || u.stream.decoder != nil || fastEncoders.busy.Load() != 0 {
		t.Error("a window is kept")
	}
}

// Links beyond the limit send standalone frames.
func TestConcurrentStreamsAreLimited(t *testing.T) {
	var packers [maxStrong + maxFast + 1]Packer
	for i := range packers {
		p := &packers[i]
		defer p.Close()
		p.Add(&entry.Entry{Offset: 1, Subject: []byte("s"), Body: make([]byte, 1000)})
		want := shapesFirst
		if i == maxStrong+maxFast {
			want = Zstd
		}
		if f := p.PackFull(zstdStrong); f.Codec != want {
			t.Fatalf("stream %d: its frame has %s, not %s", i, f.Codec, want)
		}
	}
	if got := [...]int32{strongEncoders.busy.Load(), fastEncoders.busy.Load()}; got != [...]int32{maxStrong, maxFast} {
		t.Errorf("of all streams %d are strong and %d quick", got[0], got[1])
	}
	packers[0].Close()
	last := &packers[maxStrong+maxFast]
	last.Add(&entry.Entry{Offset: 2, Subject: []byte("s"), Body: make([]byte, 1000)})
	if f := last.PackFull(zstdStrong); f.Codec != shapesFirst {
		t.Errorf("a slot is free, and the frame has %s", f.Codec)
	}
}

// Nothing is offered that the sink cannot decompress.
func TestOfferedCodecs(t *testing.T) {
	for _, c := range []struct {
		sink []string
		want string
	}{
		{[]string{"zstd"}, "[zstd-live zstd]"},
		{[]string{"s2", "zstd"}, "[s2 zstd-live zstd]"},
		{[]string{"s2"}, "[s2]"},
		{nil, "[]"},
	} {
		if got := fmt.Sprint(offered(c.sink)); got != c.want {
			t.Errorf("of %v %s are offered, want %s", c.sink, got, c.want)
		}
	}
	for name := range map[string]bool{"": true, "zstd-stream": true, "zstd-strong": true, "zstd-next": true, "shapes-first": true} {
		if _, known := ParseCodec(name); known {
			t.Errorf("%s is a codec to choose", name)
		}
	}
}

// FuzzUnpackStream unpacks two consecutive frames of one stream.
func FuzzUnpackStream(f *testing.F) {
	frames, _ := filled(2, zstdStrong)
	f.Add(frames[0].Count, frames[0].Raw, frames[0].Payload, frames[1].Count, frames[1].Raw, frames[1].Payload)
	f.Add(frames[0].Count, frames[0].Raw, frames[0].Payload, frames[1].Count, uint32(MaxRaw), frames[1].Payload)
	f.Add(frames[0].Count, frames[0].Raw-1, frames[0].Payload, frames[1].Count, frames[1].Raw, frames[1].Payload[:10])
	f.Add(uint32(1), uint32(10), []byte{10, 0x28, 0xb5, 0x2f, 0xfd, 0x00, 0x58}, uint32(1), uint32(1), []byte{1, 0, 0})
	f.Fuzz(func(t *testing.T, count1, raw1 uint32, payload1 []byte, count2, raw2 uint32, payload2 []byte) {
		var u Unpacker
		defer func() { u.stream.end() }()
		for _, frame := range []*Frame{
			{First: 1, Count: count1, Raw: raw1, Codec: shapesFirst, Payload: payload1},
			{First: 1, Count: count2, Raw: raw2, Codec: zstdNext, Payload: payload2},
		} {
			var got []entry.Entry
			var err error
			used := allocated(func() { got, err = u.Unpack(nil, frame) })
			if used > 2*MaxRaw {
				t.Errorf("%d bytes of payload took %d", len(frame.Payload), used)
			}
			if err != nil && (!errors.Is(err, ErrFrame) || len(got) > 0) {
				t.Errorf("%d entries of a damaged frame: %v", len(got), err)
			}
		}
	})
}
