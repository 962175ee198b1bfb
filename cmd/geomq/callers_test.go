package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"geomq/configs"
	"geomq/geo/control"
)

// callersFile lists, one item per line, the public interface of all recorded releases.
const callersFile = "testdata/callers.txt"

// TestReleasedInterfaceIsUnchanged checks that every line of callersFile still describes the code:
// commands, flags, exit codes, JSON keys, options, routes, metrics, events, subjects, headers and the
// Go client's API. Additions are allowed.
//
// To record a release, run this at its commit. It adds lines and never removes any:
//
//	go test ./cmd/geomq -run TestReleasedInterfaceIsUnchanged -update
func TestReleasedInterfaceIsUnchanged(t *testing.T) {
	recorded := readRecorded(t)
	module := loadModule(t)
	current := slices.Concat(commandLines("", newRoot(newCLI(nil).app)), exitCodeLines(), optionLines(), eventLines(),
		metricLines(t), routeLines(t, module), wireLines(t, module), jsonLines(t, module), goAPILines(t, module))

	for _, line := range linesNotIn(current, recorded) {
		t.Errorf("removed or changed since a release: %s", line)
	}
	if *update {
		all := slices.Concat(recorded, linesNotIn(recorded, current))
		slices.Sort(all)
		if err := os.WriteFile(callersFile, []byte(strings.Join(slices.Compact(all), "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// readRecorded returns the lines of callersFile.
func readRecorded(t *testing.T) []string {
	text, err := os.ReadFile(callersFile)
	if err != nil {
		t.Fatal(err)
	}
	return strings.FieldsFunc(string(text), func(r rune) bool { return r == '\n' })
}

// linesNotIn returns the lines that have no equivalent in list.
func linesNotIn(list, lines []string) []string {
	listed := map[string]bool{}
	for _, line := range list {
		listed[line] = true
	}
	return slices.DeleteFunc(slices.Clone(lines), func(line string) bool {
		return listed[line] || hasJSONSuperset(list, line)
	})
}

// commandLines describes cmd and its subcommands with their flags, under each of their names and aliases.
// parent is the path of cmd's parent, followed by a space.
func commandLines(parent string, cmd *cobra.Command) (lines []string) {
	for _, name := range append([]string{cmd.Name()}, cmd.Aliases...) {
		path := parent + name
		lines = append(lines, "command "+path)
		cmd.NonInheritedFlags().VisitAll(func(f *pflag.Flag) {
			lines = append(lines, strings.TrimSpace(fmt.Sprintf("flag %s --%s %s %s", path, f.Name, f.Value.Type(), f.Shorthand)))
			if f.Value.Type() == "stringArray" { // a repeatable flag accepts everything that a single one did
				lines = append(lines, strings.TrimSpace(fmt.Sprintf("flag %s --%s string %s", path, f.Name, f.Shorthand)))
			}
		})
		for _, child := range cmd.Commands() {
			lines = append(lines, commandLines(path+" ", child)...)
		}
	}
	return lines
}

func exitCodeLines() (lines []string) {
	for meaning, code := range map[string]int{
		"ok": exitOK, "failed": exitFailed, "usage": exitUsage, "not-safe": exitNotSafe,
		"trouble": exitProblem, "refused": exitRefused, "interrupted": exitKilled,
	} {
		lines = append(lines, fmt.Sprintf("exit %s = %d", meaning, code))
	}
	return lines
}

func optionLines() (lines []string) {
	for prefix, fields := range map[string][]configs.Field{
		"option ":                 configs.Reference(),
		"option of a gateway ":    configs.GatewayReference(),
		"option of a users file ": configs.UsersReference(),
	} {
		for _, f := range fields {
			lines = append(lines, prefix+f.Path)
		}
	}
	return lines
}

func eventLines() (lines []string) {
	for _, kind := range control.Kinds() {
		lines = append(lines, "event "+string(kind))
	}
	return lines
}
