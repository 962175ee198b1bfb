//go:build slow

package chaos

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/internal/sys"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/tool/lab"
)

// Each of these tests checks one column of the table in docs/compatibility.md, and the commands on that page.

func TestSlowCompatibilityOneBrokerOneQueue(t *testing.T) {
	testCompatibility(t, "1 broker, 1 queue", 1, 1)
}

func TestSlowCompatibilityOneBrokerFourQueues(t *testing.T) {
	testCompatibility(t, "1 broker, 4 queues", 1, 4)
}

func TestSlowCompatibilityThreeBrokersOneQueue(t *testing.T) {
	testCompatibility(t, "3 brokers, 1 queue", 3, 1)
}

const (
	// compatHome is the region of the applications. The test kills it.
	compatHome = "us-east"
	// compatInterval is the time between the messages of each region.
	compatInterval = 100 * time.Millisecond
	// compatBacklog is the number of messages of each region before the applications start. All fit on one page of nats stream view.
	compatBacklog = 8
)

// compatBody matches the body of a message: its origin and its number there.
var compatBody = regexp.MustCompile(`^[a-z]+-[a-z]+-\d+$`)

// testCompatibility runs all programs behind one gateway, while their region is killed and restarted.
func testCompatibility(t *testing.T, column string, brokers, queues int) {
	needsNATSJS(t)
	cli := natsCLI{path: buildNATSCLI(t), home: t.TempDir()}
	r := StartRegions(t, Options{Brokers: map[string]int{compatHome: brokers}, Configure: func(c *configs.Config) {
		fastFailback(c)
		c.Logs[0].Queues = queues
	}})
	awaitJoined(t, r, "us-east", "eu-west", "ap-south")
	cli.url = "nats://" + startGateway(t, r, compatHome)
	run := &compatRun{t: t, regions: r, acked: map[string]time.Time{}}

	var producers []func(context.Context)
	for _, region := range r.All() {
		publish := run.producer(region)
		for range compatBacklog {
			publish(t.Context())
		}
		producers = append(producers, publish)
	}
	for _, p := range compatPrograms {
		run.apps = append(run.apps, startApplication(t, p, cli))
	}
	run.awaitAll()
	run.checkCommands(cli)

	publishing, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	began := time.Now()
	for _, publish := range producers {
		running.Go(func() {
			for sys.Sleep(publishing, compatInterval) {
				publish(publishing)
			}
		})
	}
	run.injectFaults()
	stop()
	running.Wait()
	ended := time.Now()
	run.restartStalled()
	run.awaitAll()
	// A message whose acknowledgement was lost is redelivered after the ack wait.
	after(t, time.Until(run.lastDisconnect().Add(compatAckWait+ackSyncDelay)))
	run.checkTable(column, interval{began, ended})
}

// compatRun is one deployment with its producers and applications.
type compatRun struct {
	t       *testing.T
	regions *Regions
	apps    []*application
	kills   []time.Time
	// movedHome is when the gateway had moved the applications back.
	movedHome time.Time

	mu    sync.Mutex
	acked map[string]time.Time // when each acknowledged message was first sent, by body
}

// producer returns a function that publishes a region's next message, and retries until it is acknowledged.
func (c *compatRun) producer(region Region) func(context.Context) {
	js, n := connect(c.t, region), 0
	return func(ctx context.Context) {
		n++
		body, sent := fmt.Sprintf("%s-%d", region.Name, n), time.Now()
		err := lab.Until(ctx, failbackTimeout, func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
			defer cancel()
			_, err := js.Publish(ctx, fmt.Sprint("orders.created.", n%16), []byte(body), jetstream.WithMsgID(body))
			return err
		})
		c.mu.Lock()
		defer c.mu.Unlock()
		if err == nil {
			c.acked[body] = sent
		}
	}
}

func (c *compatRun) acknowledged() map[string]time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.acked)
}

