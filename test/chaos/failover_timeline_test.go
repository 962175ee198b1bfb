//go:build slow && planned

package chaos

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
)

const (
	// startupGrace is the time after a node's start in which it declares no region down.
	startupGrace = 15 * time.Second
	// timelineOutage is the shortest outage. It spans two route refreshes of a RocketMQ client.
	timelineOutage = time.Minute
	// normalLatency is the longest that a publish or a delivery takes in an application that has recovered.
	normalLatency = time.Second
)

// TestSlowFailoverTimeline kills the region east under the applications of TestSlowPlannedOperations, restarts it, and
// waits for the automatic failback. It prints the timeline of docs/failover.md. Every application must recover during the
// outage, and finally receive all acknowledged messages.
func TestSlowFailoverTimeline(t *testing.T) {
	g := startGenerated(t, generatedOptions{edit: withTwoQueues, groups: plannedGroups(), gatewayTLS: "terminate"})
	graceEnds := time.Now().Add(startupGrace)
	g.awaitBackends("east")
	var apps []*trackedApp
	for _, client := range plannedClients {
		apps = append(apps, client.start(g)...)
	}
	probe := g.connectAtHome("east")
	stopProducers := startProducers(t, apps)
	defer stopProducers()
	for _, app := range apps {
		testkit.Await(t, time.Minute, func(context.Context) error { return app.checkDeferred() })
	}
	time.Sleep(time.Until(graceEnds))
	awaitSteady(t, apps)

	line := timeline{t: t, killed: time.Now()}
	for _, node := range g.nodes("east") {
		node.process.Kill()
	}
	time.Sleep(timelineOutage)
	for _, app := range apps {
		// RocketMQ's Java client can lose a route refresh of 30 s to each of east's three name servers.
		testkit.Await(t, 90*time.Second, func(context.Context) error { return app.checkPublishing() })
	}
	line.print("east is declared down", g.awaitState("east", states.Down))

	line.restarted = time.Now()
	line.print("east is restarted", line.restarted)
	for _, node := range g.nodes("east") {
		g.start(node)
	}
	line.print("east fails back", g.awaitState("east", states.Up))
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		ack, err := probe.Publish(ctx, drillSubject, nil)
		if err == nil && !strings.HasSuffix(ack.Stream, "@east") {
			return fmt.Errorf("a client of east's gateway still publishes to %s", ack.Stream)
		}
		return err
	})
	line.print("a NATS client publishes in east", time.Now())
	time.Sleep(*plannedObserve)
	stopProducers()

	for _, app := range apps {
		testkit.Await(t, rocketMQResumeTimeout, func(context.Context) error { return app.checkDelivered(time.Now()) })
		line.report(app)
	}
}

// awaitBackends waits until a region's gateway considers all its backends up. If it saw the other region become ready first, it
// would otherwise move early clients there for home_after, and move them back in the middle of a measurement.
func (g *generated) awaitBackends(region string) {
	const watchedElsewhere = 2 // a gateway watches only so many brokers of another region
	brokers := len(g.nodes(region))
	for _, other := range []string{"east", "west"} {
		if other != region {
			brokers += min(len(g.nodes(other)), watchedElsewhere)
		}
	}
	testkit.Await(g.t, time.Minute, func(context.Context) error {
		out, _ := g.run("gateway", "status", "--admin", g.gateway(region).host+":8310") // the output shows a failure
		if strings.Count(out, " up ") < brokers {
			return fmt.Errorf("not all backends are up:\n%s", out)
		}
		return nil
	})
}

// checkPublishing returns an error if a publish has failed in the last few seconds.
func (a *trackedApp) checkPublishing() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, m := range a.messages {
		if m.err != nil && time.Since(m.returned) < 5*time.Second {
			return fmt.Errorf("%s: %s has failed: %w", a.name, m, m.err)
		}
	}
	return nil
}

