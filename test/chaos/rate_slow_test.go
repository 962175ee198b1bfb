//go:build slow

package chaos

import (
	"context"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/testkit"
)

// rateMix fails and drains regions under a load that nearly saturates two cores.
var rateMix = mix{name: "rate", custom: runRateMix}

// rateOfMix is the number of messages per second in all regions together.
const rateOfMix = 10_000

func runRateMix(t *testing.T, r *result) {
	faults := mix{maxFaults: 1, minDuration: time.Second, maxDuration: 10 * time.Second, draw: []func(*faultLab) fault{
		loss("kill", (*Regions).Kill, (*Regions).Launch),
		loss("stop", (*Regions).Stop, (*Regions).Continue),
		loss("isolate", (*Regions).isolate, (*Regions).rejoin),
		command("region drain REGION"),
	}}
	l := &faultLab{t: t, rng: rand.New(rand.NewPCG(r.Seed, 0)), result: r}
	l.regions = StartRegions(t, Options{CutGossip: true, Configure: fastFailback})
	t.Cleanup(l.logFaults)
	awaitJoined(t, l.regions, l.names()...)
	l.groupLoad = boundedGroupWorkload(t, l.regions, 10*time.Second, 5000)
	regions := l.regions.All()
	for _, region := range regions {
		l.groupLoad.startStreamingMember(t, region)
	}

	began := time.Now()
	l.load = startWorkload(t, l.regions, traffic{rate: rateOfMix / len(regions), window: 1000}, r.Seed)
	l.recover()
	for time.Since(began).Seconds() < r.Seconds && !t.Failed() {
		l.round(faults)
		l.awaitFailback()
	}
	l.load.Finish(t, convergeTimeout)
	r.Rate = int(float64(l.load.AckCount()) / time.Since(began).Seconds())
	t.Logf("%d messages per second were acknowledged", r.Rate)

	l.recover()
	l.recordError(l.verified())
	l.check()
	l.checkGroup()
}

// startStreamingMember starts a member that does not wait for its acknowledgements to be confirmed. They can be lost only in an
// outage, so they count as confirmed when they are sent.
func (l *groupWorkload) startStreamingMember(t *testing.T, at Region) {
	js := connect(t, at)
	var consumer jetstream.Consumer
	testkit.Await(t, testkit.RequestTimeout, func(ctx context.Context) (err error) {
		consumer, err = js.Consumer(ctx, Log, l.group)
		return err
	})
	member, err := consumer.Consume(func(m jetstream.Msg) {
		meta, err := m.Metadata()
		if err != nil {
			return // the message then counts as skipped
		}
		d := delivery{region: at.Name, began: time.Now()}
		if m.Ack() == nil {
			d.acked = d.began
		}
		l.record(position{meta.Stream, meta.Sequence.Stream}, d)
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(member.Stop)
}
