//go:build slow

package chaos

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/sys"
	"geomq/internal/testkit/must"
)

// compatAckWait is shorter than the default of 30 s, so that a message whose acknowledgement is lost is redelivered sooner.
const compatAckWait = 10 * time.Second

// A compatProgram is an ordinary NATS application, and a row of the table in docs/compatibility.md. It knows one
// address and the name of the stream. It never creates its consumer again, unless its client library does.
type compatProgram struct {
	client, consumer string
	// durable is the name of its consumer, or empty if that is not durable.
	durable string
	start   func(t *testing.T, a *application)
}

// ephemeralSub is the only program whose consumer is neither durable nor ordered, and so ends with its broker.
const ephemeralSub = "ephemeral, `sub 'orders.>' --all`"

const (
	jetstreamAPI = "nats.go, `jetstream`"
	legacyAPI    = "nats.go, `JetStreamContext`"
)

var compatPrograms = []compatProgram{
	{jetstreamAPI, "durable, `Consume`; declares the stream", "go-consume", startConsume},
	{jetstreamAPI, "durable, `Fetch`", "go-fetch", startFetch},
	{jetstreamAPI, "durable, push", "go-push", startPush},
	{jetstreamAPI, "ordered", "", startOrdered},
	{legacyAPI, "durable, `QueueSubscribe`, two members", "legacy-queue", startLegacyQueue},
	{legacyAPI, "durable, `PullSubscribe`", "legacy-pull", startLegacyPull},
	{legacyAPI, "ordered", "", startLegacyOrdered},
	{"nats.js", "durable, `consume`", "js-consume", startJavaScript},
	{"nats.js", "ordered", "", startJavaScript},
	{"`nats` CLI", "durable, `consumer next` in a loop", "cli-next", startCLINext},
	{"`nats` CLI", "durable, push, `consumer sub`", "cli-sub", startCLISub},
	{"`nats` CLI", ephemeralSub, "", startCLIEphemeral},
}

// connect uses the default options, apart from handlers that only record.
func (a *application) connect(t *testing.T) *nats.Conn {
	nc := must.Get(nats.Connect(a.cli.url,
		nats.DisconnectErrHandler(func(*nats.Conn, error) { a.disconnected() }),
		nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) { a.logf("%v", err) }),
	))(t)
	t.Cleanup(nc.Close)
	a.conns = append(a.conns, nc)
	return nc
}

func (a *application) jetStream(t *testing.T) jetstream.JetStream {
	return must.Get(jetstream.New(a.connect(t)))(t)
}

func (a *application) legacyJetStream(t *testing.T) nats.JetStreamContext {
	return must.Get(a.connect(t).JetStream())(t)
}

func (a *application) consumerConfig() jetstream.ConsumerConfig {
	return jetstream.ConsumerConfig{Durable: a.durable, AckWait: compatAckWait}
}

func (a *application) handle(m jetstream.Msg) {
	if a.received(string(m.Data())); a.durable != "" {
		_ = m.Ack() // otherwise the message is redelivered, which the test counts
	}
}

func (a *application) logConsumeErrors() jetstream.ConsumeErrHandler {
	return func(_ jetstream.ConsumeContext, err error) { a.logf("%v", err) }
}

// repeat calls f until the test ends, with a pause after each error.
func (a *application) repeat(t *testing.T, f func() error) {
	var loop sync.WaitGroup
	t.Cleanup(loop.Wait)
	loop.Go(func() {
		for t.Context().Err() == nil {
			if err := f(); err != nil {
				a.logf("%v", err)
				sys.Sleep(t.Context(), retryInterval)
			}
		}
	})
}

func startConsume(t *testing.T, a *application) {
	stream := must.Get(a.jetStream(t).CreateOrUpdateStream(t.Context(), jetstream.StreamConfig{Name: Log, Subjects: []string{Topic}}))(t)
	consumer := must.Get(stream.CreateOrUpdateConsumer(t.Context(), a.consumerConfig()))(t)
	t.Cleanup(must.Get(consumer.Consume(a.handle, a.logConsumeErrors()))(t).Stop)
}

func startFetch(t *testing.T, a *application) {
	consumer := must.Get(a.jetStream(t).CreateOrUpdateConsumer(t.Context(), Log, a.consumerConfig()))(t)
	a.repeat(t, func() error {
		batch, err := consumer.Fetch(20, jetstream.FetchMaxWait(2*time.Second))
		if err != nil {
			return err
		}
		for m := range batch.Messages() {
			a.handle(m)
		}
		return batch.Error()
	})
}

func startPush(t *testing.T, a *application) {
	cfg := a.consumerConfig()
	cfg.DeliverSubject = "deliver." + a.durable
	consumer := must.Get(a.jetStream(t).CreateOrUpdatePushConsumer(t.Context(), Log, cfg))(t)
	t.Cleanup(must.Get(consumer.Consume(a.handle, a.logConsumeErrors()))(t).Stop)
}

