package consumers

import (
	"math"
	"slices"
	"testing"

	"geomq/broker/log/part/parttest"
	"geomq/broker/store/commitlog"
	"geomq/broker/store/vfs/vfstest"
	"geomq/geo"
	"geomq/geo/entry"
)

func TestMatchingSkipsChunksAndPassesHoles(t *testing.T) {
	log := commitlog.Open(&commitlog.Options{FS: vfstest.New(1)}, "part", commitlog.Config{}, commitlog.State{})
	rare := []geo.Offset{10, 20, 9000, 19_999}
	for offset := geo.Offset(1); offset <= 20_000; offset++ {
		e := entry.Entry{Offset: offset, Subject: []byte("common")}
		if slices.Contains(rare, offset) {
			e.Subject = []byte("rare")
		}
		log.Append([]entry.Entry{e})
	}
	log.Delete(geo.Ranges{{First: 15, Last: 16}, {First: 1000, Last: 2000}})
	if err := log.Flush(); err != nil {
		t.Fatal(err)
	}
	for limit := 1; limit <= 5; limit++ {
		store := &parttest.Counting{Store: log.NewReader()}
		got, err := findMatching(store, geo.Topics{"rare"}, geo.Range{First: 1, Last: math.MaxInt64}, limit)
		if err != nil || !slices.Equal(got, rare[:min(limit, 4)]) || store.Yielded > 3*geo.BlockSize {
			t.Errorf("limit %d: got %v, %v, from %d subjects", limit, got, err, store.Yielded)
		}
	}
}