// injectFaults kills and restarts one broker if there are several, and then the whole region.
func (c *compatRun) injectFaults() {
	t, r, nodes := c.t, c.regions, c.regions.Nodes(compatHome)
	c.awaitProgress("the start", "us-east", "eu-west", "ap-south")
	after(t, ackLossWindow+ackSyncDelay) // so that some messages are too old to be redelivered
	if len(nodes) > 1 {
		c.kill(nodes[0]) // the gateway was configured with this node
		c.awaitProgress("the kill of one broker", "us-east", "eu-west", "ap-south")
		r.Restart(t, nodes[0])
		c.awaitProgress("the restart of that broker", "us-east", "eu-west", "ap-south")
	}
	c.kill(nodes...)
	c.awaitProgress("the kill of the region", "eu-west", "ap-south")
	c.awaitServedBy(false)
	for _, node := range nodes {
		r.Launch(t, node)
	}
	c.awaitServedBy(true)
	if err := testkit.Eventually(t, failbackTimeout, c.allAtHome); err != nil {
		t.Error(err)
	}
	c.movedHome = time.Now()
	c.awaitProgress("the failback", "us-east", "eu-west", "ap-south")
}

func (c *compatRun) kill(nodes ...string) {
	c.kills = append(c.kills, time.Now())
	c.t.Logf("%s kill %v", timeOfDay(time.Now()), nodes)
	for _, node := range nodes {
		c.regions.Kill(c.t, node)
	}
}

// awaitServedBy waits until the home region has failed back, or until it has failed over.
func (c *compatRun) awaitServedBy(home bool) {
	err := testkit.Eventually(c.t, failbackTimeout, func(ctx context.Context) error {
		s, err := c.regions.RegionStatus(ctx, "eu-west", compatHome)
		if err == nil && (s.StandIn == compatHome) != home {
			err = fmt.Errorf("eu-west reports: %s", s)
		}
		return err
	})
	if err != nil {
		c.t.Fatal(err)
	}
}

// allAtHome returns an error until the gateway has moved every Go application to the home region. It does that without
// closing their connections, so each of them asks for the JetStream domain, which is the name of its region.
func (c *compatRun) allAtHome(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	for _, a := range c.apps {
		for _, nc := range a.conns {
			info, err := must.Get(jetstream.New(nc))(c.t).AccountInfo(ctx)
			if err != nil {
				return fmt.Errorf("%s: %w", a, err)
			}
			if info.Domain != compatHome {
				return fmt.Errorf("the gateway has not moved %s from %q back to %s", a, info.Domain, compatHome)
			}
		}
	}
	return nil
}

// awaitProgress waits until every application has received a message that each origin publishes from now on.
func (c *compatRun) awaitProgress(event string, origins ...string) {
	since := time.Now()
	err := testkit.Eventually(c.t, resumeTimeout, func(context.Context) (err error) {
		acked := c.acknowledged()
		maps.DeleteFunc(acked, func(_ string, sent time.Time) bool { return sent.Before(since) })
		for _, a := range c.apps {
			if a.consumer == ephemeralSub && len(c.kills) > 0 {
				continue
			}
			for _, origin := range origins {
				if !slices.ContainsFunc(slices.Collect(maps.Keys(acked)), func(body string) bool { return strings.HasPrefix(body, origin) && a.has(body) }) {
					err = errors.Join(err, fmt.Errorf("%s has received no new message of %s; its log: %q", a, origin, a.snapshot().log))
					break
				}
			}
		}
		return err
	})
	if err != nil {
		c.t.Errorf("I15: after %s: %v", event, err)
		return
	}
	c.t.Logf("%s all applications receive messages %.1f s after %s", timeOfDay(time.Now()), time.Since(since).Seconds(), event)
}

// restartStalled starts the program with the ephemeral consumer again, if it has stopped receiving.
func (c *compatRun) restartStalled() {
	for i, a := range c.apps {
		if missing := len(c.missing(a.has)); a.consumer == ephemeralSub && missing > 0 {
			c.t.Logf("%s has stopped %d messages before the end, and is restarted", a, missing)
			c.apps[i] = startApplication(c.t, a.compatProgram, a.cli)
			c.apps[i].restarted = true
		}
	}
}

// awaitAll waits until every application has received every acknowledged message.
func (c *compatRun) awaitAll() {
	err := testkit.Eventually(c.t, resumeTimeout, func(context.Context) (err error) {
		for _, a := range c.apps {
			if missing := c.missing(a.has); len(missing) > 0 {
				err = errors.Join(err, fmt.Errorf("%s has not received %d messages, such as %v", a, len(missing), missing[:min(len(missing), 10)]))
			}
		}
		return err
	})
	if err != nil {
		c.t.Errorf("I14: %v", err)
	}
}

