//go:build slow && stores

package stores

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/parallel"
)

var record = flag.String("record", "", "first record the fixtures of the release with this `commit`")

func TestMain(m *testing.M) { parallel.RunExclusive(m, 4) }

func TestSlowStoredFixturesOpenWhole(t *testing.T) {
	t.Parallel()
	if *record != "" {
		recordRelease(t, *record)
	}
	fixtures := must.Get(os.ReadDir("testdata"))(t)
	if len(fixtures) == 0 {
		t.Fatal("there are no fixtures")
	}
	for _, f := range fixtures {
		want := loadContents(t, f.Name())
		t.Run(f.Name(), func(t *testing.T) {
			t.Parallel()
			d := unpackFixture(t, f.Name())
			d.start(regions...)
			want.check(d)
		})
		if want.Backup {
			t.Run(f.Name()+"-backup", func(t *testing.T) {
				t.Parallel()
				d := restoreFixture(t, f.Name())
				d.start(regions...)
				want.check(d)
			})
		}
	}
}

func TestSlowStoredSingleBrokerIsRefusedInOtherTopologies(t *testing.T) {
	t.Parallel()
	for name, broker := range map[string]map[string]any{
		"cluster": {"brokers": 3, "routes": []string{testkit.FreePort(t), testkit.FreePort(t)}},
		"pair":    {"nodes": []string{"us-east-1", "us-east-2"}, "witness": "eu-west-1"},
	} {
		t.Run(name, func(t *testing.T) {
			n := unpackFixture(t, "6-5b80faa3").nodesOf(east)[0]
			editConfig(t, n.config, func(config map[string]any) { config["broker"] = broker })
			out, code := testkit.Run(t, "server", "-c", n.config)
			if code != 1 || !strings.Contains(out, "unsafe change of the configuration") {
				t.Errorf("exit code %d, want 1 and a refusal:\n%s", code, out)
			}
		})
	}
}

// TestSlowStoredChecksDetectChanges changes an open fixture in each respect, and expects the check of that respect to fail.
func TestSlowStoredChecksDetectChanges(t *testing.T) {
	t.Parallel()
	const fixture = "e6413840-single-stopped"
	want := loadContents(t, fixture)
	d := unpackFixture(t, fixture)
	d.start(regions...)
	want.awaitUnchanged(d)

	ctx := t.Context()
	js := d.client(east, "")
	detects := func(check func(context.Context, *deployment) error, report string) {
		t.Helper()
		d.await("detect "+report, func(ctx context.Context) error { return expectError(check(ctx, d), report) })
	}
	streamNamed := func(name string) stream {
		return want.Streams[slices.IndexFunc(want.Streams, func(s stream) bool { return s.Name == name })]
	}
	checkStream := func(name string) func(context.Context, *deployment) error {
		return func(ctx context.Context, _ *deployment) error { return streamNamed(name).check(ctx, js) }
	}
	d.operate("log delete EVENTS@eu-west 3")
	detects(checkStream("EVENTS@eu-west"), `got "3 to 3: hole"`)
	d.operate(fmt.Sprint("log delete ARCHIVE@us-east ", streamNamed("ARCHIVE@us-east").Last-300))
	detects(checkStream("ARCHIVE@us-east"), ": digest ")
	extra := d.publish(west, "", newMessage("clicks.1", "extra", "extra"))
	detects(checkStream(extra.Stream), "was never published")
	must.NoError(t, must.Get(js.Stream(ctx, "JOBS"))(t).DeleteMsg(ctx, 1))
	detects(checkStream("JOBS"), `got "1 to 1: hole"`)
	must.NoError(t, must.Get(js.KeyValue(ctx, sharedBucket))(t).Delete(ctx, "size"))
	detects(want.checkBuckets, "bucket "+sharedBucket)
	d.operate("group dead-letters drop " + deadLetterGroup + " " + strings.Replace(want.DeadLetters[0], " ", "/", 1))
	detects(want.checkDeadLetters, "dead letters")
	d.decide(want.Delayed.transactions()[0], "Drop", "dropped")
	detects(want.checkDelayed, "no longer pending")

	billing := want.Consumers[0]
	d.operate("group reset " + billing.Name + " --to now")
	detects(want.checkBacklogs, "backlog of "+billing.Name)
	members := want.join(d, billing)
	detects(func(ctx context.Context, _ *deployment) error { return members.checkDrained(ctx) }, "did not deliver")
	d.operate("group reset " + billing.Name + " --to beginning")
	detects(func(ctx context.Context, _ *deployment) error { return members.checkDrained(ctx) }, "was acknowledged")
}

