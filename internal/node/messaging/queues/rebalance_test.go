package queues

import (
	"fmt"
	"testing"

	"geomq/geo"
)

// After a broker is added, the load is even, each queue keeps its number of copies on distinct brokers, and no copy
// moves twice.
func TestBalanceAfterAddingABroker(t *testing.T) {
	t.Parallel()
	for _, copies := range []int{1, 3, 5} {
		for old := copies; old < 9; old++ {
			for queues := range 20 {
				placement, brokers := map[geo.CommitLog][]string{}, []string{"new"}
				for b := range old {
					brokers = append(brokers, fmt.Sprint("old", b))
				}
				for q := range queues {
					for c := range copies {
						id := geo.CommitLog{Log: "ORDERS", Queue: geo.Queue(q), Origin: "us-east"}
						placement[id] = append(placement[id], fmt.Sprint("old", (q+c)%old))
					}
				}
				load, before := map[string]int{}, map[string]int{}
				for _, holders := range placement {
					for _, k := range holders {
						before[k]++
					}
				}
				moves := balance(placement, brokers)
				for id, holders := range placement {
					on := map[string]bool{}
					for _, k := range holders {
						on[k] = true
						load[k]++
					}
					if len(on) != copies {
						t.Fatalf("%s is on %v", id, holders)
					}
				}
				got := 0
				for _, b := range brokers {
					got += max(0, load[b]-before[b])
					if least := queues * copies / len(brokers); load[b] < least || load[b] > least+1 {
						t.Errorf("%d copies of %d queues: brokers keep %v", copies, queues, load)
					}
				}
				if len(moves) != got {
					t.Errorf("moved %d copies, want %d", len(moves), got)
				}
			}
		}
	}
}
