package groups

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/sys"
	"geomq/internal/testkit"
)

func definition(name string, revision uint64) *group.Definition {
	return &group.Definition{
		Name: name, Topic: "orders.>", Scope: group.Once, AckWait: time.Minute, MaxAckPending: 10,
		Life: revision, Revision: revision, Region: "us-east",
	}
}

var billing = PositionKey{Group: "BILLING", Part: "ORDERS@us-east"}

func upTo(o geo.Offset, turn uint64, of geo.Region) group.Progress {
	return group.Progress{Life: 1, Turn: group.Turn{Number: turn, Region: of}, Done: group.UpTo(o)}
}

// syncTo sends all changes from one table to another.
func syncTo(t *testing.T, from, to *Positions, c *Cursor, all bool) (messages int) {
	t.Helper()
	updates, next := from.Update(*c, all)
	for _, n := range updates {
		if _, err := to.Apply(n); err != nil {
			t.Fatal(err)
		}
	}
	*c = next
	return len(updates)
}

func TestChangesAreSentOnce(t *testing.T) {
	us, eu, ap := NewPositions("us-east"), NewPositions("eu-west"), NewPositions("ap-south")
	var toEU, toAP, euToAP Cursor
	us.Report(billing, upTo(5, 0, "us-east"), true, Backlog{Lag: 7})
	if n := syncTo(t, us, eu, &toEU, false) + syncTo(t, us, ap, &toAP, false); n != 2 {
		t.Fatalf("%d messages", n)
	}
	us.Report(billing, upTo(5, 0, "us-east"), true, Backlog{Lag: 7})
	if n := syncTo(t, us, eu, &toEU, false); n != 0 {
		t.Errorf("%d messages without a change", n)
	}
	if n := syncTo(t, eu, ap, &euToAP, false); n != 0 {
		t.Errorf("a received update is relayed in %d messages", n)
	}
	for _, b := range []*Positions{eu, ap} {
		s := b.Share(billing, group.Start{Life: 1}, "us-east")
		if s.Done.Floor() != 5 || s.Lag != 7 || !slices.Equal(s.Members, []geo.Region{"us-east"}) {
			t.Errorf("%s knows %+v", b.self, s)
		}
	}
	us.Report(billing, upTo(9, 0, "us-east"), false, Backlog{Lag: 3})
	syncTo(t, us, eu, &toEU, false)
	if n := syncTo(t, eu, ap, &euToAP, true); n != 1 { // as if us-east could not reach ap-south
		t.Errorf("a relay takes %d messages", n)
	}
	if s := ap.Share(billing, group.Start{Life: 1}, "us-east"); s.Done.Floor() != 9 {
		t.Errorf("state in ap-south: %+v", s)
	}
}

// A large table is transferred in pages.
func TestFullSyncIsPaged(t *testing.T) {
	us, eu := NewPositions("us-east"), NewPositions("eu-west")
	var open []geo.Offset
	for o := geo.Offset(2); o < 8000; o += 2 {
		open = append(open, o)
	}
	for i := range 50 {
		p := upTo(0, 0, "us-east")
		p.Done = group.Except(8000, open)
		us.Report(PositionKey{Group: fmt.Sprint("G", i), Part: "ORDERS@us-east"}, p, true, Backlog{Lag: 1})
	}
	pieces := 0
	for after, more := (*PositionKey)(nil), true; more; pieces++ {
		n, err := eu.Apply(us.Handle(eu.Request(after)))
		if err != nil || len(n.Shares) == 0 {
			t.Fatalf("%d shares, %v", len(n.Shares), err)
		}
		after, more = &n.Shares[len(n.Shares)-1].PositionKey, n.More
	}
	if len(eu.shares) != 50 || pieces < 2 {
		t.Errorf("got %d shares in %d pages", len(eu.shares), pieces)
	}
	if messages, _ := us.Update(Cursor{}, true); len(messages) != pieces {
		t.Errorf("pushing the same table takes %d messages", len(messages))
	}
}