// awaitState waits until a region is in a state, and returns the time of that decision.
func (g *generated) awaitState(region string, want states.State) (since time.Time) {
	testkit.Await(g.t, 2*time.Minute, func(context.Context) error {
		out, _ := g.run("status", "--json") // the exit code is not 0 during an outage
		var status api.Status
		if err := json.Unmarshal([]byte(out), &status); err != nil {
			return fmt.Errorf("geomq status: %w\n%s", err, out)
		}
		for _, r := range status.Regions {
			if string(r.Name) == region && r.Standing.State == want {
				since = r.Standing.Since
				return nil
			}
		}
		time.Sleep(500 * time.Millisecond) // each check starts a process
		return fmt.Errorf("%s is not %s", region, want)
	})
	return since
}

// timeline prints events with their time since a region was killed.
type timeline struct {
	t                 *testing.T
	killed, restarted time.Time
}

func (l timeline) print(event string, at time.Time) {
	fmt.Printf("%6.1f s  %s\n", at.Sub(l.killed).Seconds(), event)
}

// printRecovery is like print, for an event that must occur while the region is down.
func (l timeline) printRecovery(event string, at time.Time) {
	if at.IsZero() || at.After(l.restarted) {
		l.t.Errorf("not while east was down: %s", event)
		return
	}
	l.print(event, at)
}

// report prints when an application recovered, and what it saw of the failback.
func (l timeline) report(app *trackedApp) {
	app.mu.Lock()
	defer app.mu.Unlock()
	var duringOutage, afterRestart []*trackedMessage
	for _, m := range app.messages {
		switch {
		case m.sent.After(l.restarted):
			afterRestart = append(afterRestart, m)
		case m.returned.After(l.killed):
			duringOutage = append(duringOutage, m)
		}
	}
	if app.behavior == retryingApp {
		l.printRecovery(app.name+" receives east's pending messages", l.firstTakenOver(app.messages))
	} else {
		l.printRecovery(app.name+" publishes normally", l.publishingRecovered(duringOutage))
		l.printRecovery(app.name+" consumes normally", l.consumingRecovered(duringOutage))
	}
	failback := measureImpact(afterRestart, l.restarted, time.Now())
	fmt.Printf("          %s after the restart: %d failed publishes, longest publish %.1f s, longest delivery pause %.1f s\n",
		app.name, len(failback.misses[failedPublish]), failback.longestPublish.Seconds(), failback.longestPause.Seconds())
}

// publishingRecovered returns when the last failed or slow publish ended, or the time of the kill if there was none.
func (l timeline) publishingRecovered(messages []*trackedMessage) time.Time {
	ends := []time.Time{l.killed}
	for _, m := range messages {
		if m.err != nil || m.returned.Sub(m.sent) > normalLatency {
			ends = append(ends, m.returned)
		}
	}
	return slices.MaxFunc(ends, time.Time.Compare)
}

// consumingRecovered returns when the last late message was delivered, or the time of the kill if there was none. A
// message that was acknowledged around the kill may exist only in the killed region, so its wait for the restart is ignored.
func (l timeline) consumingRecovered(messages []*trackedMessage) time.Time {
	ends := []time.Time{l.killed}
	for _, m := range messages {
		if !m.acknowledged() {
			continue
		}
		delivered := m.deliveries[0].at
		unreplicated := m.returned.Sub(l.killed) < normalLatency && delivered.After(l.restarted)
		if !unreplicated && delivered.Sub(m.returned) > normalLatency {
			ends = append(ends, delivered)
		}
	}
	return slices.MaxFunc(ends, time.Time.Compare)
}

// firstTakenOver returns when a group first received a message from the killed region's log, or zero. A failover
// redelivers pending messages at once, and nothing else redelivers one that was deferred by an hour.
func (l timeline) firstTakenOver(messages []*trackedMessage) time.Time {
	var redeliveries []time.Time
	for _, m := range messages {
		for _, d := range m.deliveries {
			if m.retryDelay == time.Hour && d.at.After(l.killed) {
				redeliveries = append(redeliveries, d.at)
			}
		}
	}
	if len(redeliveries) == 0 {
		return time.Time{}
	}
	return slices.MinFunc(redeliveries, time.Time.Compare)
}
