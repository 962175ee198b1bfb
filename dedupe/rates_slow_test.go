//go:build slow

package dedupe

import (
	"runtime"
	"strconv"
	"testing"
	"time"

	"geomq/geo"
)

const (
	perSecond = 2000 // in each of three regions
	lostAfter = 10 * 60 * perSecond
	backAfter = lostAfter + 2*3600*perSecond
	retried   = 3 * perSecond // retry delay of the failed region's clients
)

// busy returns the entry at an offset of a region's log. Each region stores one message per tick. After us-east, whose
// clock is an hour fast, fails, eu-west also stores its clients' messages.
func busy(log geo.CommitLog, offset geo.Offset) Copy {
	tick, key := int(offset), string(log.Origin[:1])+strconv.Itoa(int(offset))
	if log == atWest && tick > lostAfter {
		if tick = lostAfter + (int(offset)-lostAfter+1)/2; (int(offset)-lostAfter)%2 == 0 {
			key = "u" + strconv.Itoa(tick-retried)
		}
	}
	at := noon.Add(time.Duration(tick) * time.Second / perSecond)
	c := Copy{Place: Place{Log: log, Offset: offset}, Key: key, Stored: at, Here: at}
	if log == atEast {
		c.Stored = at.Add(time.Hour)
		if tick > lostAfter {
			c.Here = noon.Add(backAfter * time.Second / perSecond)
		}
	}
	return c
}

// Three regions each store 2,000 messages per second with plain ids. The unreplicated tail of us-east arrives two hours
// later.
func TestSlowPlainKeysAreDeduplicatedAfterTwoHours(t *testing.T) {
	heap := func() uint64 {
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return m.HeapAlloc
	}
	before, began, read, limit := heap(), time.Now(), 0, uint64(0)
	h, next := NewHorizon(HorizonConfig{}), map[geo.CommitLog]geo.Offset{}
	evaluate := func(log geo.CommitLog) Finding {
		next[log]++
		c := busy(log, next[log])
		f := h.Classify(c)
		for ; f.Verdict == Forgotten; f = h.Classify(c) {
			for _, span := range f.Read {
				for o := span.First; o <= span.Last; o++ {
					h.Recall(busy(span.Log, o))
					read++
				}
			}
			h.Recalled()
		}
		return f
	}
	wrong := 0
	for tick := 1; tick <= backAfter; tick++ {
		logs := []geo.CommitLog{atWest, atSouth, atEast}
		if tick > lostAfter {
			logs[2] = atWest
		}
		for _, log := range logs {
			// The first messages of us-east's clients after failover are retries.
			again := log == atWest && tick > lostAfter && tick <= lostAfter+retried && (int(next[log])-lostAfter)%2 == 1
			if f := evaluate(log); (f.Verdict == Repeat) != again || f.Unsure {
				wrong++
			}
		}
		if tick%(600*perSecond) == 0 {
			limit = max(limit, heap()-before)
		}
	}
	took := time.Since(began)
	read, began = 0, time.Now()
	for range retried / 2 {
		if f := evaluate(atEast); f.Verdict != Repeat {
			wrong++
		}
	}
	t.Logf("%.0f million keys, %.0f/s, at most %d MB; the last %d of us-east took %s, for which %d entries were read again",
		float64(h.lookups)/1e6, float64(h.lookups)/took.Seconds(), limit>>20, retried/2, time.Since(began), read)
	if wrong > 0 {
		t.Errorf("%d keys were misclassified", wrong)
	}
	if limit > 120<<20 {
		t.Errorf("used %d MB", limit>>20)
	}
}
