package geo

import (
	"errors"
	"fmt"
	"testing"

	"pgregory.net/rapid"
)

func TestEveryOffsetLiesInItsBlock(t *testing.T) {
	for o, want := range map[Offset]Block{1: 0, 1024: 0, 1025: 1, 2048: 1, 2049: 2} {
		if got := BlockOf(o); got != want {
			t.Errorf("offset %d is in block %d, want %d", o, got, want)
		}
	}
	rapid.Check(t, func(t *rapid.T) {
		o := Offset(rapid.Uint64Range(1, 1<<62).Draw(t, "offset"))
		b := BlockOf(o)
		r := b.Range()
		if !r.Contains(o) || r.Len() != BlockSize || BlockOf(r.First) != b || BlockOf(r.Last) != b || BlockOf(r.Last+1) != b+1 {
			t.Fatalf("offset %d, block %d, %s", o, b, r)
		}
	})
}

func TestRanges(t *testing.T) {
	for _, c := range []struct {
		r    Range
		len  uint64
		text string
	}{
		{Range{5, 9}, 5, "5…9"}, {Range{5, 5}, 1, "5"}, {Range{6, 5}, 0, "none"}, {Range{1, 0}, 0, "none"}, {Extent{First: 3, Last: 2}.Range(), 0, "none"},
	} {
		if c.r.Len() != c.len || c.r.String() != c.text {
			t.Errorf("%+v: %d, %s", c.r, c.r.Len(), c.r)
		}
	}
	if got := (Range{1, 10}).Intersect(Range{5, 20}); got != (Range{5, 10}) {
		t.Errorf("intersection %v", got)
	}
	if got := (Range{1, 4}).Intersect(Range{5, 20}); got.Len() != 0 || got.Contains(4) || got.Contains(5) {
		t.Errorf("intersection %v", got)
	}
}

func TestEpochTables(t *testing.T) {
	table, err := ParseEpochs("1:0:1,2:100:20000,5:20005:40000")
	if err != nil {
		t.Fatal(err)
	}
	for o, want := range map[Offset]uint64{0: 0, 1: 1, 100: 1, 101: 0, 19999: 0, 20000: 2, 20005: 2, 20006: 0, 40000: 5, 1 << 40: 5} {
		if got := table.At(o); got != want {
			t.Errorf("offset %d belongs to epoch %d, want %d", o, got, want)
		}
	}
	for r, want := range map[Range]uint64{{99, 100}: 1, {99, 20000}: 2, {100, 19999}: 0, {150, 20001}: 2, {20000, 40009}: 15, {7, 7}: 0, {9, 7}: 0} {
		if got := table.Between(r.First, r.Last); got != want {
			t.Errorf("%d offsets after %d through %d have entries, want %d", got, r.First, r.Last, want)
		}
	}
	if again, err := ParseEpochs(table.String()); err != nil || again.String() != table.String() {
		t.Errorf("%s: %v", again, err)
	}
	if !table.Extends(table[:2]) || !table.Extends(nil) || table[:2].Extends(table) || table.Extends(Epochs{{Number: 1, First: 2}}) {
		t.Error("Extends")
	}
	if table.Latest().Number != 5 || (Epochs{}).Latest() != (Epoch{}) || (Epochs{}).At(7) != 0 {
		t.Error("Latest")
	}
	if err := FirstEpochs().Validate(); err != nil {
		t.Error(err)
	}
}

func TestEpochGenerations(t *testing.T) {
	table, err := ParseEpochs("1:0:1,2:10:11:1:0:1,7:20:500,8:510:511:3:2:1")
	if err != nil || table.Generation() != 3 || len(table.Skipped()) != 1 {
		t.Fatalf("%v, %v: generation %d, skipped %v", table, err, table.Generation(), table.Skipped())
	}
	if again, err := ParseEpochs(table.String()); err != nil || again.String() != table.String() {
		t.Errorf("%s: %v", again, err)
	}
	for o, want := range map[Offset]uint64{1: 0, 10: 0, 11: 1, 500: 1, 510: 1, 511: 3, 9999: 3} {
		if got := table.GenerationAt(o); got != want {
			t.Errorf("offset %d belongs to generation %d, want %d", o, got, want)
		}
	}
	c := CommitLog{Log: "ORDERS", Queue: 1, Origin: "us-east"}
	for o, want := range map[Offset]string{10: "[]", 11: "[ORDERS@us-east]", 511: "[ORDERS-0@us-east ORDERS-1@us-east ORDERS@us-east]"} {
		if got := fmt.Sprint(table.Former(c, o)); got != want {
			t.Errorf("before the entry at %d the log had %s, want %s", o, got, want)
		}
	}
	for generation, want := range map[uint64]Offset{0: 1, 1: 11, 2: 511, 3: 511, 4: 0} {
		if got, ok := table.Begin(generation); got != want || ok != (want > 0) {
			t.Errorf("generation %d begins at %d, %v, want %d", generation, got, ok, want)
		}
	}
}

func TestParseEpochsRejectsInvalidTables(t *testing.T) {
	for _, bad := range []string{"", "1:0", "a:0:1", "1:0:0", "0:0:1", "1:5:5", "1:0:1,1:5:6", "2:0:1,1:5:6", "1:9:10,2:3:20", "1:0:1,", "1:0:-1", "1:0:18446744073709551616", "1:0:1,2:5:6:2:0:1,3:8:9:2:0:1", "1:0:1:1:1", "1:0:1:1:65:0", "1:0:1:1:1:2", "1:0:1:0:0:1"} {
		if table, err := ParseEpochs(bad); !errors.Is(err, ErrEpochs) {
			t.Errorf("%q: %v, %v", bad, table, err)
		}
	}
}

func FuzzParseEpochs(f *testing.F) {
	f.Add("1:0:1,2:100:20000")
	f.Add("1:18446744073709551615:0")
	f.Fuzz(func(t *testing.T, text string) {
		table, err := ParseEpochs(text)
		if err != nil {
			return
		}
		if again, err := ParseEpochs(table.String()); err != nil || !again.Extends(table) || !table.Extends(again) {
			t.Errorf("%q becomes %q (%v)", text, again, err)
		}
	})
}

func TestEpochsAreDescribedInWords(t *testing.T) {
	for stored, want := range map[string]string{
		"1:0:1,2:20:500":             "[1 at offsets 1…20, 2 from offset 500]",
		"1:0:1,1799150233:0:2:1:0:1": "[1 empty at offset 1, 1799150233 from offset 2 with queue layout 1]",
	} {
		table, err := ParseEpochs(stored)
		if err != nil || table.Describe() != want || table.String() != stored {
			t.Errorf("%s is described as %s, and stored as %s: %v", stored, table.Describe(), table, err)
		}
	}
}
