package sequence

import (
	"errors"
	"fmt"
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"geomq/geo"
)

// drawIndex prefers the indexes at the ends of blocks.
func drawIndex(t *rapid.T) uint64 {
	block := rapid.Uint64Range(2, maxIndex/indexesPerBlock-2).Draw(t, "block")
	return block*indexesPerBlock + rapid.Uint64Range(0, 4).Draw(t, "distance") - 2
}

func TestNextNumberResolvesToTheNextIndex(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		slot := rapid.Uint64Range(0, numSlots-1).Draw(t, "slot")
		index := drawIndex(t)
		number := numberAt(slot, index)
		for step := range uint64(2) {
			if gotSlot, gotIndex := split(number + step); gotSlot != slot || gotIndex != index+step {
				t.Fatalf("%d has slot %d and index %d", number+step, gotSlot, gotIndex)
			}
		}
		other := rapid.Uint64Range(0, numSlots-1).Draw(t, "other slot")
		first := firstIndexFrom(other, number+1)
		if numberAt(other, first) <= number || numberAt(other, first-1) > number {
			t.Fatalf("%d is not the first number after %d in slot %d", numberAt(other, first), number, other)
		}
	})
	if highest := numberAt(numSlots-1, maxIndex-1); highest >= 1<<53 {
		t.Errorf("the highest number is %d", highest)
	}
}

func TestAddedRegionsGetDifferentSlots(t *testing.T) {
	var regions []geo.Region
	owners := map[uint64]geo.Region{}
	for i := range 64 {
		region := geo.Region(fmt.Sprint("region-", i))
		regions = append(regions, region)
		slot, ok := chooseSlot(region, regions)
		if !ok || owners[slot] != "" {
			t.Fatalf("%s has slot %d (%t), which %q has too", region, slot, ok, owners[slot])
		}
		owners[slot] = region
	}
}

func TestRecordEncoding(t *testing.T) {
	east := geo.CommitLog{Log: simLog, Queue: geo.SoleQueue, Origin: "us-east"}
	west := geo.CommitLog{Log: simLog, Queue: 3, Origin: "eu-west"}
	record := Record{Offset: 9, Generation: 7, From: Position{east: 300, west: 0}, Runs: []Run{{east, 1}, {west, 2}}}
	const stored = "\x01\x07\x02\x07eu-west\x04\x00\x07us-east\x00\xac\x02\x01\x01\x00\x02"
	if got := string(record.Encode()); got != stored {
		t.Errorf("encoded as %q", got)
	}
	if got, err := DecodeRecord(simLog, 9, []byte(stored)); err != nil || !reflect.DeepEqual(got, record) {
		t.Errorf("decoded as %v, %v", got, err)
	}
	for _, invalid := range []string{"", "\x02\x07\x00", stored[:6], stored[:len(stored)-1], stored + "\x02\x01"} {
		if _, err := DecodeRecord(simLog, 9, []byte(invalid)); !errors.Is(err, ErrRecord) {
			t.Errorf("decoding %q: %v", invalid, err)
		}
	}
}
