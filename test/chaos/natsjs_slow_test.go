//go:build slow

package chaos

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"geomq/configs"
	"geomq/internal/testkit"
)

// rateVariable sets the messages per second of each region's application, 500 by default. Two idle cores sustain about
// 1,900.
const rateVariable = "GEOMQ_NATSJS_RATE"

// Unmodified nats.js clients publish and consume for a group in each region, through gateways. us-east is killed, and
// later paused. Its clients fail over and back. The checker uses their acknowledgements and reads.
func TestSlowClientsInJavaScript(t *testing.T) {
	needsNATSJS(t)
	r := StartRegions(t, Options{Configure: func(c *configs.Config) { c.Failover.HomeAfter = 2 * time.Second }})
	awaitJoined(t, r, "us-east", "eu-west", "ap-south")
	w := watchAll(t, r)
	l := startGroupWorkload(t, r, 15*time.Second)
	apps := map[string]*natsJS{}
	for _, region := range l.regions {
		apps[region.Name] = startNATSJS(t, startGateway(t, r, region.Name), region.Name, w, l)
	}
	var away []outage
	for _, loss := range []struct {
		name       string
		lose, back func(*Regions, testing.TB, string)
	}{{"killed", (*Regions).Kill, (*Regions).Restart}, {"stopped", (*Regions).Stop, (*Regions).Continue}} {
		rate := apps["us-east"].rate(t, 3*time.Second)
		l.await(t, 500, "us-east", time.Now())
		lost := time.Now()
		loss.lose(r, t, "us-east")
		elsewhere := apps["us-east"].until(t, lost, func(log string) bool { return log != stream("us-east") })
		taken := l.awaitTakeover(t, "us-east", lost)
		testkit.Await(t, time.Minute, func(ctx context.Context) error { return l.idle(ctx, stream("us-east")) })
		done, returned := time.Since(lost), time.Now()
		loss.back(r, t, "us-east")
		home := apps["us-east"].until(t, returned, func(log string) bool { return log == stream("us-east") })
		l.await(t, 500, "us-east", returned)
		away = append(away, outage{lost.Add(-ackLossWindow), time.Now()})
		t.Logf("us-east was %s at %.0f messages/s: client failover after %s, group takeover after %s, backlog done after %s; client failback %s after the return",
			loss.name, rate, elsewhere, taken, done, home)
		if elsewhere > 5*time.Second || taken > maxTakeoverTime {
			t.Errorf("%s is more than 5 s, or %s more than %s", elsewhere, taken, maxTakeoverTime)
		}
	}
	for _, app := range apps {
		app.finish(t)
	}
	entries, twice, err := l.account(t.Context(), time.Minute)
	if err != nil {
		t.Error(err)
	}
	if err := l.checkRedeliveries(twice, away); err != nil {
		t.Error(err)
	}
	verified(t, r)
	w.check(t)
	t.Logf("%d entries, none skipped, %d processed twice", entries, len(twice))
}

// natsjs/own.mjs creates plain streams, buckets, object stores and services with nats.js, in a region of one broker and
// in one of three.
func TestSlowOwnStreamsInJavaScript(t *testing.T) {
	needsNATSJS(t)
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}, Brokers: map[string]int{"eu-west": 3}})
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	for _, region := range r.All() {
		if out, err := exec.CommandContext(ctx, "node", "natsjs/own.mjs", region.NATS, region.Name).CombinedOutput(); err != nil {
			t.Errorf("in %s: %v\n%s", region.Name, err, out)
		}
	}
}

// needsNATSJS skips a test where there is no Node.js, or no nats.js.
func needsNATSJS(t *testing.T) {
	t.Helper()
	if _, err := exec.LookPath("node"); err != nil {
		t.Skip("SKIPPED: no Node.js is installed, so no client in JavaScript was tested")
	}
	if _, err := os.Stat("natsjs/node_modules/nats"); err != nil {
		t.Skip("SKIPPED: nats.js is not installed, so it was not tested: npm ci --prefix test/chaos/natsjs")
	}
}

// logHistories records all logs as seen from all regions. Any client may write to any log.
type logHistories struct {
	regions   []Region
	histories map[string]*History // keyed by stream
}

func watchAll(t *testing.T, r *Regions) *logHistories {
	w := &logHistories{regions: r.All(), histories: map[string]*History{}}
	for _, origin := range w.regions {
		h := NewHistory()
		h.Origin = origin.Name
		w.histories[stream(origin.Name)] = h
		for _, region := range w.regions {
			go h.Observe(t.Context(), region, stream(origin.Name))
		}
	}
	return w
}

