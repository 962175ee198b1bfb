//go:build slow && planned

package chaos

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"geomq/internal/testkit/must"
)

var rocketMQBehaviors = []behavior{plainApp, retryingApp, orderedApp}

// rocketMQTopics returns the topics of a client's applications, in the order of rocketMQBehaviors.
func rocketMQTopics(client string) (topics []string) {
	for _, b := range rocketMQBehaviors {
		topics = append(topics, client+"-"+string(b))
	}
	return topics
}

// rocketMQDriver is a process that runs RocketMQ clients. test/rocketmq/driver describes its input and output.
type rocketMQDriver struct {
	input   io.Writer
	apps    map[string]*trackedApp // by topic
	results map[string]chan error  // of the send in flight, by topic
	ready   chan struct{}
	exited  chan struct{}
}

func (g *generated) startTrackedGoApps() []*trackedApp {
	return g.startDriver("go", exec.Command(buildRocketMQProgram(g.t, "driver")))
}

func (g *generated) startTrackedJavaApps() []*trackedApp {
	installed, err := filepath.Abs("../rocketmq/java/.installed/v5")
	must.NoError(g.t, err)
	if _, err := os.Stat(filepath.Join(installed, "Driver.class")); err != nil {
		g.t.Fatalf("run test/rocketmq/java/install v5 first, or omit java from -planned.clients: %v", err)
	}
	nameServer := g.nodes("west")[0].host + ":9876"
	return g.startDriver("java", exec.Command("java",
		"-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx512m", // these only save CPU time and memory
		"-Dtls.enable=true",
		"-Duser.home="+g.t.TempDir(),
		// Without a name server, RocketMQ's code would look one up on the internet.
		"-Drocketmq.namesrv.addr="+nameServer, "-Drocketmq.namesrv.domain="+nameServer,
		"-cp", installed+string(os.PathListSeparator)+filepath.Join(installed, "*"), "Driver"))
}

// startDriver adds the arguments to a driver's command, and starts it.
func (g *generated) startDriver(client string, cmd *exec.Cmd) (apps []*trackedApp) {
	d := &rocketMQDriver{apps: map[string]*trackedApp{}, results: map[string]chan error{}, ready: make(chan struct{}), exited: make(chan struct{})}
	topics := rocketMQTopics(client)
	for i, topic := range topics {
		app := newTrackedApp(topic, rocketMQBehaviors[i])
		app.producers["producer"] = func(key, body string) error { return d.send(topic, key, body) }
		d.apps[topic] = app
		d.results[topic] = make(chan error, 1)
		apps = append(apps, app)
	}

	cmd.Args = append(cmd.Args, g.nameServers(), "geomq-app", g.path("west-1", "rocketmq.secret"))
	cmd.Args = append(cmd.Args, topics...)
	cmd.Env = append(os.Environ(), "HOME="+g.t.TempDir()) // the client writes its log there
	cmd.Stderr = os.Stderr
	input, err := cmd.StdinPipe()
	must.NoError(g.t, err)
	d.input = input
	output, err := cmd.StdoutPipe()
	must.NoError(g.t, err)
	must.NoError(g.t, cmd.Start())
	go d.read(output)
	g.t.Cleanup(func() {
		_ = cmd.Process.Kill() // fails only if it has exited
		<-d.exited
		_ = cmd.Wait() // reports the signal
	})

	select {
	case <-d.ready:
	case <-d.exited:
		g.t.Fatalf("the %s driver has exited", client)
	case <-time.After(2 * time.Minute):
		g.t.Fatalf("timed out waiting for the %s driver to start", client)
	}
	return apps
}

func (d *rocketMQDriver) send(topic, key, body string) error {
	if _, err := fmt.Fprintln(d.input, topic, key, body); err != nil {
		return err
	}
	select {
	case err := <-d.results[topic]:
		return err
	case <-d.exited:
		return errors.New("the driver has exited")
	}
}

func (d *rocketMQDriver) read(output io.Reader) {
	defer close(d.exited)
	lines := bufio.NewScanner(output)
	for lines.Scan() {
		event, rest, _ := strings.Cut(lines.Text(), " ")
		topic, rest, _ := strings.Cut(rest, " ")
		switch {
		case event == "ready":
			close(d.ready)
		case event == "sent" && rest == "":
			d.results[topic] <- nil
		case event == "sent":
			d.results[topic] <- errors.New(rest)
		case event == "received":
			text, body, _ := strings.Cut(rest, " ")
			count, _ := strconv.Atoi(text) // 0 is reported as a wrong count
			d.apps[topic].received("the consumer", body, count)
		}
	}
}
