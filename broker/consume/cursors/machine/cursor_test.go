package machine

import (
	"maps"
	"reflect"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"geomq/geo"
	"geomq/geo/group"
)

const (
	start  = int64(1e18)
	second = int64(time.Second)
)

func TestBackoffEndsInExhaustion(t *testing.T) {
	c := New(Settings{AckWait: time.Second, Backoff: []time.Duration{time.Second, 5 * time.Second}, MaxDeliver: 3, MaxAckPending: 1})
	now := start
	for _, wait := range []int64{second, 5 * second, 5 * second} {
		c.Deliver(7, now)
		c.Expire(now + wait - 1)
		if c.Leases()[7].State != InFlight || c.Admits(8) {
			t.Fatalf("just before %s have passed, the lease is %+v", time.Duration(wait), c.Leases()[7])
		}
		now += wait
		c.Expire(now)
		if c.Leases()[7].State == InFlight {
			t.Fatalf("the lease has not expired after %s", time.Duration(wait))
		}
	}
	if got := c.TakeExhausted(); !slices.Equal(got, []geo.Offset{7}) || !c.Admits(8) {
		t.Errorf("the exhausted offsets are %v, and %d are open", got, c.Open())
	}
	if s := c.Snapshot(); s.Done().Contains(7) {
		t.Error("the message counts as done before it has a dead letter")
	}
}

// The released Go clients subtract the difference between the backoff step and the ack wait from their delay.
func TestNakDelayIsRelativeToAckWait(t *testing.T) {
	c := New(Settings{AckWait: time.Second, Backoff: []time.Duration{time.Second, 10 * time.Second}})
	c.Deliver(1, start)
	c.Nak(1, 0, start)
	c.Deliver(1, start)
	for _, delay := range []time.Duration{3 * time.Second, -4 * time.Second} {
		c.Nak(1, delay, start)
		lease := c.Leases()[1]
		if got := time.Duration(c.expiry(lease) - start); lease.State != InFlight || got != 9*time.Second+delay {
			t.Errorf("with the delay %s, the lease has state %d and ends after %s", delay, lease.State, got)
		}
	}
}

func TestLimitStopsOnlyFirstDeliveries(t *testing.T) {
	c := New(Settings{AckWait: time.Second, Limit: 5})
	if !c.Admits(5) || c.Admits(6) {
		t.Fatal("the limit is not exact")
	}
	c.Deliver(5, start)
	c.Nak(5, 0, start)
	if offset, _ := c.NextDue(); offset != 5 {
		t.Error("the message at the limit is not redelivered")
	}
}

// A cursor takes random steps. A copy that only sees its batches must stay equal, and no message may be forgotten.
func TestBatchesReproduceTheCursor(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := New(Settings{AckWait: time.Second, MaxDeliver: 3, MaxAckPending: 6})
		stored := map[string]*Cursor{}
		unacked := map[geo.Offset]uint64{} // the deliveries of each message
		now := start
		some := func(t *rapid.T) geo.Offset {
			return geo.Offset(rapid.Uint64Range(1, uint64(c.Last())+2).Draw(t, "offset"))
		}
		t.Repeat(map[string]func(*rapid.T){
			"deliver": func(t *rapid.T) {
				offset, due := c.NextDue()
				if !due {
					offset = c.Last() + geo.Offset(rapid.IntRange(1, 2).Draw(t, "step"))
				}
				if due || c.Admits(offset) {
					c.Deliver(offset, now)
					unacked[offset]++
				}
			},
			"ack": func(t *rapid.T) {
				offset := some(t)
				c.Ack(offset)
				delete(unacked, offset)
			},
			"return": func(t *rapid.T) {
				if offset := some(t); c.Leases()[offset].State == InFlight && unacked[offset] > 0 {
					c.Return(offset, unacked[offset])
					c.Return(offset, unacked[offset]) // a repetition has no effect
					unacked[offset]--
				}
			},
			"nak":      func(t *rapid.T) { c.Nak(some(t), time.Duration(rapid.Int64Range(0, 2).Draw(t, "delay")*second), now) },
			"extend":   func(t *rapid.T) { c.Extend(some(t), now) },
			"handover": func(*rapid.T) { c.Restore(c.Snapshot()) },
			"waiters":  func(t *rapid.T) { c.SetWaiters(rapid.SliceOfN(rapid.String(), 1, 2).Draw(t, "inboxes")) },
			"configure": func(t *rapid.T) {
				settings := *c.Settings()
				settings.MaxDeliver = rapid.IntRange(0, 3).Draw(t, "limit")
				settings.AckWait = time.Duration(rapid.Int64Range(1, 2).Draw(t, "wait") * second)
				c.Configure(settings)
			},
			"wait": func(*rapid.T) {
				now += second / 2
				c.Expire(now)
			},
			"write": func(t *rapid.T) {
				if err := Apply(stored, c.AppendChanges(nil, "billing")); err != nil {
					t.Fatal(err)
				}
				got := stored["billing"]
				same := got.last == c.last && got.sequence == c.sequence && maps.Equal(got.leases, c.leases)
				if !same || !reflect.DeepEqual(got.settings, c.settings) || !slices.Equal(got.waiters, c.waiters) {
					t.Fatalf("stored %+v, want %+v", got, c)
				}
				checkLeases(t, got, unacked)
			},
			"": func(t *rapid.T) { checkLeases(t, c, unacked) },
		})
	})
}