func TestSaveAndLoad(t *testing.T) {
	file := filepath.Join(t.TempDir(), "groups.json")
	b, again := NewPositions("us-east"), NewPositions("us-east")
	if err := b.Load(file); err != nil {
		t.Errorf("no file: %v", err)
	}
	b.Define(definition("BILLING", 1))
	b.Report(billing, upTo(5, 3, "eu-west"), true, Backlog{Lag: 7})
	if err := b.Save(file); err != nil {
		t.Fatal(err)
	}
	if err := again.Load(file); err != nil {
		t.Fatal(err)
	}
	one, _ := json.Marshal(b.Shares("BILLING"))
	other, _ := json.Marshal(again.Shares("BILLING"))
	if string(one) != string(other) || again.Definition("BILLING") == nil {
		t.Errorf("saved %s, loaded %s", one, other)
	}
}

func TestOnlyConcernedWatchersAreSignalled(t *testing.T) {
	pos := NewPositions("us-east")
	first := definition("BILLING", 1)
	changed, stop := pos.watch(func(g *group.Definition) bool { return g.Name == first.Name && g.Topic == first.Topic })
	moved := definition("BILLING", 2)
	moved.Topic = "payments.>"
	for _, step := range []struct {
		what      string
		change    func()
		signalled bool
	}{
		{"another group", func() { pos.Define(definition("AUDIT", 1)) }, false},
		{"its definition", func() { pos.Define(first) }, true},
		{"progress", func() { pos.Report(billing, upTo(5, 0, "us-east"), true, Backlog{}) }, false},
		{"a new assignment", func() { pos.Report(billing, upTo(5, 1, "eu-west"), true, Backlog{}) }, true},
		{"a change to another log's topic", func() { pos.Define(moved) }, true},
		{"a change after stop", func() { stop(); pos.Define(definition("BILLING", 3)) }, false},
	} {
		step.change()
		if got := sys.IsClosed(changed); got != step.signalled {
			t.Errorf("%s: signalled: %t", step.what, got)
		}
	}
}

func TestDeletedGroupLosesItsPositions(t *testing.T) {
	b := NewPositions("us-east")
	b.Define(definition("BILLING", 2))
	b.Report(billing, upTo(5, 0, "us-east"), true, Backlog{Lag: 7})
	gone := definition("BILLING", 3)
	gone.Deleted = true
	b.Define(gone)
	b.Define(definition("BILLING", 1)) // late
	b.Report(billing, upTo(6, 0, "us-east"), true, Backlog{Lag: 6})
	if left := b.Shares("BILLING"); len(left) > 0 || !b.Definition("BILLING").Deleted {
		t.Errorf("got %+v, want none", left)
	}
}

// The order of updates does not matter.
func TestTablesConverge(t *testing.T) {
	random := rand.New(rand.NewPCG(testkit.Seed(t), 0))
	regions := []geo.Region{"ap-south", "eu-west", "us-east"}
	tables, cursors := []*Positions{}, make([]Cursor, 9)
	for _, r := range regions {
		tables = append(tables, NewPositions(r))
	}
	for range 2000 {
		from, to := random.IntN(3), random.IntN(3)
		if from != to {
			syncTo(t, tables[from], tables[to], &cursors[3*from+to], random.IntN(5) == 0)
			continue
		}
		known := tables[from].Share(billing, group.Start{Life: 1}, "us-east").Progress
		known.Done = known.Done.Union(group.Position{{First: geo.Offset(1 + random.IntN(500)), Last: 500}})
		if random.IntN(10) == 0 {
			known.Turn = known.Turn.Next(regions[from])
		}
		tables[from].Report(billing, known, random.IntN(2) == 0, Backlog{Lag: random.Uint64N(3)})
	}
	for range 2 {
		for i := range 9 {
			if i/3 != i%3 {
				syncTo(t, tables[i/3], tables[i%3], &cursors[i], false)
			}
		}
	}
	want, _ := json.Marshal(tables[0].Shares("BILLING"))
	for _, b := range tables[1:] {
		if got, _ := json.Marshal(b.Shares("BILLING")); string(got) != string(want) {
			t.Errorf("%s knows %s, %s knows %s", b.self, got, tables[0].self, want)
		}
	}
}
