//go:build java

package rocketmq

import (
	"context"
	"errors"
	"flag"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/tool/lab"
)

var scenarioPattern = flag.String("scenarios", "", "run only the Java scenarios that match this regular expression")

// commonClasses have the scenarios that every client version can run.
var commonClasses = []string{"Producers", "PushConsumers", "PullConsumers"}

func TestJava5GateScenarios(t *testing.T) {
	compareWithRocketMQ(t, oneRegion, "v5", "gate", commonClasses)
}

// An outcome is the result of a scenario on one server.
type outcome struct {
	ok   bool
	text string // the observation, or the error
}

// compareWithRocketMQ runs scenarios with the client of a Maven profile against Apache's broker and geomq.
// The tier is "gate" or "all".
func compareWithRocketMQ(t *testing.T, topology lab.Topology, profile, tier string, classes []string) {
	d := deploy(t, lab.Options{Topology: topology})
	reference := startRocketMQ(t)

	file := filepath.Join(t.TempDir(), "results")
	args := append([]string{file, reference, strings.Join(d.nameServers, ";"), tier, *scenarioPattern}, classes...)
	client := startJava(t, profile, reference, nil, "Main", args...)
	client.Wait(t, 11*time.Minute)
	t.Logf("output of the scenarios:\n%s", client.Output())

	outcomes := readOutcomes(t, file)
	if len(outcomes) == 0 {
		t.Fatal("no scenario has run")
	}
	differences := readDifferences(t)
	for _, scenario := range slices.Sorted(maps.Keys(outcomes)) {
		rocketMQ, geomq := outcomes[scenario]["rocketmq"], outcomes[scenario]["geomq"]
		known, listed := differences[scenario]
		switch {
		case !rocketMQ.ok:
			t.Errorf("%s fails on RocketMQ's own broker: %s", scenario, rocketMQ.text)
		case !geomq.ok:
			t.Errorf("%s fails on geomq: %s", scenario, geomq.text)
		case listed && (rocketMQ.text != known.rocketMQ || geomq.text != known.geomq):
			t.Errorf("%s observes %q on RocketMQ and %q on geomq, but %s has %q and %q",
				scenario, rocketMQ.text, geomq.text, differencesFile, known.rocketMQ, known.geomq)
		case !listed && rocketMQ.text != geomq.text:
			t.Errorf("%s observes %q on RocketMQ but %q on geomq", scenario, rocketMQ.text, geomq.text)
		}
	}
	if tier != "all" || *scenarioPattern != "" {
		return
	}
	for scenario := range differences {
		if outcomes[scenario] == nil {
			t.Errorf("%s lists %s, which has not run", differencesFile, scenario)
		}
	}
}

// readOutcomes returns the outcomes by scenario and server.
func readOutcomes(t *testing.T, file string) map[string]map[string]outcome {
	text, err := os.ReadFile(file)
	must.NoError(t, err)
	outcomes := map[string]map[string]outcome{}
	for line := range strings.Lines(string(text)) {
		columns := strings.SplitN(strings.TrimSuffix(line, "\n"), "\t", 4)
		scenario, server := columns[0], columns[1]
		if outcomes[scenario] == nil {
			outcomes[scenario] = map[string]outcome{}
		}
		outcomes[scenario][server] = outcome{ok: columns[2] == "ok", text: columns[3]}
	}
	return outcomes
}

// startRocketMQ runs Apache's name server and broker until the test ends, and returns the name server's address.
func startRocketMQ(t *testing.T) (nameServer string) {
	// The broker gets its name server's address in its configuration. The default is only a guard.
	p := startJava(t, "v5", testkit.FreePort(t), nil, "Reference")
	ready := regexp.MustCompile(`ready (\S+)\n`)
	testkit.Await(t, 3*time.Minute, func(context.Context) error {
		if p.Ended() {
			t.Fatalf("RocketMQ has exited:\n%s", p.Output())
		}
		match := ready.FindStringSubmatch(p.Output())
		if match == nil {
			return errors.New("RocketMQ has not started:\n" + p.Output())
		}
		nameServer = match[1]
		return nil
	})
	return nameServer
}

// startJava runs a class until the test ends. RocketMQ's code looks a name server up on the internet if it has none, so
// the JVM gets a default.
func startJava(t *testing.T, profile, defaultNameServers string, properties []string, class string, args ...string) *testkit.Process {
	installed, err := filepath.Abs(filepath.Join("java", ".installed", profile))
	must.NoError(t, err)
	if _, err := os.Stat(filepath.Join(installed, class+".class")); err != nil {
		t.Fatalf("run test/rocketmq/java/install first: %v", err)
	}
	home := t.TempDir()
	firstNameServer, _, _ := strings.Cut(defaultNameServers, ";")
	flags := []string{
		"-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx1g", // these only save CPU time and memory
		"-Dfile.encoding=UTF-8",
		"-Duser.home=" + home,
		"-Djava.io.tmpdir=" + home,
		"-Drocketmq.home.dir=" + home,
		"-Drocketmq.namesrv.addr=" + defaultNameServers,
		"-Drocketmq.namesrv.domain=" + firstNameServer,
		"-cp", installed + string(os.PathListSeparator) + filepath.Join(installed, "*"),
	}
	for _, pkg := range []string{"java.nio", "sun.nio.ch", "jdk.internal.misc", "jdk.internal.ref"} {
		flags = append(flags, "--add-opens=java.base/"+pkg+"=ALL-UNNAMED") // for the broker's mapped files
	}
	cmd := exec.Command("java", slices.Concat(flags, properties, []string{class}, args)...)
	cmd.Dir = home
	return testkit.StartCommand(t, cmd)
}
