package mirror

import (
	"bufio"
	"compress/gzip"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"reflect"
	"strings"
	"testing"

	"geomq/geo"
	"geomq/geo/entry"
)

// events names a file of real events for measurements. Synthetic events are used if neither the flag nor GEOMQ_EVENTS
// is set.
var events = flag.String("events", os.Getenv("GEOMQ_EVENTS"), "NDJSON file, gzip, of events with a field page")

// wireGoals are bytes per real event.
var wireGoals = map[Codec]float64{zstdStrong: 54, zstdStream: 62}

var allWays = []Codec{zstdStrong, zstdStream, None, S2, Zstd}

// realEvents returns the file's lines as entries, or nil if there is no file.
func realEvents(t testing.TB) []entry.Entry {
	t.Helper()
	if *events == "" {
		return nil
	}
	file, err := os.Open(*events)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	unzipped, err := gzip.NewReader(file)
	if err != nil {
		t.Fatal(err)
	}
	var entries []entry.Entry
	lines := bufio.NewScanner(unzipped)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		var fields struct {
			Page string `json:"page"`
		}
		if err := json.Unmarshal(lines.Bytes(), &fields); err != nil {
			t.Fatal(err)
		}
		entries = append(entries, event(len(entries), fields.Page, lines.Text()))
	}
	if err := lines.Err(); err != nil {
		t.Fatal(err)
	}
	return spaced(entries)
}

func event(i int, page, line string) entry.Entry {
	token := strings.NewReplacer(" ", "_", ".", "_", "*", "_", ">", "_").Replace(page)
	return entry.Entry{Offset: geo.Offset(i + 1), Subject: []byte("orders.created." + token),
		Header: fmt.Appendf(nil, "NATS/1.0\r\nNats-Msg-Id: 0123456789abcdef-%d\r\n\r\n", i), Body: []byte(line)}
}

// spaced gives entries the origin times of a busy log: 5 to 50 µs apart.
func spaced(entries []entry.Entry) []entry.Entry {
	r := rand.New(rand.NewPCG(1, 1))
	now := int64(1_700_000_000_000_000_000)
	for i := range entries {
		now += 5_000 + r.Int64N(45_000)
		entries[i].Time = now
	}
	return entries
}

func syntheticEvents() []entry.Entry {
	r := rand.New(rand.NewPCG(7, 7))
	var entries []entry.Entry
	for i := range 20_000 {
		page := fmt.Sprintf("page_%d", r.IntN(5000))
		entries = append(entries, event(i, page, fmt.Sprintf(`{"page":%q,"user":"user %x","added":%d,"deleted":%d,"comment":"%x","isRobot":%t}`,
			page, r.Uint32(), r.IntN(3000), r.IntN(100), random(r, 40), r.IntN(2) == 0)))
	}
	return spaced(entries)
}

// pack builds frames like a source that is catching up.
func pack(entries []entry.Entry, as Codec) (frames []*Frame) {
	var p Packer
	defer p.Close()
	for i := range entries {
		if p.Count() > 0 && (p.Count() == MaxEntries || p.Size()+entries[i].Size() > maxFrame) {
			frames = append(frames, p.PackFull(as))
		}
		p.Add(&entries[i])
	}
	return append(frames, p.Pack(as))
}

func TestRealEventsAreSmallOnTheWire(t *testing.T) {
	if testing.Short() {
		t.Skip("-short: a single goroutine has no races")
	}
	entries := realEvents(t)
	if entries == nil {
		t.Skip("GEOMQ_EVENTS is not set")
	}
	for _, as := range allWays {
		each := onTheWire(t, entries, as)
		if goal, set := wireGoals[as]; set && each > goal {
			t.Errorf("%s: %.1f bytes per event, at most %.0f are wanted", as, each, goal)
		}
	}
}

// TestSyntheticEventsAreSmallOnTheWire detects a less compact layout. Each event has a random comment of 40 bytes in
// hexadecimal, and about 40 more incompressible bytes.
func TestSyntheticEventsAreSmallOnTheWire(t *testing.T) {
	const limit = 72
	entries := syntheticEvents()
	if each := onTheWire(t, entries, zstdStream); each > limit {
		t.Errorf("%.1f bytes per event, at most %d are wanted", each, limit)
	}
}

// onTheWire returns the wire bytes per entry, and checks that the entries round-trip.
func onTheWire(t *testing.T, entries []entry.Entry, as Codec) float64 {
	t.Helper()
	var u Unpacker
	wire := 0
	for _, f := range pack(entries, as) {
		wire += len(Encode(nil, f))
		got, err := u.Unpack(nil, f)
		if err != nil || !reflect.DeepEqual(got, entries[f.First-1:f.Last()]) {
			t.Fatalf("%s: the frame from offset %d on has other entries: %v", as, f.First, err)
		}
	}
	each := float64(wire) / float64(len(entries))
	t.Logf("%s: %.1f bytes per event", as, each)
	return each
}

func BenchmarkPack(b *testing.B) { benchmark(b, true) }

func BenchmarkUnpack(b *testing.B) { benchmark(b, false) }

func benchmark(b *testing.B, packing bool) {
	entries := realEvents(b)
	if entries == nil {
		entries = syntheticEvents()
	}
	for _, as := range allWays {
		b.Run(as.String(), func(b *testing.B) {
			frames, raw := pack(entries, as), 0
			for _, f := range frames {
				raw += int(f.Raw)
			}
			b.SetBytes(int64(raw))
			b.ReportAllocs()
			var u Unpacker
			var into []entry.Entry
			for b.Loop() {
				if packing {
					pack(entries, as)
					continue
				}
				for _, f := range frames {
					var err error
					if into, err = u.Unpack(into[:0], f); err != nil {
						b.Fatal(err)
					}
				}
			}
			b.ReportMetric(float64(len(entries))*float64(b.N)/b.Elapsed().Seconds(), "entries/s")
		})
	}
}
