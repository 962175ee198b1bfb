package main

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"geomq/internal/testkit/must"
)

// subMessage has the fields of sub --json that are the same in every source.
type subMessage struct {
	Origin, Subject, Body string
	Offset                int
	Time                  time.Time
	Headers               map[string][]string
}

func subMessages(t *testing.T, out string) (all []subMessage) {
	t.Helper()
	for line := range strings.Lines(out) {
		var m subMessage
		must.NoError(t, json.Unmarshal([]byte(line), &m))
		all = append(all, m)
	}
	return all
}

// treeOf returns the content of all files and directories below a path.
func treeOf(t *testing.T, root string) map[string]string {
	t.Helper()
	files := map[string]string{}
	must.NoError(t, filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		var content []byte
		if err == nil && !d.IsDir() && d.Name() != "ballast" {
			content, err = os.ReadFile(path)
		}
		files[path] = string(content)
		return err
	}))
	return files
}

// killedCopy returns a copy of the logs of a running node, which is what a kill would leave.
func killedCopy(t *testing.T, data string) string {
	t.Helper()
	for {
		files := treeOf(t, filepath.Join(data, "store"))
		if !maps.Equal(files, treeOf(t, filepath.Join(data, "store"))) { // it was being written
			continue
		}
		to := t.TempDir()
		for path, content := range files {
			if content != "" {
				path = filepath.Join(to, strings.TrimPrefix(path, data))
				must.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
				must.NoError(t, os.WriteFile(path, []byte(content), 0o600))
			}
		}
		return to
	}
}

func TestSubReadsTheSameFromEverySource(t *testing.T) {
	t.Parallel()
	data := startDev(t)
	do := func(want int, line ...string) result {
		t.Helper()
		r := newCLI(nil).run(t.Context(), line...)
		if r.code != want {
			t.Fatalf("geomq %s: exit code %d, want %d\n%s%s", strings.Join(line, " "), r.code, want, r.out, r.err)
		}
		return r
	}
	for i := 1; i <= 6; i++ {
		do(exitOK, "pub", fmt.Sprint("orders.created.", i%2), fmt.Sprint("order ", i), "--header", fmt.Sprint("Nats-Msg-Id:", i), "--region", "tokyo", "--confirm", "1", "--dev", data)
	}
	do(exitOK, "log", "delete", "ORDERS@tokyo", "4", "--yes", "--dev", data)
	awaitTrue(t, func() bool {
		return strings.Count(do(exitOK, "sub", "ORDERS", "--to", "end", "--region", "paris", "--dev", data).out, "\n") == 5
	}, func() string { return "paris has not followed the deletion" })

	backups := t.TempDir()
	single := filepath.Join(t.TempDir(), "paris.tar")
	do(exitOK, "backup", backups, "--region", "tokyo", "--dev", data)
	do(exitOK, "backup", backups, "--region", "paris", "--dev", data)
	do(exitOK, "backup", single, "--region", "paris", "--dev", data)
	running := filepath.Join(data, "tokyo", "tokyo-1")
	contains(t, do(exitFailed, "sub", "ORDERS", "--data", running).err, "in use")

	all := subMessages(t, do(exitOK, "sub", "ORDERS", "--to", "end", "--json", "--dev", data).out)
	if len(all) != 5 || all[3].Body != "order 5" || all[3].Headers["Nats-Msg-Id"][0] != "5" {
		t.Fatalf("the region has %+v", all)
	}
	at := func(i int) string { return all[i].Time.Format(time.RFC3339Nano) }
	for _, source := range [][]string{
		{"--dev", data, "--region", "paris"},
		{"--backup", backups, "--backup-region", "tokyo"},
		{"--backup", backups},
		{"--backup", single},
		{"--data", killedCopy(t, running)},
		{"--data", killedCopy(t, filepath.Join(data, "paris", "paris-1"))},
	} {
		var before map[string]string
		if source[0] != "--dev" {
			before = treeOf(t, source[1])
		}
		for selection, want := range map[string][]subMessage{
			"ORDERS --to end":                              all,
			"ORDERS@tokyo --from 2 --to 4":                 all[1:3],
			"ORDERS --from " + at(1) + " --to " + at(3):    all[1:4],
			"ORDERS --subject *.*.0 --to end":              {all[1], all[4]},
			"ORDERS --origin tokyo --to end --count 2":     all[:2],
			"ORDERS --origin paris --from 1h --to 1000000": nil,
		} {
			line := append(strings.Fields("sub --json "+selection), source...)
			r := do(exitOK, line...)
			if got := subMessages(t, r.out); fmt.Sprint(got) != fmt.Sprint(want) {
				t.Errorf("%v: got %v, want %v", line, got, want)
			}
			if strings.Contains(r.err, "cluster") {
				t.Errorf("%v: a single broker warns: %s", line, r.err)
			}
		}
		contains(t, do(exitFailed, append([]string{"sub", "BILLS", "--to", "end"}, source...)...).err, "BILLS", "ORDERS@tokyo")
		if before != nil && !maps.Equal(before, treeOf(t, source[1])) {
			t.Errorf("reading has changed %v", source)
		}
	}

	for _, object := range must.Get(filepath.Glob(filepath.Join(backups, "data", "*", "*")))(t) {
		must.NoError(t, os.Truncate(object, 10))
	}
	contains(t, do(exitFailed, "sub", "ORDERS", "--backup", backups).err, "of ORDERS@tokyo: missing or corrupt", "messages may be missing")
}

func TestSubRejectsContradictoryFlags(t *testing.T) {
	for line, want := range map[string]string{
		"--from 5 --to 4":                  "--to 4 is before --from 5",
		"--from 1h --to 2h":                "--to 2h is before --from 1h",
		"--from new --to end":              "would select none",
		"--to 0":                           "offsets start at 1",
		"--to tomorrow":                    "use end, an offset",
		"--subject a..b":                   "empty token",
		"--data d --backup b":              "mutually exclusive",
		"--data d --from new":              "use beginning",
		"--data d --once":                  "for a running region",
		"--backup b --region us-east":      "--backup-region",
		"--backup-region us-east --to end": "need --backup",
	} {
		r := newCLI(nil).run(t.Context(), strings.Fields("sub ORDERS "+line)...)
		if r.code != exitUsage || !strings.Contains(r.err, want) {
			t.Errorf("%s: exit code %d: %s", line, r.code, r.err)
		}
	}
	r := newCLI(nil).run(t.Context(), "sub", "ORDERS", "--data", t.TempDir())
	if r.code != exitFailed || !strings.Contains(r.err, "no logs are stored there") {
		t.Errorf("an empty directory: exit code %d: %s", r.code, r.err)
	}
}
