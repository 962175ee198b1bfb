package groups

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"geomq/internal/admin/api"
)

func TestSlowListingOfDurablesIsSharedAndDoesNotBlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var cache durableCache
		var listings atomic.Int32
		list := func() []api.DurableName {
			n := listings.Add(1)
			time.Sleep(durablesWait * 3 / 2)
			return make([]api.DurableName, n)
		}
		expect := func(when string, want int) {
			t.Helper()
			if names, _ := cache.get(list); len(names) != want {
				t.Errorf("%s: got listing %d, want %d", when, len(names), want)
			}
		}
		expect("during the first listing", 0)
		expect("at its end", 1)
		expect("while it is fresh", 1)
		time.Sleep(durablesTTL + time.Second)
		expect("during the refresh", 1)
		expect("at its end", 2)
	})
}
