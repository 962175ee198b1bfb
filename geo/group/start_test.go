package group

import (
	"encoding/json"
	"testing"

	"geomq/geo"
)

func TestLatestRequestDecidesTheStart(t *testing.T) {
	g := &Definition{Name: "CACHES", Scope: Everywhere, Life: 3}
	g.StartAt(geo.Moment{Since: 100, Floors: map[string]geo.Floor{
		"ORDERS@us-east": {Offset: 7},
		"ORDERS@eu-west": {Offset: 2, Since: 100},
		"BILLS@us-east":  {Offset: 5},
	}}, []geo.Region{"us-east", "eu-west"})
	g.Starts[g.PartsOf("BILLS", "eu-west")] = Start{Life: 4, Since: 200} // a reset
	for part, want := range map[Part]Start{
		"ORDERS@us-east/eu-west": {Life: 3, Floor: 7},
		"ORDERS@eu-west/us-east": {Life: 3, Floor: 2, Since: 100},
		"ORDERS@tokyo/us-east":   {Life: 3, Since: 100},
		"ORDERS@us-east/tokyo":   {Life: 3, Since: 100},
		"BILLS@us-east/us-east":  {Life: 3, Floor: 5},
		"BILLS@us-east/eu-west":  {Life: 4, Since: 200},
		"BILLS@tokyo/eu-west":    {Life: 4, Since: 200},
	} {
		if got := g.Start(part); got != want {
			t.Errorf("%s starts at %+v, want %+v", part, got, want)
		}
	}
	if got := g.Retry("ORDERS", "us-east").Start("ORDERS-DLQ@us-east/us-east"); got != (Start{Life: 3}) {
		t.Errorf("retries start at %+v", got)
	}
}

func TestDefinitionOfAnEarlierReleaseStartsExactly(t *testing.T) {
	var g Definition
	if err := json.Unmarshal([]byte(`{"scope":"once","life":2,"starts":{"ORDERS@us-east":{"life":2,"floor":9}}}`), &g); err != nil {
		t.Fatal(err)
	}
	for part, want := range map[Part]geo.Floor{"ORDERS@us-east": {Offset: 9}, "ORDERS@tokyo": {}} {
		if got := Begin(g.Start(part), "us-east").Began(g.Start(part)); got != want {
			t.Errorf("%s began at %+v, want %+v", part, got, want)
		}
	}
}

func TestSearchForTheStartIsReplicated(t *testing.T) {
	start := Start{Life: 2, Floor: 5, Since: 100}
	begun := Begin(start, "us-east")
	advanced := begun.Locate(geo.Floor{Offset: 8, Since: 100})
	found := begun.Locate(geo.Floor{Offset: 8})
	older := Progress{Life: 2, Turn: begun.Turn, Done: UpTo(5)}
	for name, test := range map[string]struct {
		progress Progress
		start    Start
		want     geo.Floor
	}{
		"from an older version":     {older, start, geo.Floor{Offset: 5, Since: 100}},
		"before the reset is known": {advanced, Start{Life: 1, Floor: 50}, geo.Floor{Offset: 8, Since: 100}},
		"found in another region":   {advanced.Merge(found), start, geo.Floor{Offset: 8}},
		"after a late update":       {found.Merge(older).Merge(advanced), start, geo.Floor{Offset: 8}},
	} {
		if got := test.progress.Began(test.start); got != test.want {
			t.Errorf("%s: began at %+v, want %+v", name, got, test.want)
		}
	}
	if advanced.Knows(found) {
		t.Error("the end of the search would not be sent to other regions")
	}
}
