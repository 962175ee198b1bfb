package gossip

import (
	"bytes"
	"errors"
	"math"
	"strings"
	"testing"
	"time"

	"geomq/geo"
)

var full = Node{
	Region:   "us-east",
	Name:     "us-east-1",
	Boot:     "018f3c4e-7b1a-7c3e-9f00-0123456789ab",
	Started:  time.Unix(1_700_000_000, 123_456_789).UTC(),
	NATS:     "nats://10.0.0.1:4222",
	Admin:    "http://10.0.0.1:8300",
	Protocol: 3,
	Version:  "0.1.0",
}

func TestMetaRoundTrip(t *testing.T) {
	bare := Node{Region: "eu", Name: "n", Boot: "b"}
	listener := full
	listener.RocketMQ = "10.0.0.1:9876"
	for _, n := range []Node{full, bare, listener} {
		for _, number := range []uint64{0, 1, maxIncarnation} {
			got, gotNumber, err := decodeMeta(n.member(), encodeMeta(n, number))
			if err != nil || got != n || gotNumber != number {
				t.Errorf("round trip of %v, incarnation %d = %v, incarnation %d, %v", n, number, got, gotNumber, err)
			}
		}
	}
}

// Fields that a later release appends are ignored.
func TestMetaIgnoresTrailingFields(t *testing.T) {
	open := full
	open.Epoch, open.RocketMQ, open.Changes = 300, "10.0.0.1:9876", 2
	got, _, err := decodeMeta(full.member(), append(encodeMeta(open, 1), "more to come"...))
	if err != nil || got != open {
		t.Errorf("got %v, %v", got, err)
	}
}

func TestTruncatedMetaIsRejected(t *testing.T) {
	meta := encodeMeta(full, 1)
	for size := range meta {
		if _, _, err := decodeMeta(full.member(), meta[:size]); !errors.Is(err, errMeta) {
			t.Errorf("the first %d of %d bytes: %v", size, len(meta), err)
		}
	}
}

// Other releases read this layout. Changing it requires a new version.
func TestMetaLayout(t *testing.T) {
	n := Node{Started: time.Unix(0, 300), NATS: "n", Admin: "ad", Version: "ver", Protocol: 2}
	want := []byte("\x01\xac\x02\x02\x07\x01n\x02ad\x03ver")
	if got := encodeMeta(n, 7); !bytes.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	n.RocketMQ = "r:1" // follows the epoch, which is the last field that earlier releases read
	if got, want := encodeMeta(n, 7), append(want, "\x00\x03r:1"...); !bytes.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	n.RocketMQ, n.Changes = "", 5
	if got, want := encodeMeta(n, 7), append(want, "\x00\x00\x05"...); !bytes.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func FuzzMeta(f *testing.F) {
	f.Add(full.member(), encodeMeta(full, 1))
	f.Add("eu/n/b", encodeMeta(Node{}, maxIncarnation))
	f.Add("", []byte{})
	f.Add("a/b/c/d", []byte{metaVersion})
	f.Add("eu/n/b", bytes.Repeat([]byte{0xff}, maxMeta))
	f.Add("eu/n/b", []byte("\x01\x00\x00\x00\xff\x03"))
	f.Fuzz(func(t *testing.T, member string, meta []byte) {
		n, number, err := decodeMeta(member, meta)
		if err != nil {
			if !errors.Is(err, errMeta) || n != (Node{}) {
				t.Fatalf("refused with %v and %v", err, n)
			}
			return
		}
		decoded := n
		decoded.Started = time.Time{} // decoding accepts any start time
		if problems := decoded.problems(); len(problems) > 0 {
			t.Fatalf("%v was accepted: %v", n, problems)
		}
		if n.member() != member {
			t.Fatalf("%q became %q", member, n.member())
		}
		again, numberAgain, err := decodeMeta(n.member(), encodeMeta(n, number))
		if err != nil || again != n || numberAgain != number {
			t.Fatalf("round trip of %v, incarnation %d = %v, incarnation %d, %v", n, number, again, numberAgain, err)
		}
	})
}

func TestOpenNamesEveryProblem(t *testing.T) {
	cfg := config("us-east")
	cfg.Self.Region, cfg.Self.Name, cfg.Self.Boot = "US", "a/b", ""
	cfg.Self.Version, cfg.Self.Protocol = "1\n2", -1
	cfg.Self.Started = time.Unix(0, 0).UTC()
	cfg.Listen, cfg.Advertise, cfg.Join = "7946", "host", []string{"10.0.0.1:7946", "10.0.0.2:x"}
	cfg.Keys = [][]byte{[]byte("short")}
	cfg.Timing.Gossip = 0
	_, err := Open(cfg)
	if !errors.Is(err, ErrConfig) || !errors.Is(err, geo.ErrRegion) {
		t.Fatalf("got %v", err)
	}
	for _, field := range []string{"self.region", "self.name", "self.boot", "self.version", "self.protocol",
		"self.started", "listen:", "advertise:", "join[1]", "key:", "timing:"} {
		if !strings.Contains(err.Error(), field) {
			t.Errorf("the error doesn't name %s:\n%v", field, err)
		}
	}
}

func TestOpenRejectsOversizedMeta(t *testing.T) {
	cfg := config("us-east")
	cfg.Self.Admin = "http://" + strings.Repeat("a", maxMeta)
	_, err := Open(cfg)
	if !errors.Is(err, ErrConfig) || !strings.Contains(err.Error(), "shorten") {
		t.Fatalf("got %v", err)
	}
	// The largest metadata that fits is gossiped intact.
	cfg = config("us-east")
	cfg.Self.Epoch = math.MaxInt64
	cfg.Self.Admin = strings.Repeat("a", maxMeta-len(encodeMeta(cfg.Self, maxIncarnation))+len(cfg.Self.Admin)-1)
	if size := len(encodeMeta(cfg.Self, maxIncarnation)); size != maxMeta {
		t.Fatalf("the test's meta has %d bytes", size)
	}
	a := start(t, cfg)
	b := start(t, seeded("eu-west", a.Addr()))
	awaitIncarnations(t, []*Members{a, b}, a, b)
}

func TestOpenOnTakenPort(t *testing.T) {
	a := start(t, config("us-east"))
	cfg := config("eu-west")
	cfg.Listen = a.Addr()
	if _, err := Open(cfg); !errors.Is(err, ErrListen) {
		t.Fatalf("got %v, want %v", err, ErrListen)
	}
}

// Advertise may be a host name with port 0.
func TestAdvertisedAddressWithTheRealPort(t *testing.T) {
	cfg := config("us-east")
	cfg.Advertise = "localhost:0"
	a := start(t, cfg)
	b := start(t, seeded("eu-west", a.Addr()))
	awaitIncarnations(t, []*Members{a, b}, a, b)
	b.mu.Lock()
	defer b.mu.Unlock()
	if got := b.reached[a.cfg.Self.member()].String(); got != a.Addr() {
		t.Errorf("the others reach it at %s, want %s", got, a.Addr())
	}
}
