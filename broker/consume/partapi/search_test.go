package partapi

import (
	"errors"
	"slices"
	"testing"

	"geomq/broker/log/part"
	"geomq/broker/log/part/parttest"
	"geomq/broker/store/commitlog"
	"geomq/broker/store/vfs/vfstest"
	"geomq/geo"
	"geomq/geo/entry"
)

func TestSearchSkipsChunksButNotDamage(t *testing.T) {
	log := commitlog.Open(&commitlog.Options{FS: vfstest.New(1)}, "part", commitlog.Config{}, commitlog.State{})
	rare := []geo.Offset{10, 5000, 12_000, 19_999}
	for offset := geo.Offset(1); offset <= 20_000; offset++ {
		e := entry.Entry{Offset: offset, Subject: []byte("common")}
		if slices.Contains(rare, offset) {
			e.Subject = []byte("rare")
		}
		if offset == 15_000 {
			log.Lose(offset)
		}
		log.Append([]entry.Entry{e})
	}
	if err := log.Flush(); err != nil {
		t.Fatal(err)
	}
	search := func(explained knownReasons) (found []geo.Offset, through geo.Offset, err error) {
		store := &parttest.Counting{Store: log.NewReader()}
		local := &Copy{id: geo.CommitLog{Log: "ORDERS"}, store: store, memo: &memo{}}
		page, err := local.searcher(explained).search(&Search{Topics: geo.Topics{"rare"}, Limit: 10})
		if store.Yielded > 4*geo.BlockSize {
			t.Errorf("read %d subjects", store.Yielded)
		}
		for _, e := range page.Entries {
			found = append(found, e.Offset)
		}
		return found, page.Through, err
	}
	found, through, err := search(nil)
	if damage, ok := errors.AsType[*part.DamageError](err); !ok || damage.Offset != 15_000 || through != 14_999 || !slices.Equal(found, rare[:3]) {
		t.Errorf("got %v through %d: %v", found, through, err)
	}
	found, through, err = search(knownReasons{{First: 15_000, Last: 15_000}})
	if err != nil || through != 20_000 || !slices.Equal(found, rare) {
		t.Errorf("with the loss recorded, got %v through %d: %v", found, through, err)
	}
}
