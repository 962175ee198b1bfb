package engine

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyALastingQueueIsAShortage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var queued bool
		g := &cpuGauge{isQueued: func() bool { return queued }}
		for n := range 99 {
			queued = n%3 == 0
			if g.IsShort() || g.IsSpare() {
				t.Fatalf("at sample %d of a moderate load, the CPU is short or spare", n)
			}
		}
		queued = true
		for range 4 {
			g.IsShort()
		}
		queued = false
		if !g.IsShort() || g.IsSpare() {
			t.Error("a lasting queue is no shortage")
		}
		time.Sleep(calmTime)
		if !g.IsSpare() || g.IsShort() {
			t.Error("the shortage has not ended")
		}
	})
}
