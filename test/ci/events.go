package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"strings"
)

// modulePath is the import path of the repository root. Nested modules are named below it.
const modulePath = "geomq"

// An outcome is what go test reported about one top-level test, including its subtests.
type outcome struct {
	action   string // "pass", "fail" or "skip"; empty if the test did not finish
	seconds  float64
	output   strings.Builder
	skips    []skip
	last     map[string]string // the last message of the test and of each subtest
	messages []string          // the first line of each message
}

// A skip is a test or subtest that was skipped.
type skip struct{ Name, Reason string }

// A transcript is the decoded output of one go test command.
type transcript struct {
	tests map[[2]string]*outcome // keyed by package directory and test name
	// packages has the output that belongs to no test, by package directory.
	packages map[string]*outcome
	// other has build errors and any lines that are not events.
	other strings.Builder
}

// message matches the first line of a message from t.Log, t.Error or t.Skip.
var message = regexp.MustCompile(`^\s+\w+\.go:\d+: (.*)`)

// decode reads the events of go test -json. It prints a line to progress for each finished package.
func decode(r io.Reader, progress io.Writer) (*transcript, error) {
	tr := &transcript{tests: map[[2]string]*outcome{}, packages: map[string]*outcome{}}
	lines := bufio.NewScanner(r)
	lines.Buffer(nil, 16<<20)
	for lines.Scan() {
		var e struct {
			Action, Package, Test, Output string
			Elapsed                       float64
		}
		if json.Unmarshal(lines.Bytes(), &e) != nil {
			fmt.Fprintln(&tr.other, lines.Text())
			continue
		}
		if e.Package == "" {
			tr.other.WriteString(e.Output)
			continue
		}
		dir := strings.TrimPrefix(e.Package, modulePath+"/")
		name, subtest, _ := strings.Cut(e.Test, "/")
		if name == "TestExamples" && subtest != "" { // see parallel.Examples
			name, subtest = subtest, ""
		}
		o := entry(tr.packages, dir)
		if name != "" {
			o = entry(tr.tests, [2]string{dir, name})
		}
		switch e.Action {
		case "output":
			if m := message.FindStringSubmatch(e.Output); m != nil {
				o.last[e.Test], o.messages = m[1], append(o.messages, strings.TrimSpace(m[0]))
			}
			if !strings.HasPrefix(e.Output, "=== ") {
				o.output.WriteString(e.Output)
			}
			if name == "" && (strings.HasPrefix(e.Output, "ok  \t") || strings.HasPrefix(e.Output, "FAIL\t")) {
				fmt.Fprint(progress, e.Output)
			}
		case "pass", "fail", "skip":
			if e.Action == "skip" {
				o.skips = append(o.skips, skip{e.Test, o.last[e.Test]})
			}
			if subtest == "" {
				o.action, o.seconds = e.Action, e.Elapsed
			}
		}
	}
	return tr, lines.Err()
}

func entry[K comparable](m map[K]*outcome, key K) *outcome {
	if m[key] == nil {
		m[key] = &outcome{last: map[string]string{}}
	}
	return m[key]
}