func loadContents(t *testing.T, fixture string) *contents {
	t.Helper()
	file := must.Get(os.Open(filepath.Join("testdata", fixture, contentsFile)))(t)
	defer file.Close()
	decoder := json.NewDecoder(file)
	decoder.DisallowUnknownFields()
	var c contents
	must.NoError(t, decoder.Decode(&c))
	return &c
}

// checkOpenWait keeps a log from opening before a slow region has started.
const checkOpenWait = 10 * time.Minute

// unpackFixture returns a deployment with the data directories of a fixture.
func unpackFixture(t *testing.T, name string) *deployment {
	t.Helper()
	fixture := filepath.Join("testdata", name)
	files := t.TempDir()
	must.NoError(t, unpack(fixture, files))
	return newDeployment(t, testkit.Binary(t), fixture, files, files, checkOpenWait)
}

// restoreFixture returns a deployment with data directories that are restored from the backups of a fixture. Single
// brokers are restored as an isolated copy, and the other topologies as replacements of their nodes.
func restoreFixture(t *testing.T, name string) *deployment {
	t.Helper()
	fixture := filepath.Join("testdata", name)
	files := t.TempDir()
	data := t.TempDir()
	must.NoError(t, unpack(fixture, files))
	d := newDeployment(t, testkit.Binary(t), fixture, files, data, checkOpenWait)
	d.restored = true
	for _, region := range regions {
		backup := filepath.Join(files, backupsDir, region)
		d.run("backup", "check", backup)
		if len(d.nodes) == len(regions) {
			d.run("restore", backup, data)
			continue
		}
		args := []string{"restore", backup, "--rejoin"}
		for _, n := range d.nodesOf(region) {
			args = append(args, "-c", n.config)
		}
		d.run(args...)
	}
	if len(d.nodes) == len(regions) {
		for _, n := range d.nodes {
			useRestoredConfig(t, n, filepath.Join(data, n.region, "geomq.yaml"))
		}
	}
	return d
}

// useRestoredConfig gives a node the directory, logs, users and gossip key of a copy. The copy's ports are not reserved,
// so the node keeps its own.
func useRestoredConfig(t *testing.T, n *node, file string) {
	t.Helper()
	restored := readConfig(t, file)
	editConfig(t, n.config, func(config map[string]any) {
		config["logs"] = restored["logs"]
		for _, log := range restored["logs"].([]any) {
			// A copy has no max_age, so its records of delivered messages would expire a week after the longest delay.
			if log := log.(map[string]any); log["name"] == delayedLog {
				log["retention"] = map[string]any{"max_age": (200 * year).String()}
			}
		}
		config["gossip"].(map[string]any)["key"] = restored["gossip"].(map[string]any)["key"]
		for _, option := range []string{"data", "users_file"} {
			path := restored[option].(string)
			if !filepath.IsAbs(path) {
				path = filepath.Join(filepath.Dir(file), path)
			}
			config[option] = path
		}
	})
}

func readConfig(t *testing.T, file string) (config map[string]any) {
	t.Helper()
	must.NoError(t, yaml.Unmarshal(must.Get(os.ReadFile(file))(t), &config))
	return config
}

func editConfig(t *testing.T, file string, edit func(map[string]any)) {
	t.Helper()
	config := readConfig(t, file)
	edit(config)
	must.NoError(t, os.WriteFile(file, must.Get(yaml.Marshal(config))(t), 0o600))
}
