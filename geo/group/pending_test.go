package group

import (
	"encoding/json"
	"errors"
	"reflect"
	"testing"
	"time"

	"geomq/geo"
)

func TestCarriedMessagesSurviveEncoding(t *testing.T) {
	now := time.UnixMilli(1_800_000_000_000)
	here := Snapshot{Last: 20, Sequence: 31, Pending: PendingList{{3, 2, now.Add(time.Hour)}, {4, 0, time.Time{}}, {9, 1, now}}}
	want := Progress{Life: 1}.Carry("b", here)
	text, err := json.Marshal(want)
	if err != nil {
		t.Fatal(err)
	}
	var got Progress
	if err := json.Unmarshal(text, &got); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%s was decoded as %+v, %v", text, got, err)
	}
	for _, invalid := range []string{`[1,1]`, `[0,1,0]`, `[5,1,0,-1,1,0]`, `[1,-1,0]`, `{}`} {
		if err := json.Unmarshal([]byte(invalid), new(PendingList)); !errors.Is(err, ErrPosition) {
			t.Errorf("%s: %v", invalid, err)
		}
	}
}

// Messages beyond the limit are not carried, and must not count as acknowledged for that reason.
func TestCarryIsBoundedAndSkipsNothing(t *testing.T) {
	here := Snapshot{Last: 3 * MaxCarried}
	for o := geo.Offset(2); o <= here.Last; o += 2 {
		here.Pending = append(here.Pending, Pending{Offset: o, Deliveries: 1})
	}
	p := Progress{Life: 1}.Carry("b", here)
	if n := len(p.Carried.Pending); n != MaxCarried {
		t.Errorf("%d messages are carried", n)
	}
	if done := p.Done.Union(p.Carried.Done()); !reflect.DeepEqual(done, here.Done()) {
		t.Errorf("%d offsets count as acknowledged, want %d", geo.Ranges(done).Len(), geo.Ranges(here.Done()).Len())
	}
}

func TestCarriedMessagesLastUntilRestored(t *testing.T) {
	carried := Progress{Life: 1}.Carry("b", Snapshot{Last: 1, Pending: PendingList{{Offset: 1, Deliveries: 2}}})
	relayed := carried
	relayed.Carried = nil
	for name, c := range map[string]struct {
		p    Progress
		want bool
	}{
		"an earlier release stored the assignment": {carried.Merge(relayed), true},
		"its relay arrives first":                  {relayed.Merge(carried), true},
		"the next region hands over at once":       {carried.HandOver("c", nil), true},
		"it has restored them":                     {carried.Merge(carried.Restored()), false},
		"a late update follows":                    {carried.Restored().Merge(carried), false},
		"it is declared down":                      {carried.Take("c"), false},
	} {
		if got := c.p.Carried.Active(); got != c.want {
			t.Errorf("%s: active is %t", name, got)
		}
	}
	if relayed.Knows(carried) || carried.Knows(carried.Restored()) {
		t.Error("a change would not be replicated")
	}
}
