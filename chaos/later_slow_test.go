//go:build slow

package chaos

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo/later"
)

// TestSlowMessagesWaitInARegionThatIsCutOff: it goes on sending them, and so does who stands in for it. Each log has
// them once, and nobody sends any again when the regions hear each other.
func TestSlowMessagesWaitInARegionThatIsCutOff(t *testing.T) {
	p := postpone(t, 500, 14*time.Millisecond, Options{CutGossip: true})
	p.isolate(t, "us-east")
	late, _ := p.come(t, time.Time{})
	t.Logf("the last one came %s late", late)
	p.rejoin(t, "us-east")
	p.atHome(t)
	t.Logf("I2: %d messages stand in two logs", p.twice(t))
}

// TestSlowMessagesWaitThroughAnOldDisk: us-east gets a copy of its disk back that is older than some messages, and than
// what was sent since.
func TestSlowMessagesWaitThroughAnOldDisk(t *testing.T) {
	p := postpone(t, 500, 14*time.Millisecond, Options{})
	image := p.Image(t, "us-east")
	p.due["new"] = image.Taken
	p.elsewhere(t, p.publish(t, "new", "Deliver-After", "5s"))
	p.some(t, p.count(t.Context(), "us-east", "us-east")+100)
	p.Kill(t, "us-east")
	p.PutBack(t, "us-east", image)
	p.Restart(t, "us-east")
	p.come(t, time.Time{})
	p.atHome(t)
	if twice := p.twice(t); twice > 10 { // us-east may have sent a few, and told nobody
		t.Errorf("I2: %d messages stand in two logs", twice)
	}
}

// BenchmarkMessagesWait says how late messages come of which 500 are due each second: half of them, and the last one after
// their region was killed.
//
//	go test -tags slow -run - -bench MessagesWait -benchtime 1x ./chaos
func BenchmarkMessagesWait(b *testing.B) {
	b.Setenv("GOGC", "") // which tests set: then geomq leaves its heap to that
	const n = 20_000
	for b.Loop() {
		p := postpone(b, n, 2*time.Millisecond, Options{})
		p.some(b, n/2)
		var late []time.Duration
		for id, at := range p.arrivals(b.Context(), b, "us-east", "us-east") {
			if due, one := p.due[id]; one {
				late = append(late, at.Sub(due))
			}
		}
		p.Kill(b, "us-east")
		last, _ := p.come(b, time.Time{})
		b.ReportMetric(last.Seconds(), "s-last")
		b.ReportMetric(median(late).Seconds()*1000, "ms-half")
	}
}

// BenchmarkAMillionWait says how long a region where a million messages wait takes from its start until it sends one.
//
//	go test -tags slow -run - -bench AMillionWait -benchtime 1x ./chaos
func BenchmarkAMillionWait(b *testing.B) {
	b.Setenv("GOGC", "")
	r := StartRegions(b, Options{Regions: []string{"us-east"}, Configure: postpones})
	js := connect(b, r.All()[0])
	p := &postponed{Regions: r, clients: map[string]jetstream.JetStream{"us-east": js}}
	p.publish(b, "first", later.DeliverAfter, "0s")
	const n = 1_000_000
	for i := range n {
		if _, err := js.PublishMsgAsync(toCome(fmt.Sprint(i), later.DeliverAfter, "1h"), jetstream.WithStallWait(time.Minute)); err != nil {
			b.Fatal(err)
		}
	}
	<-js.PublishAsyncComplete()
	if held, err := js.Stream(b.Context(), "ORDERS-LATER@us-east"); err != nil || held.CachedInfo().State.Msgs < n {
		b.Fatalf("fewer than %d messages wait (%v)", n, err)
	}
	for b.Loop() {
		came := p.count(b.Context(), "us-east", "us-east")
		p.Kill(b, "us-east")
		begin := time.Now()
		p.Restart(b, "us-east")
		p.publish(b, fmt.Sprint("probe-", came), later.DeliverAfter, "0s")
		p.some(b, came+1)
		b.ReportMetric(time.Since(begin).Seconds(), "s-start")
	}
}
