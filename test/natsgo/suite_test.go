package natsgo

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/synadia-io/orbit.go/ntf"
	"github.com/synadia-io/orbit.go/ntf/backend"
)

// listening matches tests that wait to observe JetStream API requests, which geomq hides from clients.
const listening = "^Test(JetStream_)?((Create|CreateOrUpdate|Update)Consumer|DeleteMsg|SecureDeleteMsg)$"

// The suite covers streams, consumers, buckets, object stores and services. Every failure must be listed in differs.txt
// or need a server configuration.
func TestNatsGoSuite(t *testing.T) {
	runSuite(t, source(t), "[{name: SHOP, topics: [shop.of.geomq.>]}]", "", listening, "differs.txt")
}

// TestConsumerTestsOnAVirtualStream runs nats.go's consumer tests where the stream that they declare is a log.
func TestConsumerTestsOnAVirtualStream(t *testing.T) {
	dir := source(t)
	var names []string
	for _, file := range []string{"consumer", "pull", "push", "ordered", "message", "stream", "jetstream"} {
		text, err := os.ReadFile(filepath.Join(dir, "jetstream", "test", file+"_test.go"))
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range regexp.MustCompile(`(?m)^func (Test\w+)`).FindAllStringSubmatch(string(text), -1) {
			if !strings.HasSuffix(file, "stream") || strings.Contains(match[1], "Consumer") {
				names = append(names, match[1])
			}
		}
	}
	skip := listening + "|^Test(Pull|Push)Consumer/server_restart|^TestListConsumers$/multiple_pages|^TestConsumerPrioritized$/^(consume|messages)$"
	runSuite(t, dir, "[{name: foo, topics: [FOO.>, foo.>, TEST.>, FOO, foo, test], aliases: [test, TEST, FOO, cluster]}]", "^("+strings.Join(names, "|")+")$", skip, "virtual.txt")
}

// runSuite runs the tests that match pattern, and not skip, against nodes with these logs. Exactly those listed in a file must fail.
func runSuite(t *testing.T, dir, logs, pattern, skip, file string) {
	r := &regions{program: build(t), dir: t.TempDir(), logs: logs, nodes: map[string][]*node{}, refused: map[string]bool{}}
	factory := func(context.Context, backend.Options) (backend.Backend, error) { return r, nil }
	service, err := ntf.New(t.Context(), ntf.Options{Backends: map[string]backend.Factory{"geomq": factory}, Backend: "geomq"})
	if err != nil {
		t.Fatal(err)
	}
	defer service.Close()

	passed, failed := run(t, dir, service.ClientURL(), cmp.Or(os.Getenv("GEOMQ_NATSGO_RUN"), pattern), skip)
	differs := reasons(t, file)
	for _, name := range slices.Sorted(maps.Keys(failed)) {
		if differs[name] == "" && !r.refused[name] {
			t.Errorf("%s fails:\n%s", name, failed[name])
		}
	}
	for name := range differs {
		if passed[name] {
			t.Errorf("%s passes now: remove it from %s", name, file)
		}
	}
	t.Logf("%d tests pass; of %d others %d give the server a configuration", len(passed), len(failed), len(r.refused))
}

// build makes the program under test.
func build(t *testing.T) string {
	program := filepath.Join(t.TempDir(), "geomq")
	building := exec.Command("go", "build", "-o", program, "./cmd/geomq")
	building.Dir = "../.."
	if out, err := building.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return program
}

// source copies nats.go to where its tests may be built.
func source(t *testing.T) string {
	found, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/nats-io/nats.go").Output()
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(t.TempDir(), "nats.go")
	if err := os.CopyFS(dir, os.DirFS(strings.TrimSpace(string(found)))); err != nil {
		t.Fatal(err)
	}
	return dir
}

// run runs the tests in dir against the service at url, and returns the output of the failed ones.
func run(t *testing.T, dir, url, pattern, skip string) (passed map[string]bool, failed map[string]string) {
	running := exec.CommandContext(t.Context(), "go", "test", "-modfile=go_test.mod", "-tags=internal_testing", "-vet=off", "-count=1", "-timeout="+cmp.Or(os.Getenv("GEOMQ_NATSGO_TIMEOUT"), "25m"), "-json", "-p=1",
		"-run", pattern, "-skip", skip, "./jetstream/test", "./micro/test")
	running.Dir, running.Env = dir, append(os.Environ(), "TESTER_NATS_URL="+url, "GITHUB_ACTIONS=")
	running.Stderr = os.Stderr
	out, err := running.StdoutPipe()
	if err == nil {
		err = running.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	passed, failed = map[string]bool{}, map[string]string{}
	output := map[string]string{}
	for lines := json.NewDecoder(bufio.NewReader(out)); lines.More(); {
		var e struct{ Action, Test, Output string }
		if err := lines.Decode(&e); err != nil {
			t.Fatal(err)
		}
		name, _, _ := strings.Cut(e.Test, "/")
		switch output[name] += e.Output; {
		case name == "" || name != e.Test: // a package or a subtest
		case e.Action == "pass":
			passed[name] = true
		case e.Action == "fail":
			failed[name] = output[name]
		}
	}
	_ = running.Wait() // some tests fail
	for name, text := range output {
		if _, known := failed[name]; name != "" && !passed[name] && !known && !strings.Contains(text, "--- SKIP") {
			failed[name] = text // it did not finish
		}
	}
	if len(passed) == 0 {
		t.Fatalf("no test has passed:\n%s", output[""])
	}
	return passed, failed
}

// reasons parses lines of the form "TestName: reason".
func reasons(t *testing.T, file string) map[string]string {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]string{}
	for line := range strings.Lines(string(text)) {
		if name, why, ok := strings.Cut(line, ": "); ok && strings.HasPrefix(name, "Test") {
			all[name] = strings.TrimSpace(why)
		}
	}
	return all
}
