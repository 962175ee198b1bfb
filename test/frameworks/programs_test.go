package frameworks

import (
	"bufio"
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	wmjetstream "github.com/ThreeDotsLabs/watermill-nats/v2/pkg/jetstream"
	wmnats "github.com/ThreeDotsLabs/watermill-nats/v2/pkg/nats"
	"github.com/ThreeDotsLabs/watermill/message"

	"geomq/internal/testkit/must"
)

// A program is a way to use a framework. It runs behind the gateway of east.
type program struct {
	name  string
	start func(app *application, region string)
	// shared programs have a second instance behind the gateway of west, and each message is for one of the two.
	shared bool
}

// consumers are the programs of the table in docs/compatibility.md.
var consumers = []program{
	{name: "watermill-nats-default", start: watermillNATS("")},
	{name: "watermill-nats-durable", start: watermillNATS("watermill"), shared: true},
	{name: "watermill-jetstream-default", start: watermillJetStream(nil)},
	{name: "watermill-jetstream-grouped", start: watermillJetStream(wmjetstream.GroupedConsumer("billing")), shared: true},
	{name: "py-push", start: python},
	{name: "py-pull", start: python},
	{name: "py-ordered", start: python},
	{name: "faststream-default", start: python},
	{name: "faststream-push", start: python},
	{name: "faststream-pull", start: python},
	{name: "jnats-durable", start: java},
	{name: "jnats-ordered", start: java},
	{name: "jnats-next", start: java},
}

var fastStreamPublisher = program{name: "faststream-publish", start: python}

// An application is the running instances of a program, and the record of what they have done.
type application struct {
	program
	deployment *deployment

	mu         sync.Mutex          // guards the fields below
	received   map[string][]string // the region of the instance for each delivery, by body
	sent       []string            // the acknowledged bodies
	reconnects int
	log        []string
}

func (d *deployment) startApplication(p program) *application {
	app := &application{program: p, deployment: d, received: map[string][]string{}}
	p.start(app, "east")
	if p.shared {
		p.start(app, "west")
	}
	return app
}

// record adds a line of an instance's output to the record.
func (a *application) record(region, line string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch event, body, _ := strings.Cut(line, " "); event {
	case "received":
		a.received[body] = append(a.received[body], region)
	case "reconnected":
		a.reconnects++
	case "sent":
		a.sent = append(a.sent, body)
	default:
		a.log = append(a.log, fmt.Sprintf("%s %s: %s", time.Now().Format(time.TimeOnly), region, line))
	}
}

func (a *application) deliveries() map[string][]string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return maps.Clone(a.received)
}

func (a *application) acknowledged() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.sent
}

// takeReconnects returns the number of reconnects since the last call.
func (a *application) takeReconnects() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	n := a.reconnects
	a.reconnects = 0
	return n
}

// recentLog returns the last lines of output that are not about a message.
func (a *application) recentLog() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return strings.Join(a.log[max(0, len(a.log)-20):], "\n")
}

func python(app *application, region string) {
	app.startProcess(region, ".installed/python/bin/python", "python/program.py")
}

func java(app *application, region string) {
	// The first two flags only reduce the JVM's CPU time.
	app.startProcess(region, "java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", ".installed/java:.installed/java/*", "Program")
}

func javaScript(app *application, region string) {
	app.startProcess(region, "node", "../chaos/natsjs/drained.mjs")
}

func needInstalled(t *testing.T) {
	if _, err := os.Stat(".installed/java/Program.class"); err != nil {
		t.Fatalf("run test/frameworks/install first: %v", err)
	}
}

// startProcess runs an instance until the test ends.
func (a *application) startProcess(region, command string, args ...string) {
	d := a.deployment
	a.startCommand(region, exec.CommandContext(d.t.Context(), command, append(args, a.name, d.gateway(region), d.path("client"))...))
}

// startCommand starts an instance, and records its output. The command must have the test's context.
func (a *application) startCommand(region string, cmd *exec.Cmd) {
	d := a.deployment
	output, err := cmd.StdoutPipe()
	must.NoError(d.t, err)
	cmd.Stderr = cmd.Stdout
	must.NoError(d.t, cmd.Start())
	var running sync.WaitGroup
	d.t.Cleanup(running.Wait)
	running.Go(func() {
		for lines := bufio.NewScanner(output); lines.Scan(); {
			a.record(region, lines.Text())
		}
		a.record(region, fmt.Sprint("the process has exited: ", cmd.Wait()))
	})
}

// watermillNATS starts a subscriber of Watermill's package nats. Without a group it has the default configuration.
func watermillNATS(group string) func(*application, string) {
	return func(app *application, region string) {
		d := app.deployment
		subscriber, err := wmnats.NewSubscriberWithNatsConn(d.connect(d.t, region), wmnats.SubscriberSubscriptionConfig{
			QueueGroupPrefix: group,
			JetStream:        wmnats.JetStreamConfig{DurablePrefix: group},
		}, app.watermillLogger(region))
		must.NoError(d.t, err)
		app.subscribe(region, subscriber)
	}
}

// watermillJetStream starts a subscriber of Watermill's package jetstream. A nil initializer selects its default.
func watermillJetStream(initializer wmjetstream.ResourceInitializer) func(*application, string) {
	return func(app *application, region string) {
		d := app.deployment
		subscriber, err := wmjetstream.NewSubscriber(wmjetstream.SubscriberConfig{
			Conn:                d.connect(d.t, region),
			Logger:              app.watermillLogger(region),
			ResourceInitializer: initializer,
		})
		must.NoError(d.t, err)
		app.subscribe(region, subscriber)
	}
}

// subscribe records and acknowledges the messages of a Watermill subscriber.
func (a *application) subscribe(region string, subscriber message.Subscriber) {
	// Package jetstream can panic if it is cancelled while a message arrives, so the subscription ends with its connection.
	messages, err := subscriber.Subscribe(context.Background(), orders)
	must.NoError(a.deployment.t, err)
	go func() {
		for m := range messages {
			a.record(region, "received "+string(m.Payload))
			m.Ack()
		}
	}()
}

// errorLogger passes Watermill's errors to a function, and drops its other messages.
type errorLogger struct {
	watermill.NopLogger
	print func(line string)
}

func (l errorLogger) Error(text string, err error, _ watermill.LogFields) {
	l.print(fmt.Sprintf("%s: %v", text, err))
}

func (a *application) watermillLogger(region string) watermill.LoggerAdapter {
	return errorLogger{print: func(line string) { a.record(region, line) }}
}