// check compares the final state of all regions with the clients' acknowledgements and reads.
func (w *logHistories) check(t *testing.T) {
	t.Helper()
	opts := CheckOptions{
		Order:    func(id string) int { return positionOf(lineOf(id)) },
		Producer: func(id string) string { return strings.TrimSuffix(id, lineOf(id)) },
	}
	for log, h := range w.histories {
		var logCopies []LogCopy
		for _, region := range w.regions {
			logCopy, err := h.readCopyWithRetry(t.Context(), region, log)
			if err != nil {
				t.Fatal(err)
			}
			logCopies = append(logCopies, logCopy)
		}
		account, err := h.Evaluate(logCopies, opts)
		if err != nil || account.Lost.Len() > 0 {
			t.Errorf("I1: %s: %d acknowledged messages were lost, %v", log, account.Lost.Len(), err)
		}
		t.Logf("%s: %d acknowledged, %d held", log, account.Acked, len(logCopies[0].Entries))
	}
}

// natsJS is a running natsjs/app.mjs.
type natsJS struct {
	region string
	input  io.WriteCloser
	done   chan struct{} // closed when it has published its last message

	mu   sync.Mutex
	acks []ack
}

// ack is an acknowledgement that an application got.
type ack struct {
	at  time.Time
	log string
}

// appEvent is one line of the application's output.
type appEvent struct {
	Did, ID, Stream, Subject, Body string
	Offset                         uint64
	At                             int64 // milliseconds since 1970
}

func startNATSJS(t *testing.T, address, region string, w *logHistories, l *groupWorkload) *natsJS {
	t.Helper()
	args := []string{address, region, cmp.Or(os.Getenv(rateVariable), "500"), l.group}
	for log := range w.histories {
		args = append(args, log)
	}
	return runNATSJS(t, region, w, l, "", args...)
}

// runNATSJS runs natsjs/app.mjs. Empty settings select its default connection options.
func runNATSJS(t *testing.T, region string, w *logHistories, l *groupWorkload, settings string, args ...string) *natsJS {
	t.Helper()
	cmd := exec.Command("node", append([]string{"natsjs/app.mjs"}, args...)...)
	cmd.Env = append(os.Environ(), "NATS_SETTINGS="+settings)
	cmd.Stderr = new(bytes.Buffer)
	input, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	output, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	a := &natsJS{region: region, input: input, done: make(chan struct{})}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for lines := bufio.NewScanner(output); lines.Scan(); {
			var line appEvent
			if json.Unmarshal(lines.Bytes(), &line) == nil {
				a.record(line, w, l)
			}
		}
	}()
	t.Cleanup(func() {
		_ = input.Close() // makes it exit
		<-ended
		if err := cmd.Wait(); err != nil {
			t.Errorf("the application of %s: %v\n%s", region, err, cmd.Stderr)
		}
	})
	return a
}

// record records an event of the application.
func (a *natsJS) record(line appEvent, w *logHistories, l *groupWorkload) {
	switch h := w.histories[line.Stream]; line.Did {
	case "publish":
		for _, any := range w.histories { // an attempt without an answer may have been stored anywhere
			any.Sent(line.ID)
		}
		h.Acked(line.ID, line.Offset)
		a.mu.Lock()
		a.acks = append(a.acks, ack{time.Now(), line.Stream})
		a.mu.Unlock()
	case "work":
		h.RecordRead(a.region, line.Offset, DigestMessage(line.Subject, line.ID, []byte(line.Body)))
		at := time.UnixMilli(line.At)
		l.record(position{line.Stream, line.Offset}, delivery{region: a.region, began: at, acked: at})
	case "finish":
		close(a.done)
	}
}

// until waits for an acknowledgement from a matching log after since, and returns the elapsed time.
func (a *natsJS) until(t *testing.T, since time.Time, by func(log string) bool) (took time.Duration) {
	t.Helper()
	testkit.Await(t, time.Minute, func(context.Context) error {
		a.mu.Lock()
		defer a.mu.Unlock()
		for _, ack := range a.acks {
			if ack.at.After(since) && by(ack.log) {
				took = ack.at.Sub(since)
				return nil
			}
		}
		return fmt.Errorf("the client of %s has %d acknowledgements, but none matches", a.region, len(a.acks))
	})
	return took
}

// rate measures the application's acknowledgements per second.
func (a *natsJS) rate(t *testing.T, over time.Duration) float64 {
	t.Helper()
	count := func() int {
		a.mu.Lock()
		defer a.mu.Unlock()
		return len(a.acks)
	}
	before, began := count(), time.Now()
	after(t, over)
	return float64(count()-before) / time.Since(began).Seconds()
}

// finish stops the application after its last message is acknowledged.
func (a *natsJS) finish(t *testing.T) {
	t.Helper()
	if _, err := io.WriteString(a.input, "finish\n"); err != nil {
		t.Fatal(err)
	}
	select {
	case <-a.done:
	case <-time.After(time.Minute):
		t.Fatalf("the client of %s has not finished", a.region)
	}
}
