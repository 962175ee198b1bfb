package mirror

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"geomq/geo"
)

// An origin that lost its deletion records gets all of them back, over several pages and including one of maximum size.
func TestQueryDeletionsReturnsAllPages(t *testing.T) {
	log := newMemLog(1)
	log.publish(rand.New(rand.NewPCG(1, 1)), 3*geo.BlockSize)
	whole := geo.Block(1).Range()
	var long []geo.Offset
	for o := whole.First; o <= whole.Last; o++ {
		long = append(long, o)
	}
	log.withdraw(true, 3, 4)
	log.withdraw(true, long...)
	for o := 2*geo.Offset(geo.BlockSize) + 1; o < 2*geo.BlockSize+400; o++ {
		log.withdraw(true, o)
	}
	querier := direct{sources: sourcesOf(log)}
	state, _, err := QueryHolder(t.Context(), querier, "us-east", ordersLog, "eu-west")
	if err != nil || state.Deletions != uint64(len(log.deletions)) || len(state.Deleted) != 0 {
		t.Fatalf("the holder reports %d deletions and sends %d unrequested: %v", state.Deletions, len(state.Deleted), err)
	}
	var got []geo.Deletion
	for last := uint64(1); uint64(len(got)) < last; {
		var some []geo.Deletion
		if some, last, err = QueryDeletions(t.Context(), querier, "us-east", ordersLog, "eu-west", uint64(len(got))); err != nil || len(some) == 0 {
			t.Fatalf("after %d of %d: %v", len(got), last, err)
		}
		got = append(got, some...)
	}
	for i := range log.deletions {
		if *deletionSum(&got[i]) != *deletionSum(&log.deletions[i]) {
			t.Fatalf("deletion %d = %+v", i+1, got[i])
		}
	}
	if some, last, err := QueryDeletions(t.Context(), querier, "us-east", ordersLog, "eu-west", 1000); err != nil || len(some) != 0 || last != uint64(len(got)) {
		t.Errorf("after the last: %v, %d, %v", some, last, err)
	}
	garbled := direct{answer: func([]byte) ([]byte, error) {
		return []byte(`{"region":"us-east","exists":true,"origin":true,"deletions":1,"deleted":["AAAA"],"extent":{"first":1,"last":5,"epochs":[{"number":1,"first":1}]}}`), nil
	}}
	if _, _, err := QueryDeletions(t.Context(), garbled, "us-east", ordersLog, "eu-west", 0); err == nil {
		t.Error("an invalid deletion was accepted")
	}
}

// If an origin lost a deletion and reused its number, the link halts and the replica is unchanged.
func TestConflictingDeletionNumberHaltsLink(t *testing.T) {
	inWorld(t, func(w *world) {
		w.origin.publish(w.rand, 100)
		w.origin.withdraw(true, 7)
		w.origin.withdraw(true, 40)
	}, func(w *world) {
		w.matched()
		w.stopLink()
		<-w.linkDone
		w.origin.change(func() { w.origin.deletions = w.origin.deletions[:1] })
		w.origin.withdraw(true, 50)
		w.origin.withdraw(true, 60)
		w.startLink()
		s := w.halted(CauseConflict)
		if !strings.Contains(s.Reason, "deletion 2 of ORDERS@us-east") {
			t.Errorf("the link halts with %q", s.Reason)
		}
		if w.replica().at(50).Subject == nil {
			t.Error("the conflicting deletion was executed")
		}
		// The reason is excluded from the comparison, because links truncate it.
		w.origin.change(func() {
			w.origin.deletions = w.replica().deletions[:2:2]
			w.origin.deletions[1].Reason = strings.Repeat("x", 3000)
		})
		w.within(10*time.Second, func() string {
			if s := w.link.Status(); s.State != StateStreaming {
				return s.Reason
			}
			return ""
		})
	})
}
