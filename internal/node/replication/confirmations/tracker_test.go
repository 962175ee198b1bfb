package confirmations

import (
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"geomq/broker/store/publish"
	"geomq/configs"
	"geomq/geo"
)

var start = time.Unix(1e9, 0)

func newTracker(regions int, fallback configs.Fallback) *tracker {
	return &tracker{waitingSince: start, policy: policy{
		Confirm: configs.Confirm{Regions: regions, Timeout: 2 * time.Second, Fallback: fallback},
		others:  []geo.Region{"eu-west", "ap-south"}, silence: 3 * time.Second,
	}}
}

func offsets(acks []heldAck) (all []geo.Offset) {
	for _, ack := range acks {
		all = append(all, ack.Offset)
	}
	return all
}

// The model knows only what each region has reported, and when.
func TestOnlyConfirmedOffsetsAreAcknowledged(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		tr := newTracker(rapid.IntRange(1, 2).Draw(t, "regions"), configs.FallbackRefuse)
		tr.flush = rapid.Bool().Draw(t, "flush")
		now := start
		var end geo.Offset
		model := map[geo.Region]replica{}
		unanswered := 0
		acknowledge := func(offset geo.Offset) {
			holders := 0
			for _, r := range model {
				if r.last >= offset && now.Sub(r.at) < tr.silence && (r.flushed || !tr.flush) {
					holders++
				}
			}
			if holders < tr.Regions {
				t.Fatalf("offset %d is acknowledged with the replicas %+v", offset, model)
			}
		}
		advance := func() {
			released, expired := tr.advance(now)
			for _, ack := range released {
				acknowledge(ack.Offset)
			}
			for _, ack := range expired {
				if now.Sub(ack.at) < tr.Timeout {
					t.Fatalf("offset %d has timed out after %s", ack.Offset, now.Sub(ack.at))
				}
			}
			unanswered -= len(released) + len(expired)
		}
		publish := func(offset geo.Offset) {
			if tr.hold(publish.HeldAck{Offset: offset}, now) {
				unanswered++
			} else {
				acknowledge(offset)
			}
		}
		t.Repeat(map[string]func(*rapid.T){
			"publish": func(*rapid.T) {
				end++
				publish(end)
			},
			"duplicate": func(t *rapid.T) {
				if end > 0 {
					publish(geo.Offset(rapid.Uint64Range(1, uint64(end)).Draw(t, "offset")))
				}
			},
			"report": func(t *rapid.T) {
				r := report{
					region:  rapid.SampledFrom([]geo.Region{"eu-west", "ap-south", "us-east-2"}).Draw(t, "region"),
					opening: rapid.Bool().Draw(t, "opening"), flushed: rapid.Bool().Draw(t, "flushed"),
				}
				least := model[r.region].last
				if r.opening { // it may have lost its disk
					least = 0
				}
				r.last = geo.Offset(rapid.Uint64Range(uint64(least), uint64(end)).Draw(t, "last"))
				if slices.Contains(tr.others, r.region) {
					model[r.region] = replica{last: r.last, flushed: r.flushed, at: now}
				}
				tr.observe(r, now)
				advance()
			},
			"wait": func(t *rapid.T) {
				now = now.Add(time.Duration(rapid.IntRange(1, 2500).Draw(t, "ms")) * time.Millisecond)
				advance()
			},
		})
		now = now.Add(tr.Timeout)
		advance()
		if unanswered != 0 || tr.heldBytes != 0 {
			t.Fatalf("%d producers have no answer, and %d bytes are held", unanswered, tr.heldBytes)
		}
	})
}

func TestLogRefusesUntilAnOverdueOffsetIsConfirmed(t *testing.T) {
	tr := newTracker(1, configs.FallbackRefuse)
	tr.hold(publish.HeldAck{Offset: 1}, start)
	now := start.Add(tr.Timeout)
	tr.observe(report{region: "eu-west"}, now)
	if _, expired := tr.advance(now); !slices.Equal(offsets(expired), []geo.Offset{1}) || tr.admit(now) != lagging {
		t.Fatalf("after the timeout, %v have expired and the obstacle is %d", offsets(expired), tr.admit(now))
	}
	tr.observe(report{region: "eu-west", last: 1}, now)
	if got := tr.admit(now); got != noObstacle {
		t.Errorf("after the confirmation, the obstacle is %d", got)
	}
	if got := tr.admit(now.Add(tr.silence)); got != unreachable {
		t.Errorf("without reports, the obstacle is %d", got)
	}
}

