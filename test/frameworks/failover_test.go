package frameworks

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	wmjetstream "github.com/ThreeDotsLabs/watermill-nats/v2/pkg/jetstream"
	wmnats "github.com/ThreeDotsLabs/watermill-nats/v2/pkg/nats"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/nats-io/nats.go"

	"geomq/internal/sys"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/tool/lab"
)

const (
	// resumeTimeout is how long a program may be without messages. With default settings, a message that was in flight
	// waits for 30 s, and jnats takes up to 90 s to notice missing heartbeats: it checks every 45 s for a silence of 45 s.
	resumeTimeout = 2 * time.Minute
	// failbackTimeout includes the default home_after of the region and of its gateway.
	failbackTimeout = 3 * time.Minute
	// settleTime is enough for an acknowledgement to reach the other region.
	settleTime = 5 * time.Second
	// publishInterval is the time between the messages of each publisher.
	publishInterval = 500 * time.Millisecond
)

func TestKilledRegionOfOneBroker(t *testing.T)    { testKilledRegion(t, 1) }
func TestKilledRegionOfThreeBrokers(t *testing.T) { testKilledRegion(t, 3) }

// testKilledRegion runs all programs while east is killed, fails over, restarts and fails back.
func testKilledRegion(t *testing.T, brokers int) {
	needInstalled(t)
	d := deploy(t, brokers, nil)
	r := &failoverRun{deployment: d, acked: map[string][]string{}, stalled: map[*application]bool{}}
	publishing, stopPublishing := context.WithCancel(t.Context())
	var publishers sync.WaitGroup
	defer publishers.Wait()
	defer stopPublishing()

	eastConn := d.connect(t, "east")
	east, err := wmjetstream.NewPublisher(wmjetstream.PublisherConfig{Conn: eastConn})
	must.NoError(t, err)
	west, err := wmnats.NewPublisher(wmnats.PublisherConfig{URL: d.gateway("west"), NatsOptions: d.credentials()}, nil)
	must.NoError(t, err)
	defer west.Close()
	publishers.Go(func() { r.publish(publishing, "east", east) })
	publishers.Go(func() { r.publish(publishing, "west", west) })
	r.fastStream = d.startApplication(fastStreamPublisher)
	for _, p := range consumers {
		r.apps = append(r.apps, d.startApplication(p))
	}
	r.awaitProgress("the start")
	r.awaitSharing()

	settled := r.allAcknowledged()
	r.awaitAll(settled)
	time.Sleep(settleTime)
	for _, node := range d.east {
		d.processes[node].Kill()
	}
	r.awaitProgress("the kill")
	r.awaitFailover()
	r.awaitProgress("the failover")

	for _, node := range d.east {
		d.startNode(node)
	}
	r.awaitFailback(eastConn)
	r.awaitProgress("the failback")

	stopPublishing()
	publishers.Wait()
	r.awaitAll(r.allAcknowledged())
	for _, app := range r.apps {
		r.checkRepeats(app, settled)
	}
}

// A failoverRun is a deployment with its publishers and applications.
type failoverRun struct {
	*deployment
	apps       []*application
	fastStream *application
	// stalled has the applications that have missed a deadline. The test has failed then, and continues without them.
	stalled map[*application]bool

	mu    sync.Mutex
	acked map[string][]string // the bodies that Watermill has published, by the region of its gateway
}

// publish publishes numbered messages until ctx is cancelled. It does not retry, so the log has no duplicates.
func (r *failoverRun) publish(ctx context.Context, region string, publisher message.Publisher) {
	for n := 1; sys.Sleep(ctx, publishInterval); n++ {
		body := fmt.Sprint(region, "-", n)
		if publisher.Publish(orders, message.NewMessage(watermill.NewUUID(), []byte(body))) != nil {
			continue
		}
		r.mu.Lock()
		r.acked[region] = append(r.acked[region], body)
		r.mu.Unlock()
	}
}

// acknowledged returns the acknowledged bodies of each publisher, oldest first.
func (r *failoverRun) acknowledged() map[string][]string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return map[string][]string{
		"Watermill in east": r.acked["east"],
		"Watermill in west": r.acked["west"],
		"FastStream":        r.fastStream.acknowledged(),
	}
}

