package machine

import (
	"encoding/json"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"geomq/dedupe"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/testkit"
)

const (
	simulatedRegions  = 3
	simulatedMessages = 40
)

// copySimulation has one group on three origins' logs. Each log has every message, in its own order, and each region has a cursor on
// every log. All cursors run at once, as in a partition, and updates between regions are lost, repeated and reordered.
type copySimulation struct {
	t       *testing.T
	random  *rand.Rand
	logs    [simulatedRegions][]int
	parts   [simulatedRegions][simulatedRegions]simulatedPart // by region and origin
	updates []simulatedUpdate
	acked   [simulatedRegions][simulatedMessages]bool // by origin and message
	skips   int
}

type simulatedPart struct {
	cursor   *Cursor
	stored   []byte
	done     group.Position
	evidence dedupe.Evidence
}

type simulatedUpdate struct {
	origin   int
	done     group.Position
	evidence []byte
}

func subjectOf(message int) string { return []string{"orders.even", "orders.odd"}[message%2] }

func TestSkippedCopyHasAnotherThatWasProcessed(t *testing.T) {
	random := rand.New(rand.NewPCG(testkit.Seed(t), 0))
	skips := 0
	for range 100 {
		s := &copySimulation{t: t, random: random}
		for origin := range s.logs {
			s.logs[origin] = random.Perm(simulatedMessages)
			for region := range s.parts {
				c := New(Settings{Topics: geo.Topics{"orders.>"}, AckWait: time.Second})
				s.parts[region][origin] = simulatedPart{cursor: c, stored: c.AppendChanges(nil, "g")}
			}
		}
		for range 1500 {
			s.step(random.IntN(simulatedRegions), random.IntN(simulatedRegions))
		}
		skips += s.skips
	}
	if skips < 100 {
		t.Errorf("only %d copies were skipped", skips)
	}
}

func (s *copySimulation) step(region, origin int) {
	p := &s.parts[region][origin]
	c := p.cursor
	recent := c.Last() - min(geo.Offset(s.random.IntN(3)), c.Last())
	switch n := s.random.IntN(100); {
	case n < 25:
		s.deliver(region, origin)
	case n < 55:
		if _, leased := c.Leases()[recent]; leased {
			c.Ack(recent)
			s.acked[origin][s.logs[origin][recent-1]] = true
		}
	case n < 60: // a header filter
		c.Drop(recent)
	case n < 62: // retention
		c.Skip(min(c.Last()+2, simulatedMessages))
	case n < 64:
		settings := *c.Settings()
		settings.Topics = geo.Topics{[]geo.Topic{"orders.>", "orders.even", "orders.odd"}[s.random.IntN(3)]}
		c.Configure(settings)
	case n < 66: // a failover or a reset
		c.Restore(group.Snapshot{Last: min(p.done.Floor()+geo.Offset(s.random.IntN(3)), simulatedMessages)})
	case n < 72:
		p.stored = c.AppendChanges(p.stored, "g")
	case n < 74: // a crash
		loaded := map[string]*Cursor{}
		if err := Apply(loaded, p.stored); err != nil {
			s.t.Fatal(err)
		}
		p.cursor = loaded["g"]
	case n < 85:
		p.merge(c.done(), dedupe.EvidenceOf(dedupe.Processed{Topics: c.Settings().Topics, Offsets: c.Processed()}))
		encoded, _ := json.Marshal(p.evidence)
		s.updates = append(s.updates, simulatedUpdate{origin, p.done, encoded})
	case len(s.updates) > 0:
		update := s.updates[s.random.IntN(len(s.updates))]
		var evidence dedupe.Evidence
		if err := json.Unmarshal(update.evidence, &evidence); err != nil {
			s.t.Fatal(err)
		}
		s.parts[region][update.origin].merge(update.done, evidence)
	}
}

func (p *simulatedPart) merge(done group.Position, evidence dedupe.Evidence) {
	p.done = p.done.Union(done)
	p.evidence, _ = p.evidence.Combine(evidence, p.done.Floor())
}

func (s *copySimulation) deliver(region, origin int) {
	c := s.parts[region][origin].cursor
	offset := c.Last() + 1
	if offset > simulatedMessages {
		return
	}
	message := s.logs[origin][offset-1]
	if !c.Settings().Topics.Matches(subjectOf(message)) {
		c.Pass(offset)
		return
	}
	c.Track()
	for other, log := range s.logs {
		at := geo.Offset(slices.Index(log, message) + 1)
		if other == origin || !s.parts[region][other].evidence.HasProcessed(at, subjectOf(message)) {
			continue
		}
		if !s.acked[other][message] {
			s.t.Fatalf("region %d skips message %d of origin %d, but no member has acknowledged offset %d of origin %d", region, message, origin, at, other)
		}
		s.skips++
		c.Skip(offset)
		return
	}
	c.Deliver(offset, start)
}

func TestOnlyTheOldestProcessedOffsetsAreForgotten(t *testing.T) {
	const last = 4 * dedupe.MaxRanges
	c := New(Settings{AckWait: time.Second})
	c.Track()
	var evidence dedupe.Evidence
	for offset := geo.Offset(2); offset <= last; offset += 2 {
		c.Skip(offset - 1)
		c.Deliver(offset, start)
		c.Ack(offset)
		if offset%256 == 0 {
			evidence, _ = evidence.Combine(dedupe.EvidenceOf(dedupe.Processed{Offsets: c.Processed()}), offset)
		}
	}
	for _, got := range []group.Position{c.Processed(), evidence.Processed[0].Offsets} {
		if len(got) != dedupe.MaxRanges || got[0].First != last/2+2 || got.Last() != last {
			t.Errorf("%d ranges from %d to %d are left", len(got), got[0].First, got.Last())
		}
	}
}
