package commitlog

import (
	"fmt"
	"slices"
	"testing"

	"geomq/geo"
	"geomq/geo/entry"
)

// Neither the summaries nor a cache of the chunks' subjects can answer these searches.
func TestSearchesForManySubjectsShareTheirReads(t *testing.T) {
	const shops, blocks = 500, 100
	for topic, subject := range map[string]func(shop, order int) string{
		"orders.%d":   func(shop, _ int) string { return fmt.Sprint("orders.", shop) },
		"orders.*.%d": func(shop, order int) string { return fmt.Sprint("orders.", order, ".", shop) },
	} {
		t.Run(topic, func(t *testing.T) {
			o, files := newObserved(t, Config{})
			o.options = &Options{FS: files, Cache: NewCache(5 << 20)}
			must(t, o.open())
			for i := range blocks * geo.BlockSize {
				o.Append([]entry.Entry{{Offset: geo.Offset(i + 1), Subject: []byte(subject(i%shops, i))}})
			}
			must(t, o.checkpoint())
			files.reads.Store(0)

			for shop := range 50 {
				var want []geo.Offset
				for offset := geo.Offset(shop + 1); offset <= o.Last(); offset += shops {
					want = append(want, offset)
				}
				topics := geo.Topics{geo.Topic(fmt.Sprintf(topic, shop))}
				if n, _, err := o.reader.Count(topics, 0); err != nil || n != uint64(len(want)) {
					t.Fatalf("counted %d entries of %s, want %d: %v", n, topics, len(want), err)
				}
				found, err := o.reader.Matching(topics, everything, 1000)
				if err != nil || !slices.Equal(found.Offsets, geo.RangesOf(want)) {
					t.Fatalf("found %v for %s: %v", found.Offsets, topics, err)
				}
			}
			if n := files.reads.Load(); n > 10*blocks {
				t.Errorf("100 searches have read %d times from %d chunks", n, blocks)
			}
		})
	}
}

func TestIndexedSearchesFollowChangesOfTheLog(t *testing.T) {
	o := newSmall(t, Config{})
	o.options.SegmentBytes = 1 << 20
	o.options.ChunkBytes = 16 << 10
	o.options.Cache = NewCache(64 << 20)
	o.variety = 1000
	must(t, o.open())
	for _, change := range []func(){
		func() { o.append(o.newEntries(2000)) },
		func() { o.delete(geo.Ranges{{First: 5, Last: 9}, {First: 300, Last: 900}, {First: 1500, Last: 1500}}) },
		func() { o.trim(100) },
		func() { o.skip(9e9) }, // the offsets of an index have 32 bits
		func() { o.append(o.newEntries(2000)) },
		func() {
			damaged := o.storedChunks(t)[6]
			o.flip(damaged.file, damaged.position+damaged.size-1)
			_, _, err := o.Verify(damaged.Covers)
			must(t, err)
			o.damage(damaged.Covers)
		},
	} {
		change()
		must(t, o.checkpoint())
		for range 10 {
			must(t, o.model.CheckSearches(o.reader, o.random))
		}
	}
	for key := range o.options.Cache.items {
		if key.detail < -1 {
			return
		}
	}
	t.Error("no run of several chunks has an index")
}

func TestMatchingEndsAfterABoundedSearch(t *testing.T) {
	o := newSmall(t, Config{})
	o.options.ChunkBytes = 0
	must(t, o.open())
	for offset := range geo.Offset(2 * maxExamined) {
		o.Append([]entry.Entry{{Offset: offset + 1, Subject: []byte("common")}}) // the tail has no summaries
	}
	found, err := o.reader.Matching(geo.Topics{"rare"}, everything, 1)
	if err != nil || found.Through == 0 || found.Through > maxExamined {
		t.Errorf("the search has ended at offset %d: %v", found.Through, err)
	}
}