// checkLeases fails unless each unacknowledged message has its count, and will be redelivered or become a dead letter.
func checkLeases(t *rapid.T, c *Cursor, unacked map[geo.Offset]uint64) {
	states := map[State]int{}
	holes := slices.DeleteFunc(slices.Clone(c.holes), func(o geo.Offset) bool { return !c.leases[o].isHole() })
	if len(holes) != c.holeCount || !slices.IsSorted(holes) || (len(c.holes) > 0 && !slices.Contains(holes, c.holes[0])) {
		t.Fatalf("the holes are %v in %+v", holes, c)
	}
	due := slices.Concat(c.due.all(), holes)
	for offset, deliveries := range unacked {
		lease := c.leases[offset]
		states[lease.State]++
		timed := c.deadline != 0 && c.deadline <= c.expiry(lease)
		if lease.Deliveries != deliveries || (lease.State == InFlight && !timed) || (lease.State == Due) != slices.Contains(due, offset) {
			t.Fatalf("offset %d has had %d deliveries in %+v", offset, deliveries, c)
		}
	}
	if states[complete] > 0 || len(c.leases) != len(unacked) || states[Due] != len(due) || states[Exhausted] != c.exhausted {
		t.Fatalf("%v are not acknowledged in %+v", unacked, c)
	}
	checkIndexes(t, c)
}

func FuzzApply(f *testing.F) {
	c := New(Settings{AckWait: time.Second})
	c.Deliver(3, start)
	f.Add(c.AppendState(AppendRemoval(nil, "old"), "billing"))
	f.Fuzz(func(t *testing.T, batch []byte) {
		cursors := map[string]*Cursor{}
		if Apply(cursors, batch) != nil {
			return
		}
		for name, c := range cursors {
			if err := Apply(map[string]*Cursor{}, c.AppendState(nil, name)); err != nil {
				t.Errorf("the snapshot of %+v: %v", c, err)
			}
		}
	})
}

func TestRestoredHolesRespectMaxAckPending(t *testing.T) {
	restored := New(Settings{AckWait: time.Second, MaxAckPending: 1})
	restored.Restore(group.Snapshot{Last: 9, Pending: group.PendingList{{Offset: 2}, {Offset: 4}, {Offset: 6}, {Offset: 8}}})
	loaded := map[string]*Cursor{}
	if err := Apply(loaded, restored.AppendState(nil, "billing")); err != nil {
		t.Fatal(err)
	}
	for _, c := range []*Cursor{restored, loaded["billing"]} {
		c.Ack(6) // in the previous region
		var got []geo.Offset
		for offset, due := c.NextDue(); due; offset, due = c.NextDue() {
			got = append(got, offset)
			c.Deliver(offset, start)
			if next, due := c.NextDue(); due || c.Admits(10) || c.InFlight() != 1 {
				t.Fatalf("while %d is in flight, %d or a new message is due", offset, next)
			}
			if len(got) == 1 {
				c.Nak(offset, 0, start)
			} else {
				c.Ack(offset)
			}
		}
		if !slices.Equal(got, []geo.Offset{2, 2, 4, 8}) || !c.Admits(10) {
			t.Errorf("the deliveries are %v, and %d are open", got, c.Open())
		}
	}
}
