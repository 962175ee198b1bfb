package machine

import (
	"maps"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"geomq/geo"
)

// checkIndexes compares the indexed queries with a scan of all leases.
func checkIndexes(t *rapid.T, c *Cursor) {
	offsets := slices.Sorted(maps.Keys(c.leases))
	var floor geo.Offset
	redelivered := 0
	for i, offset := range offsets {
		lease := c.leases[offset]
		if floor == 0 && lease.State != Exhausted {
			floor = offset
		}
		if lease.Deliveries > 1 || lease.State == Exhausted {
			redelivered++
		}
		if got := c.Below(offset); !slices.Equal(got, offsets[:i]) {
			t.Fatalf("%v of %v are below %d", got, offsets, offset)
		}
		if lease.State == InFlight && !slices.Contains(c.timers, timer{c.expiry(lease), offset}) {
			t.Fatalf("offset %d has no timer in %+v", offset, c)
		}
	}
	offset, sequence, ok := c.Floor()
	if offset != floor || sequence != c.leases[floor].Sequence || ok != (floor > 0) || c.Redelivered() != redelivered {
		t.Fatalf("the floor is %d with the sequence %d, and %d are redelivered in %+v", offset, sequence, c.Redelivered(), c)
	}
}

func TestDueQueueKeepsItsOrder(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var q dueQueue
	want := []geo.Offset{}
	for range 20_000 {
		offset := geo.Offset(random.IntN(300))
		if at := slices.Index(want, offset); at >= 0 {
			q.remove(offset)
			want = slices.Delete(want, at, at+1)
		} else {
			q.push(offset)
			want = append(want, offset)
		}
		if !slices.Equal(q.all(), want) || q.len != len(want) || (q.len > 0 && q.first() != want[0]) {
			t.Fatalf("the queue is %+v, want %v", q, want)
		}
	}
}

func TestLeasesExpireOnTimeAfterManyChanges(t *testing.T) {
	const leases = 200
	random := rand.New(rand.NewPCG(1, 2))
	c := New(Settings{AckWait: time.Second})
	for offset := range geo.Offset(leases) {
		c.Deliver(offset+1, start)
	}
	for range 50 * leases {
		c.Nak(geo.Offset(1+random.IntN(leases)), time.Duration(1+random.IntN(20))*time.Second, start)
	}
	if isWasteful(len(c.timers), leases) {
		t.Errorf("%d leases have %d timers", leases, len(c.timers))
	}
	for now := start; now <= start+20*second; now += second {
		c.Expire(now)
		for offset, lease := range c.Leases() {
			if (lease.State == Due) != (c.expiry(lease) <= now) {
				t.Fatalf("at %d, offset %d has the lease %+v", now, offset, lease)
			}
		}
	}
}

// If an expiry, an acknowledgement or a query examined all leases, this would take many minutes.
func TestManyLeasesTakeLinearTime(t *testing.T) {
	limit := time.Now().Add(time.Minute)
	exercise(200_000, func(*Cursor) {}, func() {
		if time.Now().After(limit) {
			t.Fatal("not finished after a minute")
		}
	})
}

func BenchmarkMillionLeases(b *testing.B) {
	const leases = 1_000_000
	var memory runtime.MemStats
	for b.Loop() {
		exercise(leases, func(c *Cursor) {
			runtime.GC()
			runtime.ReadMemStats(&memory)
			runtime.KeepAlive(c)
		}, func() {})
	}
	b.ReportMetric(float64(memory.HeapAlloc)/leases, "B/lease")
}

// exercise delivers n messages and calls full. It then lets them expire one at a time, and acknowledges them from the last to the
// first. It calls step for each of these changes.
func exercise(n int64, full func(*Cursor), step func()) {
	const ackWait = 24 * time.Hour
	c := New(Settings{AckWait: ackWait})
	for i := range n {
		c.Deliver(geo.Offset(i+1), start+i*int64(expiryResolution))
	}
	full(c)
	for i := range n {
		c.Expire(start + int64(ackWait) + i*int64(expiryResolution))
		step()
	}
	for i := range n {
		c.Ack(geo.Offset(n - i))
		c.Floor()
		step()
	}
}
