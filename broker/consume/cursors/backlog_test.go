package cursors

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"geomq/geo"
	"geomq/internal/testkit/script"
)

func (r *runner) run(format string, args ...any) []string {
	return r.handle(script.Parse(fmt.Sprintf(format, args...)))
}

func TestFilteredConsumersShareOnePassOverABacklog(t *testing.T) {
	const consumers, each = 50, 600
	synctest.Test(t, func(t *testing.T) {
		r := newRunner(t)
		r.run("start")
		var subjects []string
		for i := range consumers {
			subjects = append(subjects, fmt.Sprint("shop.", i))
			r.run("define c%d filter_subject=%s ack_policy=none", i, subjects[i])
			r.run("pull c%d inbox%[1]d batch=%d", i, each)
		}
		if got := r.run("append %s times=%d", strings.Join(subjects, " "), each); len(got) != consumers*each {
			t.Fatalf("%d messages were delivered, want %d", len(got), consumers*each)
		}
		if r.world.loads > consumers*each {
			t.Errorf("%d messages were loaded for %d deliveries", r.world.loads, consumers*each)
		}
		if blocks := consumers*each/geo.BlockSize + 1; r.world.cacheMisses > blocks {
			t.Errorf("%d blocks were read %d times", blocks, r.world.cacheMisses)
		}
	})
}

func TestFilteredConsumerPassesManyDeletionsButNoLoss(t *testing.T) {
	const last, lost = 2001, 1501
	synctest.Test(t, func(t *testing.T) {
		r := newRunner(t)
		r.run("start")
		r.run("append other times=%d", last-1)
		r.run("append rare")
		var deleted geo.Ranges
		for offset := geo.Offset(2); offset < last; offset += 2 {
			deleted = append(deleted, geo.Range{First: offset, Last: offset})
		}
		r.world.update(func() {
			r.world.absent = deleted
			r.world.explained = deleted
		})
		r.run("define before filter_subject=rare")
		if got := r.run("pull before x"); !slices.Equal(got, []string{"x: 2001 rare seq=1 pending=0"}) || r.world.loads > 1 {
			t.Errorf("got %q after %d loads", got, r.world.loads)
		}

		r.run("define after filter_subject=rare")
		r.run("lose %d", lost)
		if got := r.run("pull after y"); !slices.Equal(got, []string{"damage: reported at 1501"}) {
			t.Errorf("got %q", got)
		}
	})
}

func TestCompleteFetchPassesNoOtherSubjects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRunner(t)
		r.run("start")
		r.run("append rare")
		r.run("append other times=5")
		r.run("define c filter_subject=rare")
		r.run("fetch c relay messages=1")
		r.run("define c")
		if got := r.run("pull c x"); !slices.Contains(got, "x: 2 other seq=2 pending=4") {
			t.Errorf("a wider filter has received %q", got)
		}
	})
}

// A message that is rejected again and again is due at the start of every turn.
func TestOldRedeliveryLeavesTheTurnForNewMessages(t *testing.T) {
	const window, old, next = 100, 1, 5000
	var b budget
	if !b.spend(old, true, window) || !b.spend(next, false, window) || !b.spend(next+window, false, window) {
		t.Error("the turn has ended within the window of the new messages")
	}
	if b.spend(next+window+1, false, window) {
		t.Error("the turn has continued beyond the window")
	}
}