func (r *failoverRun) allAcknowledged() (bodies []string) {
	for _, published := range r.acknowledged() {
		bodies = append(bodies, published...)
	}
	return bodies
}

// awaitEach waits until condition holds for every application, and returns how long each took.
func (r *failoverRun) awaitEach(failure string, condition func(*application) error) map[string]time.Duration {
	began := time.Now()
	took := map[string]time.Duration{}
	errs := map[*application]error{}
	_ = lab.Until(r.t.Context(), resumeTimeout, func(context.Context) (pending error) { // errs has the details
		for _, app := range r.apps {
			if _, done := took[app.name]; done || r.stalled[app] {
				continue
			}
			errs[app] = condition(app)
			if errs[app] == nil {
				took[app.name] = time.Since(began).Round(time.Second)
			}
			pending = errors.Join(pending, errs[app])
		}
		return pending
	})
	for app, err := range errs {
		if err != nil {
			r.stalled[app] = true
			r.t.Errorf("%s: %s: %v\n%s", failure, app.name, err, app.recentLog())
		}
	}
	return took
}

// awaitProgress waits until every application has received a message that each publisher sends from now on.
func (r *failoverRun) awaitProgress(event string) {
	before := r.acknowledged()
	took := r.awaitEach("I15: after "+event, func(app *application) error {
		deliveries := app.deliveries()
		for publisher, bodies := range r.acknowledged() {
			// The first of the later messages may have been in flight.
			fresh := bodies[min(len(before[publisher])+1, len(bodies)):]
			if !slices.ContainsFunc(fresh, func(body string) bool { return len(deliveries[body]) > 0 }) {
				return fmt.Errorf("it has received none of the %d new messages of %s", len(fresh), publisher)
			}
		}
		return nil
	})
	if len(took) == 0 {
		r.t.Fatalf("no program works; the output of the FastStream publisher:\n%s", r.fastStream.recentLog())
	}
	r.t.Logf("%s new messages arrived after %s within %v", time.Now().Format(time.TimeOnly), event, took)
}

// awaitAll waits until every application has received these messages.
func (r *failoverRun) awaitAll(bodies []string) {
	r.awaitEach("I14: messages were skipped", func(app *application) error {
		deliveries := app.deliveries()
		missing := slices.DeleteFunc(slices.Clone(bodies), func(body string) bool { return len(deliveries[body]) > 0 })
		if len(missing) > 0 {
			return fmt.Errorf("%d of %d are missing, such as %v", len(missing), len(bodies), missing[:min(len(missing), 10)])
		}
		return nil
	})
}

// awaitSharing waits until each instance of a shared program has processed a new message. checkRepeats later verifies
// that the other instance has not.
func (r *failoverRun) awaitSharing() {
	earlier := r.allAcknowledged()
	r.awaitEach("an instance is idle", func(app *application) error {
		if !app.shared {
			return nil
		}
		active := map[string]bool{}
		for body, regions := range app.deliveries() {
			if !slices.Contains(earlier, body) {
				active[regions[0]] = true
			}
		}
		if len(active) < 2 {
			return fmt.Errorf("the instances that have processed a new message are %v", active)
		}
		return nil
	})
}

// awaitFailback waits until the gateway of east has moved conn back. It moves its other clients in the same second.
func (r *failoverRun) awaitFailback(conn *nats.Conn) {
	testkit.Await(r.t, failbackTimeout, func(context.Context) error { return checkRegion(conn, "east") })
}

// checkRepeats verifies that an application has kept its position: it has received each settled message only once.
func (r *failoverRun) checkRepeats(app *application, settled []string) {
	deliveries := app.deliveries()
	repeats := 0
	for _, regions := range deliveries {
		repeats += len(regions) - 1
	}
	r.t.Logf("%s: %d messages, %d repeats", app.name, len(deliveries), repeats)
	repeated := slices.DeleteFunc(slices.Clone(settled), func(body string) bool { return len(deliveries[body]) < 2 })
	if len(repeated) > 0 {
		r.t.Errorf("%s has received %d of %d messages more than once, although it had processed them %s before the kill, such as %v",
			app.name, len(repeated), len(settled), settleTime, repeated[:min(len(repeated), 10)])
	}
}
