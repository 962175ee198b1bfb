package lease

import (
	"runtime"
	"testing"
	"time"
)

func TestBootClockAdvances(t *testing.T) {
	c := BootClock()
	before := c.Now()
	timer := time.NewTimer(20 * time.Millisecond)
	<-timer.C
	if passed := c.Now() - before; passed < 20*time.Millisecond || passed > 10*time.Second {
		t.Errorf("%v have passed", passed)
	}
	if _, fallback := c.(runtimeClock); fallback && runtime.GOOS == "linux" {
		t.Error("there is no CLOCK_BOOTTIME on this Linux")
	}
	if n := testing.AllocsPerRun(100, func() { c.Now() }); n != 0 {
		t.Errorf("a reading makes %v allocations", n)
	}
	for range 1000 {
		now := c.Now()
		if now < before {
			t.Fatalf("the clock went backwards from %v to %v", before, now)
		}
		before = now
	}
}