func TestHeldAcknowledgementsAreBounded(t *testing.T) {
	tr := newTracker(1, configs.FallbackAsync)
	var offset geo.Offset
	for tr.admit(start) == noObstacle {
		offset++
		tr.hold(publish.HeldAck{Offset: offset}, start)
		if tr.heldBytes > 2*maxHeldBytes {
			t.Fatalf("%d bytes are held", tr.heldBytes)
		}
	}
	tr.observe(report{region: "eu-west", last: offset}, start)
	if released, _ := tr.advance(start); len(released) != int(offset) || tr.admit(start) != noObstacle {
		t.Errorf("%d of %d were released, and the obstacle is %d", len(released), offset, tr.admit(start))
	}
}

func TestPermissionAloneReleasesNothing(t *testing.T) {
	tr := newTracker(1, configs.FallbackRefuse)
	tr.admittedUntil = start.Add(time.Hour)
	tr.hold(publish.HeldAck{Offset: 1}, start)
	now := start.Add(tr.Timeout)
	if released, expired := tr.advance(now); len(released)+len(expired) > 0 || tr.outage(now) != lagging {
		t.Fatalf("before the leader has recorded the outage, %v were released and %v have expired", offsets(released), offsets(expired))
	}
	tr.async = true
	if released, _ := tr.advance(now); len(released) != 1 || tr.hold(publish.HeldAck{Offset: 2}, now) {
		t.Fatalf("an asynchronous log has released %v, or holds new acknowledgements", offsets(released))
	}
	if !tr.hold(publish.HeldAck{Offset: 3}, tr.admittedUntil) {
		t.Error("a message was acknowledged after the permission had ended")
	}
}

func TestOwnPublishesWaitUntilAsynchronousOperationIsRecorded(t *testing.T) {
	q := &queue{tracker: *newTracker(1, configs.FallbackAsync)}
	for _, recorded := range []bool{false, true} {
		if ok, _ := q.mayAcknowledge(1, recorded); ok != recorded {
			t.Errorf("without replicas, and with the event recorded=%t, the result is %t", recorded, ok)
		}
	}
}

func TestGroupsReceiveConfirmedMessagesAndWaitForACatchUpAfterAnOutage(t *testing.T) {
	for name, silence := range map[string]time.Duration{"timeout": 2500 * time.Millisecond, "stall": time.Minute} {
		tr := newTracker(1, configs.FallbackRefuse)
		now := start
		confirm := func(last, want geo.Offset, catchUp bool) {
			t.Helper()
			tr.observe(report{region: "eu-west", last: last}, now)
			tr.advance(now)
			if got := tr.deliveryLimit(now); got != want || tr.needsCatchUp(now) != catchUp {
				t.Errorf("%s: the limit is %d, want %d; needs a catch-up: %t", name, got, want, tr.needsCatchUp(now))
			}
		}
		tr.hold(publish.HeldAck{Offset: 2}, now)
		confirm(1, 1, false)
		now = now.Add(silence)
		if name == "timeout" {
			tr.advance(now)
		}
		confirm(2, 1, true)
		confirm(3, 1, true)
		tr.endCatchUp(now, 2)
		confirm(4, 4, false)
	}
}

func TestLogIsSlowWhileConfirmationsKeepTimingOut(t *testing.T) {
	tr := newTracker(1, configs.FallbackRefuse)
	now := start
	// publish confirms an offset after a delay, and reports whether the log is slow then.
	publish := func(offset geo.Offset, delay time.Duration) bool {
		tr.hold(publish.HeldAck{Offset: offset}, now)
		for end := now.Add(delay); now.Before(end); now = now.Add(100 * time.Millisecond) {
			tr.observe(report{region: "eu-west", last: offset - 1}, now)
			tr.advance(now)
		}
		tr.observe(report{region: "eu-west", last: offset}, now)
		tr.advance(now)
		return tr.isSlow(now)
	}
	late := tr.Timeout + time.Second
	if publish(1, late) {
		t.Error("one late confirmation has made the log slow")
	}
	if !publish(2, late) || tr.admit(now) != noObstacle {
		t.Error("between two refusals, the log must be slow and still admit messages")
	}
	now = now.Add(tr.lagMemory())
	if publish(3, time.Second) || publish(4, late) {
		t.Error("the log is still slow after it has recovered")
	}
}
