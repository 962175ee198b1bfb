//go:build slow && planned

package chaos

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"geomq/internal/testkit"
	"geomq/internal/tool/lab"
)

var (
	plannedGatewayTLS  = flag.String("planned.gateway-tls", "terminate", "the TLS mode of the gateways in TestSlowPlannedOperations")
	plannedClientNames = flag.String("planned.clients", "nats,go,java", "kinds of clients in TestSlowPlannedOperations")
	// The default outlasts an ack wait and a RocketMQ client's route refresh, which both take 30 s.
	plannedObserve = flag.Duration("planned.observe", 35*time.Second, "how long TestSlowPlannedOperations observes applications after an operation")
)

// plannedClient is a client library with its applications.
type plannedClient struct {
	name, title string
	start       func(*generated) []*trackedApp
}

var plannedClients = []plannedClient{
	{"nats", "nats.go", (*generated).startTrackedNATSApps},
	{"go", "RocketMQ Go", (*generated).startTrackedGoApps},
	{"java", "RocketMQ Java", (*generated).startTrackedJavaApps},
}

// TestSlowPlannedOperations performs each planned operation on a new deployment of the init mix, and checks that
// applications with default settings do not notice it. It prints what they saw as a Markdown table.
func TestSlowPlannedOperations(t *testing.T) {
	var clients []plannedClient
	for name := range strings.SplitSeq(*plannedClientNames, ",") {
		at := slices.IndexFunc(plannedClients, func(c plannedClient) bool { return c.name == name })
		if at < 0 {
			t.Fatalf("-planned.clients has the unknown client %q", name)
		}
		clients = append(clients, plannedClients[at])
	}
	table := []string{
		"| Operation | Client | Publishes | Failed | Longest publish | Longest delivery pause | Redeliveries | Changed retries | Out of order |",
		"|---|---|---|---|---|---|---|---|---|",
	}
	for _, op := range plannedOperations {
		t.Run(op.name, func(t *testing.T) { table = append(table, op.measure(t, clients)...) })
	}
	fmt.Println(strings.Join(table, "\n"))
}

// measure performs the operation, and returns a row of the table for each client.
func (op plannedOperation) measure(t *testing.T, clients []plannedClient) (rows []string) {
	options := generatedOptions{edit: withTwoQueues, groups: plannedGroups(), gatewayTLS: *plannedGatewayTLS}
	if op.from != "" {
		options.binary = testkit.Released(t, op.from)
	}
	g := startGenerated(t, options)
	g.awaitBackends("east")
	g.awaitBackends("west")
	byClient := map[string][]*trackedApp{}
	var apps []*trackedApp
	for _, client := range clients {
		byClient[client.name] = client.start(g)
		apps = append(apps, byClient[client.name]...)
	}
	stopProducers := startProducers(t, apps)
	defer stopProducers()
	awaitSteady(t, apps)
	for _, app := range apps {
		testkit.Await(t, time.Minute, func(context.Context) error { return app.checkDeferred() })
	}
	if op.prepare != nil {
		op.prepare(g)
		time.Sleep(*plannedObserve)
		awaitSteady(t, apps)
	}

	began := time.Now()
	g.logStep("the operation begins")
	op.perform(g)
	g.logStep("the operation has ended")
	time.Sleep(*plannedObserve)
	stopProducers()
	// measureImpact reports the messages that are still missing after this.
	_ = lab.Until(t.Context(), rocketMQResumeTimeout, func(context.Context) error {
		for _, app := range apps {
			if err := app.checkDelivered(time.Now()); err != nil {
				return err
			}
		}
		return nil
	})

	for _, client := range clients {
		rows = append(rows, op.report(t, client, byClient[client.name], began))
	}
	return rows
}

// plannedGroups returns the groups of all applications.
func plannedGroups() (groups []string) {
	for _, app := range natsApps {
		groups = append(groups, app.name)
	}
	for _, topic := range slices.Concat(rocketMQTopics("go"), rocketMQTopics("java")) {
		groups = append(groups, topic+"--"+topic)
	}
	return groups
}

// startProducers returns a function that stops the producers and waits for them.
func startProducers(t *testing.T, apps []*trackedApp) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	for _, app := range apps {
		for producer := range app.producers {
			running.Go(func() { app.produce(ctx, producer) })
		}
	}
	return func() {
		cancel()
		running.Wait()
	}
}

func awaitSteady(t *testing.T, apps []*trackedApp) {
	t.Helper()
	testkit.Await(t, 2*time.Minute, func(context.Context) error {
		for _, app := range apps {
			if err := app.checkSteady(); err != nil {
				return fmt.Errorf("before the operation: %w", err)
			}
		}
		return nil
	})
}

// report fails the test for everything that a client's applications have noticed, and returns their row of the table.
func (op plannedOperation) report(t *testing.T, client plannedClient, apps []*trackedApp, began time.Time) string {
	const maxExamples = 3
	var total impact
	counts := map[missKind]int{}
	for _, app := range apps {
		app.mu.Lock()
		seen := measureImpact(app.messages, began, time.Now())
		if len(app.unknown) > 0 {
			t.Errorf("%s: %s received messages that it had not sent: %q", op.name, app.name, app.unknown)
		}
		app.mu.Unlock()

		total.publishes += seen.publishes
		total.longestPublish = max(total.longestPublish, seen.longestPublish)
		total.longestPause = max(total.longestPause, seen.longestPause)
		for _, kind := range slices.Sorted(maps.Keys(seen.misses)) {
			misses := seen.misses[kind]
			counts[kind] += len(misses)
			examples := misses[:min(len(misses), maxExamples)]
			t.Errorf("%s: %s saw %d %s:\n%s", op.name, app.name, len(misses), kind, strings.Join(examples, "\n"))
		}
	}
	return fmt.Sprintf("| %s | %s | %d | %d | %.1f s | %.1f s | %d | %d | %d |", op.title, client.title, total.publishes, counts[failedPublish],
		total.longestPublish.Seconds(), total.longestPause.Seconds(), counts[redelivery], counts[changedRetry], counts[reordering])
}