func startOrdered(t *testing.T, a *application) {
	consumer := must.Get(a.jetStream(t).OrderedConsumer(t.Context(), Log, jetstream.OrderedConsumerConfig{}))(t)
	t.Cleanup(must.Get(consumer.Consume(a.handle, a.logConsumeErrors()))(t).Stop)
}

func (a *application) handleLegacy(m *nats.Msg) { a.received(string(m.Data)) }

func startLegacyQueue(t *testing.T, a *application) {
	for range 2 {
		must.Get(a.legacyJetStream(t).QueueSubscribe(Topic, a.durable, a.handleLegacy, nats.AckWait(compatAckWait)))(t)
	}
}

func startLegacyPull(t *testing.T, a *application) {
	sub := must.Get(a.legacyJetStream(t).PullSubscribe(Topic, a.durable, nats.AckWait(compatAckWait)))(t)
	a.repeat(t, func() error {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second) // the default of Fetch
		defer cancel()
		batch, err := sub.Fetch(20, nats.Context(ctx))
		for _, m := range batch {
			a.handleLegacy(m)
			_ = m.Ack() // otherwise the message is redelivered, which the test counts
		}
		return err
	})
}

func startLegacyOrdered(t *testing.T, a *application) {
	must.Get(a.legacyJetStream(t).Subscribe(Topic, a.handleLegacy, nats.OrderedConsumer()))(t)
}

func startJavaScript(t *testing.T, a *application) {
	args := []string{"natsjs/consume.mjs", a.cli.url}
	if a.durable != "" {
		args = append(args, a.durable, fmt.Sprint(compatAckWait.Milliseconds()))
	}
	a.runOnce(t, exec.CommandContext(t.Context(), "node", args...))
}

// startCLINext restarts the command, which exits whenever no message arrives within its timeout.
func startCLINext(t *testing.T, a *application) {
	a.cli.run(t, "consumer", "add", Log, a.durable, "--pull", "--wait", compatAckWait.String(), "--defaults")
	a.repeat(t, func() error {
		return a.run(a.cli.command(t.Context(), "consumer", "next", Log, a.durable, "--count", "1000000", "--raw"))
	})
}

func startCLISub(t *testing.T, a *application) {
	a.cli.run(t, "consumer", "add", Log, a.durable, "--target", "deliver."+a.durable, "--ack", "explicit", "--wait", compatAckWait.String(), "--defaults")
	a.runOnce(t, a.cli.command(t.Context(), "consumer", "sub", Log, a.durable, "--raw"))
}

func startCLIEphemeral(t *testing.T, a *application) {
	a.runOnce(t, a.cli.command(t.Context(), "sub", Topic, "--all", "--raw"))
}

// runOnce runs a command in the background. The command must end with the test's context.
func (a *application) runOnce(t *testing.T, cmd *exec.Cmd) {
	var process sync.WaitGroup
	t.Cleanup(process.Wait)
	process.Go(func() { a.logf("exited: %v", a.run(cmd)) })
}

// run runs a command that prints the body of each message on a line.
func (a *application) run(cmd *exec.Cmd) error {
	output, input := io.Pipe()
	cmd.Stdout, cmd.Stderr = input, input
	go func() { input.CloseWithError(cmd.Run()) }()
	lines := bufio.NewScanner(output)
	for lines.Scan() {
		if line := lines.Text(); compatBody.MatchString(line) {
			a.received(line)
		} else if line != "" {
			a.logf("%s", line)
		}
	}
	return lines.Err()
}

// natsCLI runs the nats command against one server, without the user's contexts.
type natsCLI struct{ path, url, home string }

// buildNATSCLI returns the path of the version that natscli/natscli.mod pins. The go command caches the binary.
func buildNATSCLI(t *testing.T) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.Command("go", "tool", "-modfile=natscli/natscli.mod", "-n", "nats")
	cmd.Stderr = &stderr
	path, err := cmd.Output()
	if err != nil {
		t.Skipf("SKIPPED: the nats CLI could not be built, so it was not tested: %v\n%s", err, &stderr)
	}
	return strings.TrimSpace(string(path))
}

func (c natsCLI) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, c.path, args...)
	cmd.Env = []string{"NATS_URL=" + c.url, "HOME=" + c.home, "PATH=" + os.Getenv("PATH")}
	return cmd
}

// run returns the output of a command that must succeed.
func (c natsCLI) run(t *testing.T, args ...string) string {
	t.Helper()
	out, err := c.command(t.Context(), args...).CombinedOutput()
	if err != nil {
		t.Fatalf("nats %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return string(out)
}

// runInTerminal runs a shell command line in a pseudo-terminal, which nats stream view requires.
func (c natsCLI) runInTerminal(ctx context.Context, line string) (string, error) {
	script := natsCLI{"script", c.url, c.home}
	out, err := script.command(ctx, "--quiet", "--return", "--command", fmt.Sprintf("%q%s", c.path, strings.TrimPrefix(line, "nats")), os.DevNull).CombinedOutput()
	return string(out), err
}
