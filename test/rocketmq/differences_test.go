package rocketmq

import (
	"os"
	"strings"
	"testing"

	"geomq/internal/testkit/must"
)

const differencesFile = "java/differences.txt"

// A difference is a known pair of observations of a Java scenario.
type difference struct {
	rocketMQ, geomq string
	reason          string
}

// readDifferences returns the known differences by scenario.
func readDifferences(t *testing.T) map[string]difference {
	text, err := os.ReadFile(differencesFile)
	must.NoError(t, err)
	differences := map[string]difference{}
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		columns := strings.Split(line, "|")
		for i := range columns {
			columns[i] = strings.TrimSpace(columns[i])
		}
		if len(columns) != 4 || columns[3] == "" {
			t.Fatalf("%s: want a scenario, two observations and a reason, got %q", differencesFile, line)
		}
		differences[columns[0]] = difference{rocketMQ: columns[1], geomq: columns[2], reason: columns[3]}
	}
	return differences
}

func TestDifferencesAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../../docs/rocketmq.md")
	must.NoError(t, err)
	_, section, _ := strings.Cut(string(page), "\n## Differences\n")
	section, _, _ = strings.Cut(section, "\n## ")
	section = strings.Join(strings.Fields(section), " ")
	for scenario, d := range readDifferences(t) {
		if !strings.Contains(section, d.reason) {
			t.Errorf("the section Differences of docs/rocketmq.md does not say %q, which is the reason for %s in %s", d.reason, scenario, differencesFile)
		}
	}
}
