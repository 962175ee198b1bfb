package pause

import (
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"geomq/geo"
)

// node drives a Guard with a fake clock.
type node struct {
	*Guard
	t       *testing.T
	clock   time.Time
	others  []geo.Region
	away    bool
	answers []string
}

func newNode(t *testing.T) *node {
	n := &node{t: t, clock: time.Now(), others: []geo.Region{"eu-west", "office"}}
	n.Guard = NewGuard(Config{
		Threshold: 2 * time.Second, Log: slog.New(slog.DiscardHandler),
		Others: func() []geo.Region { return n.others }, FailedOver: func() bool { return n.away },
	})
	n.now = func() time.Time { return n.clock }
	n.step()
	return n
}

func (n *node) freeze(d time.Duration) { n.clock = n.clock.Add(d) }

func (n *node) runFor(d time.Duration) {
	for range d / tickInterval {
		n.clock = n.clock.Add(tickInterval)
		n.step()
	}
}

func (n *node) publish(name string) {
	answer := func(failedOver bool) {
		n.answers = append(n.answers, fmt.Sprint(name, map[bool]string{true: " failed", false: " acked"}[failedOver]))
	}
	if n.active() && n.refuses() {
		n.answers = append(n.answers, name+" refused")
	} else if !n.active() || !n.hold(answer) {
		answer(false)
	}
}

func (n *node) answerFrom(asked time.Time, regions ...geo.Region) {
	for _, region := range regions {
		n.Answered(region, asked)
	}
	n.step()
}

func (n *node) expect(answers ...string) {
	n.t.Helper()
	if !slices.Equal(n.answers, answers) {
		n.t.Fatalf("producers got %q, want %q", n.answers, answers)
	}
	n.answers = nil
}

func TestAcknowledgementsWaitForAnswersAfterAPause(t *testing.T) {
	n := newNode(t)
	n.runFor(time.Minute)
	n.freeze(time.Second)
	n.publish("a")
	n.expect("a acked")

	before := n.clock
	n.freeze(8 * time.Second)
	n.publish("b") // before the first step
	n.expect()
	n.answerFrom(before, n.others...) // these have waited in a socket
	n.publish("c")
	n.answerFrom(n.clock, "eu-west")
	n.expect()
	n.answerFrom(n.clock, "office")
	n.publish("d")
	n.expect("b acked", "c acked", "d acked")
}

func TestHoldEndsWithoutAnswers(t *testing.T) {
	n := newNode(t)
	n.freeze(8 * time.Second)
	n.publish("a")
	n.runFor(maxHold)
	n.expect()
	n.runFor(tickInterval)
	n.expect("a acked")
}

func TestSecondPauseRestartsTheHold(t *testing.T) {
	n := newNode(t)
	n.freeze(8 * time.Second)
	n.publish("a")
	n.step()
	asked := n.clock
	n.freeze(8 * time.Second)
	n.answerFrom(asked, n.others...)
	n.expect()
}

func TestPublishesFailIfTheRegionHasFailedOver(t *testing.T) {
	n := newNode(t)
	n.freeze(8 * time.Second)
	n.publish("a")
	n.away = true
	n.step()
	n.publish("b")
	n.expect("a failed", "b refused")
	n.runFor(refusalPeriod)
	n.publish("c")
	n.expect("c acked")

	n.freeze(8 * time.Second) // this pause changes nothing
	n.publish("d")
	n.step()
	n.answerFrom(n.clock, n.others...)
	n.expect("d acked")
}

func TestOnlyRegionDoesNotWait(t *testing.T) {
	n := newNode(t)
	n.others = nil
	n.freeze(8 * time.Second)
	n.publish("a")
	n.step()
	n.expect("a acked")
}

func TestHeldAcknowledgementsAreLimited(t *testing.T) {
	n := newNode(t)
	n.freeze(8 * time.Second)
	for range maxHeld {
		n.publish("a")
	}
	n.publish("b")
	n.expect("b refused")
}

// BenchmarkCheck measures what a publish does twice: when it arrives, and when it is acknowledged.
func BenchmarkCheck(b *testing.B) {
	c := NewGuard(Config{}).Protect(geo.CommitLog{}, nil)
	for b.Loop() {
		c.Enabled()
	}
}
