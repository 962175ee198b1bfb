// Package script runs script tests for state machines. Each line of a script is an input, and the indented lines below
// it are the expected output.
//
//	# The first line describes the scenario.
//
//	eu-west has 1..150
//	  pull back 101..150 from eu-west
//
// go test -update rewrites the indented lines with the actual output.
package script

import (
	"flag"
	"fmt"
	"iter"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"geomq/geo"
)

var update = flag.Bool("update", false, "rewrite the expected output of the scripts in testdata")

// Handler executes one line of a script and returns its output.
type Handler func(Line) []string

// Play runs the scripts testdata/dir/*.txt, each with a new Handler.
func Play(t *testing.T, dir string, begin func() Handler) {
	t.Helper()
	playAll(t, dir, func(_ *testing.T, script string) string { return play(script, begin()) })
}

// PlayWithFakeClock is like Play, but runs each script in a synctest bubble. begin may register cleanups, which run in the bubble.
func PlayWithFakeClock(t *testing.T, dir string, begin func(*testing.T) Handler) {
	t.Helper()
	playAll(t, dir, func(t *testing.T, script string) (got string) {
		synctest.Test(t, func(t *testing.T) { got = play(script, begin(t)) })
		return got
	})
}

func playAll(t *testing.T, dir string, run func(t *testing.T, script string) string) {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join("testdata", dir, "*.txt"))
	if err != nil || len(paths) == 0 {
		t.Fatalf("no scripts in testdata/%s (%v)", dir, err)
	}
	for _, path := range paths {
		t.Run(strings.TrimSuffix(filepath.Base(path), ".txt"), func(t *testing.T) {
			script, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			if !strings.HasPrefix(string(script), "# ") {
				t.Error("the script does not begin with a comment that describes it")
			}
			got := run(t, string(script))
			if *update {
				if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
					t.Fatal(err)
				}
				return
			}
			compare(t, got, string(script))
		})
	}
}

func play(script string, handle Handler) string {
	var out strings.Builder
	for line := range strings.Lines(script) {
		line = strings.TrimRight(line, "\n")
		if strings.HasPrefix(line, "  ") {
			continue
		}
		fmt.Fprintln(&out, line)
		if line == "" || line[0] == '#' {
			continue
		}
		for _, done := range handle(Parse(line)) {
			fmt.Fprintln(&out, "  "+done)
		}
	}
	return out.String()
}

func compare(t *testing.T, got, want string) {
	t.Helper()
	g, w := strings.Split(got, "\n"), strings.Split(want, "\n")
	for i := range max(len(g), len(w)) {
		if i >= len(g) || i >= len(w) || g[i] != w[i] {
			t.Fatalf("line %d differs; got:\n%s\nwant:\n%s", i+1, strings.Join(g[min(i, len(g)):], "\n"), strings.Join(w[min(i, len(w)):], "\n"))
		}
	}
}

// Line is a parsed script line: positional words and name=value pairs. Its methods panic on malformed input, which is a
// bug in the script.
type Line struct {
	Words []string
	named map[string]string
}

// Parse parses a script line.
func Parse(line string) Line {
	l := Line{named: map[string]string{}}
	for field := range strings.FieldsSeq(line) {
		if name, value, ok := strings.Cut(field, "="); ok {
			l.named[name] = value
		} else {
			l.Words = append(l.Words, field)
		}
	}
	return l
}

// At returns the word at index i, which must exist.
func (l Line) At(i int) string {
	if i >= len(l.Words) {
		panic(fmt.Sprintf("word %d is missing in %v", i, l.Words))
	}
	return l.Words[i]
}

// From returns the words from index i on, joined by spaces.
func (l Line) From(i int) string { return strings.Join(l.Words[min(i, len(l.Words)):], " ") }

// Named yields the name=value pairs in any order.
func (l Line) Named() iter.Seq2[string, string] { return maps.All(l.named) }

// Text returns a named value, or fallback.
func (l Line) Text(name, fallback string) string {
	if value, ok := l.named[name]; ok {
		return value
	}
	return fallback
}

// Number returns a named number, or fallback.
func (l Line) Number(name string, fallback uint64) uint64 {
	if value, ok := l.named[name]; ok {
		return Number(value)
	}
	return fallback
}

// Duration returns a named duration, or fallback.
func (l Line) Duration(name, fallback string) time.Duration {
	return Duration(l.Text(name, fallback))
}

// Offset returns a named offset, or fallback.
func (l Line) Offset(name string, fallback uint64) geo.Offset {
	return geo.Offset(l.Number(name, fallback))
}

// Epochs returns a named epoch table, or that of a new log.
func (l Line) Epochs(name string) geo.Epochs {
	table, err := geo.ParseEpochs(l.Text(name, "1:0:1"))
	if err != nil && table == nil {
		panic(err)
	}
	return table
}

// Ranges parses a value such as name=12..13,40.
func (l Line) Ranges(name string) (set geo.Ranges) {
	if text := l.Text(name, ""); text != "" {
		for part := range strings.SplitSeq(text, ",") {
			set = set.Add(Range(part))
		}
	}
	return set
}

// Range parses "11..14" or "11".
func Range(text string) geo.Range {
	a, b, ok := strings.Cut(text, "..")
	if !ok {
		b = a
	}
	return geo.Range{First: geo.Offset(Number(a)), Last: geo.Offset(Number(b))}
}

// Number parses an unsigned integer.
func Number(text string) uint64 {
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		panic(err)
	}
	return n
}

// Duration parses a duration.
func Duration(text string) time.Duration {
	d, err := time.ParseDuration(text)
	if err != nil {
		panic(err)
	}
	return d
}
