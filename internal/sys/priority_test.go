package sys

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// peak returns the peak concurrency of ten calls of YieldToProducers.
func peak() int32 {
	var group sync.WaitGroup
	var running, peak atomic.Int32
	for range 10 {
		group.Go(func() {
			YieldToProducers(func() {
				n := running.Add(1)
				for before := peak.Load(); n > before && !peak.CompareAndSwap(before, n); before = peak.Load() {
				}
				time.Sleep(time.Millisecond)
				running.Add(-1)
			})
		})
	}
	group.Wait()
	return peak.Load()
}

func TestLinksAreSerializedWhileProducersAreBusy(t *testing.T) {
	const since = time.Second
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(2 * since) // outlast an earlier run of this test
		if n := peak(); n != 10 {
			t.Errorf("concurrency %d without producers", n)
		}
	})
	NoteProducerWrite(since)
	if n := peak(); n != 1 {
		t.Errorf("concurrency %d while producers are busy", n)
	}
	synctest.Test(t, func(t *testing.T) {
		NoteProducerWrite(since)
		time.Sleep(since + grace - 1)
		if !ProducersBusy() {
			t.Error("the busy period ended early")
		}
		time.Sleep(time.Nanosecond)
		if n := peak(); n != 10 {
			t.Errorf("concurrency %d after the busy period", n)
		}
	})
}
