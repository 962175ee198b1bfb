package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func writeConfig(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "geomq.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

const validConfig = `
region: us-east
regions: [us-east, eu-west]
data: /var/lib/geomq
logs:
  - name: ORDERS
    topics: [orders.>]
`

func TestConfigCheckOfAValidFile(t *testing.T) {
	r := newCLI(nil).run(t.Context(), "config", "check", writeConfig(t, validConfig))
	if r.code != exitOK || r.err != "" {
		t.Fatalf("exit code %d, stderr %q", r.code, r.err)
	}
	contains(t, r.out, "ok: ", "node us-east-1 of region us-east, 1 of 2 regions", "log ORDERS: orders.> in us-east, eu-west")
}

func TestConfigCheckReportsEveryProblem(t *testing.T) {
	file := writeConfig(t, "region: US\nlisten: {nats: 8.8.8.8:4222}\nlogs:\n  - {name: A, topics: [a.>], colour: red}\n")
	r := newCLI(nil).run(t.Context(), "config", "check", file)
	if r.code != exitFailed || r.out != "" {
		t.Errorf("exit code %d, stdout %q", r.code, r.out)
	}
	contains(t, r.err, "problems\n", "\n  region (line 1)", "\n  listen.nats (line 2)", "logs[0].colour (line 4)", "data")

	r = newCLI(nil).run(t.Context(), "config", "check", file, "--json")
	var document struct {
		OK       bool
		Problems []struct{ Path, Text string }
	}
	if err := json.Unmarshal([]byte(r.out), &document); err != nil {
		t.Fatal(err)
	}
	if r.code != exitFailed || document.OK || len(document.Problems) < 4 {
		t.Errorf("exit code %d, %s", r.code, r.out)
	}
}

func TestRepositoryExamplesAreValid(t *testing.T) {
	files, err := filepath.Glob("../../configs/examples/*/*.yaml")
	if err != nil || len(files) == 0 {
		t.Fatalf("no examples: %v", err)
	}
	for _, file := range files {
		if r := newCLI(nil).run(t.Context(), "config", "check", file, "--json"); r.code != exitOK {
			t.Errorf("%s: exit code %d\n%s%s", file, r.code, r.out, r.err)
		}
	}
}

func TestConfigReferenceListsEveryField(t *testing.T) {
	r := newCLI(nil).run(t.Context(), "config", "reference")
	contains(t, r.out, "FIELD", "listen.nats", "logs[].retention.max_age", "required")
	if lines := strings.Count(r.out, "\n"); lines < 20 {
		t.Errorf("only %d lines", lines)
	}
}

// A problem of the tls section begins with "tls: ", as a failed handshake does.
func TestConfigCheckGivesNoHandshakeHintForTLSProblems(t *testing.T) {
	file := writeConfig(t, validConfig+"tls: {cert: geomq.yaml, key: geomq.yaml, ca: geomq.yaml}\n")
	r := newCLI(nil).run(t.Context(), "config", "check", file)
	contains(t, r.err, "\n  tls: ")
	if r.code != exitFailed || strings.Contains(r.err, certEnv) {
		t.Errorf("exit code %d, stderr %q; want a failure that does not mention %s", r.code, r.err, certEnv)
	}
}

func TestConfigCheckWarnsAboveTheMeasuredSize(t *testing.T) {
	const cluster = "broker: {brokers: 3, routes: [127.0.0.1:6223, 127.0.0.1:6224]}\n"
	head, _, _ := strings.Cut(validConfig, "logs:")
	for _, c := range []struct {
		broker, queues string
		warns          bool
	}{{cluster, "50", false}, {cluster, "51", true}, {"", "51", false}} {
		text := head + c.broker + "logs:\n"
		for _, name := range []string{"A", "B", "C"} {
			text += "  - {name: " + name + ", topics: [" + name + ".>], queues: " + c.queues + "}\n"
		}
		for _, format := range []string{"--json=false", "--json"} {
			r := newCLI(nil).run(t.Context(), "config", "check", writeConfig(t, text), format)
			if r.code != exitOK || strings.Contains(r.out, "that were measured") != c.warns {
				t.Errorf("%+v: exit code %d:\n%s%s", c, r.code, r.out, r.err)
			}
		}
	}
}

func TestConfigCheckRefusesAMemoryLimitThatIsTooLow(t *testing.T) {
	for limit, want := range map[string]int{"200MiB": exitFailed, "512MiB": exitOK} {
		r := newCLI(nil).run(t.Context(), "config", "check", writeConfig(t, validConfig+"memory: {limit: "+limit+"}\n"))
		if r.code != want || strings.Contains(r.err, "needs 257MiB") != (want == exitFailed) {
			t.Errorf("%s: exit code %d, want %d:\n%s", limit, r.code, want, r.err)
		}
	}
}