// missing returns the acknowledged messages for which has is false, oldest first.
func (c *compatRun) missing(has func(body string) bool) []string {
	acked := c.acknowledged()
	bodies := slices.SortedFunc(maps.Keys(acked), func(a, b string) int { return acked[a].Compare(acked[b]) })
	return slices.DeleteFunc(bodies, has)
}

// interruptions returns when brokers were killed, and when the gateway moved clients. It moves all of them at about the
// same time, so the Go applications stand for the other processes too.
func (c *compatRun) interruptions() []time.Time {
	times := append(slices.Clone(c.kills), c.movedHome)
	for _, a := range c.apps {
		times = append(times, a.snapshot().disconnects...)
	}
	return times
}

func (c *compatRun) lastDisconnect() time.Time {
	return slices.MaxFunc(c.interruptions(), time.Time.Compare)
}

// checkTable prints what each application has received, and compares the results with a column of the documentation.
func (c *compatRun) checkTable(column string, publishing interval) {
	t, table := c.t, compatTable(c.t, "Client")
	index := slices.Index(table[0], column)
	if index < 0 || len(table)-1 != len(c.apps) {
		t.Fatalf("docs/compatibility.md needs the column %q and %d rows", column, len(c.apps))
	}
	total := len(c.acknowledged())
	for i, a := range c.apps {
		s, missing := a.snapshot(), len(c.missing(a.has))
		duplicates, unexplained := s.duplicates(c.interruptions())
		pause := max(s.longestPause("eu-west", publishing), s.longestPause("ap-south", publishing)) // these never stop publishing
		t.Logf("%-68s %d of %d messages, %4d duplicates, longest pause %4.1f s", a, total-missing, total, duplicates, pause.Seconds())
		result := "all"
		switch {
		case missing > 0:
			result = "incomplete"
		case a.restarted:
			result = "all, if restarted"
		case a.durable == "":
			result = "all, with replay"
		case len(unexplained) > 0:
			result = "all, with replay"
			t.Errorf("I6: %s received %d messages again that it had acknowledged while no broker failed, such as %s", a, len(unexplained), unexplained[0])
		}
		if row := table[i+1]; row[0] != a.client || row[1] != a.consumer || row[index] != result {
			t.Errorf("docs/compatibility.md has %q for %s, %s; the result of %s is %q. Its log:\n%s", row[index], row[0], row[1], a, result, strings.Join(s.log, "\n"))
		}
	}
}

// checkCommands runs the commands in the documentation. No messages are published meanwhile.
func (c *compatRun) checkCommands(cli natsCLI) {
	t := c.t
	if _, err := exec.LookPath("script"); err != nil {
		t.Skip("SKIPPED: script is not installed, so the nats CLI cannot run in a terminal")
	}
	total := len(c.acknowledged())
	var messages, consumers []string
	for body := range c.acknowledged() {
		messages = append(messages, `(?m)^`+body+`\s`)
	}
	for _, a := range c.apps {
		consumers = append(consumers, a.durable)
	}
	expected := map[string][]string{
		"nats sub 'orders.>' --all --terminate-at-end": messages,
		"nats stream view ORDERS 25":                   messages,
		"nats stream info ORDERS":                      {fmt.Sprintf(`Messages: %d\s`, total), `Subjects: orders\.>`},
		"nats stream ls":                               {fmt.Sprintf(`ORDERS .* %d `, total)},
		"nats consumer info ORDERS cli-next":           {`Unprocessed Messages: 0\s`, `Outstanding Acks: 0 `},
		"nats consumer ls ORDERS":                      consumers,
		"nats consumer report ORDERS":                  consumers,
	}
	rows := compatTable(t, "Command")[1:]
	if len(rows) != len(expected) {
		t.Errorf("docs/compatibility.md lists %d commands, and the test has %d", len(rows), len(expected))
	}
	colors := regexp.MustCompile("\x1b\\[[0-9;]*m")
	for _, row := range rows {
		line := strings.Trim(row[0], "`")
		if expected[line] == nil {
			t.Errorf("the test has no expectation for the command %s in docs/compatibility.md", line)
			continue
		}
		// Counts may lag while positions are replicated, but a command must never fail.
		err := testkit.Eventually(t, 20*time.Second, func(ctx context.Context) error {
			out, err := cli.runInTerminal(ctx, line)
			if err != nil && ctx.Err() == nil {
				t.Errorf("%s: %v\n%s", line, err, out)
				return nil
			}
			for _, pattern := range expected[line] {
				if !regexp.MustCompile(pattern).MatchString(colors.ReplaceAllString(out, "")) {
					err = fmt.Errorf("the output does not match %s:\n%s", pattern, out)
				}
			}
			return err
		})
		if err != nil {
			t.Errorf("%s: %v", line, err)
		}
	}
}

