package migrate

import (
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/entry"
)

func TestPreflightBlockers(t *testing.T) {
	for want, change := range map[string]func(*preflight){
		"":                     func(*preflight) {},
		"master and slaves":    func(f *preflight) { f.elects = true },
		"has 4 queues":         func(f *preflight) { f.queues = 4 },
		"used offsets up to 7": func(f *preflight) { f.last = 7 },
		"retention: WorkQueue": func(f *preflight) { f.stream.Retention = jetstream.WorkQueuePolicy },
		"retention: Interest":  func(f *preflight) { f.stream.Retention = jetstream.InterestPolicy },
		"is a mirror":          func(f *preflight) { f.stream.Mirror = &jetstream.StreamSource{Name: "A"} },
		"from other streams":   func(f *preflight) { f.stream.Sources = []*jetstream.StreamSource{{Name: "A"}} },
		"no topic for the stream's subjects returns": func(f *preflight) { f.stream.Subjects = []string{"sales.eu", "returns"} },
		"no topic for the stream's subjects >":       func(f *preflight) { f.stream.Subjects = []string{">"} },
		"disk has only 1.0":                          func(f *preflight) { f.state.Bytes, f.free = 2e6, 1e6 },
	} {
		f := preflight{stream: jetstream.StreamConfig{Subjects: []string{"sales.*.eu"}}, log: configs.Log{Name: "SALES", Topics: []geo.Topic{"sales.>"}}, region: "us-east", queues: 1, maxSize: 1 << 20}
		change(&f)
		if got := strings.Join(blockers(f), "; "); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	f := preflight{last: 7, begun: true, stream: jetstream.StreamConfig{MaxConsumers: 1}, state: jetstream.StreamState{Consumers: 1, Bytes: 3e6}, copied: 2e6, free: 1e6}
	if got := blockers(f); len(got) > 0 {
		t.Errorf("a started migration cannot resume: %q", got)
	}
}

// Gaps are found between the entries, and between the log's end and the first entry.
func TestGapsArePreserved(t *testing.T) {
	some := func(offsets ...geo.Offset) (all []entry.Entry) {
		for _, o := range offsets {
			all = append(all, entry.Entry{Offset: o})
		}
		return all
	}
	for want, got := range map[string]geo.Ranges{
		"":            gaps(3, some(4, 5, 6)),
		"1…9":         gaps(0, some(10)),
		"4, 6…7, 9":   gaps(3, some(5, 8, 10)),
		"2000…999999": gaps(1999, some(1_000_000, 1_000_001)),
	} {
		if got.List() != want {
			t.Errorf("gaps = %s, want %s", got.List(), want)
		}
	}
	c := copier{epochs: geo.FirstEpochs()}
	if c.wide(geo.Range{First: 1, Last: geo.BlockSize}) || !c.wide(geo.Range{First: 1, Last: geo.BlockSize + 1}) {
		t.Error("a gap of more than a block begins the second epoch")
	}
	if c.epochs = make(geo.Epochs, 100); c.wide(geo.Range{First: 1, Last: 100 * geo.BlockSize}) {
		t.Error("the table of epochs grows with each small gap")
	}
}

// It resumes at its first unacknowledged message, but never beyond the log.
func TestConsumerResumesAtItsPosition(t *testing.T) {
	c := &jetstream.ConsumerInfo{AckFloor: jetstream.SequenceInfo{Stream: 10}, Delivered: jetstream.SequenceInfo{Stream: 20}, Config: jetstream.ConsumerConfig{AckPolicy: jetstream.AckExplicitPolicy}}
	if got := nextOf(c, 100); got != 11 {
		t.Errorf("the consumer resumes at %d", got)
	}
	if c.Config.AckPolicy = jetstream.AckNonePolicy; nextOf(c, 100) != 21 || nextOf(c, 15) != 16 {
		t.Errorf("a consumer without acknowledgements resumes at %d", nextOf(c, 100))
	}
}

// Another region may already have the entry.
func TestHeaderBlockIsDeterministic(t *testing.T) {
	h := nats.Header{"b": {"2", "1"}, "A": {"x"}, "c": {""}}
	for range 20 {
		if got := string(headerBlock(h)); got != "NATS/1.0\r\nA: x\r\nb: 2\r\nb: 1\r\nc: \r\n\r\n" {
			t.Fatalf("%q", got)
		}
	}
	if headerBlock(nil) != nil {
		t.Error("got headers for a message without any")
	}
}

func TestStateRoundTrip(t *testing.T) {
	s := state{Phase: cutting, From: "nats://old:4222", Stream: "SALES", Created: time.Unix(1, 2).UTC(), Subjects: []string{"sales.>"}}
	got, err := parse(s.String())
	if err != nil || got.String() != s.String() || !got.active() || got.why("SALES") == "" {
		t.Errorf("%v, %v", got, err)
	}
	if none, err := parse(""); err != nil || none.active() || none.String() != "" || none.why("SALES") != "" {
		t.Errorf("%v, %v", none, err)
	}
	if s.Phase = over; s.active() || s.why("SALES") != "" {
		t.Error("a log that has taken over its stream stays closed")
	}
}