// compatTable returns the cells of the table in docs/compatibility.md that has this first heading, including its headings.
func compatTable(t *testing.T, heading string) (rows [][]string) {
	t.Helper()
	page := string(must.Get(os.ReadFile("../../docs/compatibility.md"))(t))
	start := strings.Index(page, "\n| "+heading+" |")
	if start < 0 {
		t.Fatalf("docs/compatibility.md has no table that begins with %q", heading)
	}
	table, _, _ := strings.Cut(page[start+1:], "\n\n")
	for line := range strings.Lines(table) {
		if !strings.HasPrefix(line, "|-") {
			rows = append(rows, strings.Split(strings.Trim(line, "| \n"), " | "))
		}
	}
	return rows
}

// application is a running compatProgram, and the record of what it has received.
type application struct {
	compatProgram
	cli natsCLI
	// restarted is set if the test has started it in place of an instance that had stalled.
	restarted bool
	conns     []*nats.Conn // of a Go application

	mu sync.Mutex // guards receipts
	receipts
}

// receipts is what an application has recorded.
type receipts struct {
	deliveries  map[string][]time.Time // keyed by body
	disconnects []time.Time
	log         []string
}

func startApplication(t *testing.T, p compatProgram, cli natsCLI) *application {
	a := &application{compatProgram: p, cli: cli, receipts: receipts{deliveries: map[string][]time.Time{}}}
	p.start(t, a)
	return a
}

func (a *application) String() string { return a.client + ": " + a.consumer }

func (a *application) received(body string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.deliveries[body] = append(a.deliveries[body], time.Now())
}

func (a *application) disconnected() {
	a.logf("disconnected")
	a.mu.Lock()
	defer a.mu.Unlock()
	a.disconnects = append(a.disconnects, time.Now())
}

func (a *application) logf(format string, args ...any) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.log = append(a.log, timeOfDay(time.Now())+" "+fmt.Sprintf(format, args...))
}

func (a *application) has(body string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.deliveries[body]) > 0
}

func (a *application) snapshot() receipts {
	a.mu.Lock()
	defer a.mu.Unlock()
	return receipts{maps.Clone(a.deliveries), slices.Clone(a.disconnects), slices.Clone(a.log)}
}

// duplicates counts the repeated deliveries, and describes those that docs/guarantees.md does not allow a durable
// consumer. Applications acknowledge at once, so a delivery may be repeated only if it was close to an interruption.
func (s receipts) duplicates(interruptions []time.Time) (n int, unexplained []string) {
	for body, times := range s.deliveries {
		for i, at := range times[:len(times)-1] {
			n++
			if !slices.ContainsFunc(interruptions, func(t time.Time) bool { return interval{t.Add(-ackLossWindow), t.Add(ackSyncDelay)}.overlaps(at, at) }) {
				unexplained = append(unexplained, fmt.Sprintf("%s at %s and %s", body, timeOfDay(at), timeOfDay(times[i+1])))
			}
		}
	}
	slices.Sort(unexplained)
	return n, unexplained
}

// longestPause returns the longest time within a period in which the application received no new message of an origin.
func (s receipts) longestPause(origin string, period interval) (longest time.Duration) {
	times := []time.Time{period.from, period.to}
	for body, deliveries := range s.deliveries {
		if strings.HasPrefix(body, origin) && period.overlaps(deliveries[0], deliveries[0]) {
			times = append(times, deliveries[0])
		}
	}
	slices.SortFunc(times, time.Time.Compare)
	for i := range times[1:] {
		longest = max(longest, times[i+1].Sub(times[i]))
	}
	return longest
}
