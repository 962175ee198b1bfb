package main

import (
	"fmt"
	"slices"
	"strings"

	"geomq/cmd/geomq/internal/term"
	"geomq/internal/admin/api"
)

// confirmFeature reports one consequence per confirmed log, and names the log in it.
const confirmFeature = "confirm"

// consequenceLines lists the consequences of an operation. Confirmed logs with the same effect share one entry.
func consequenceLines(steps []api.Step) (lines []string) {
	listed := make([]bool, len(steps))
	for i, step := range steps {
		if listed[i] {
			continue
		}
		lines = append(lines, term.Clean("  "+step.Name+": "+step.Note))
		var others []string
		for j := i + 1; j < len(steps); j++ {
			if log := sameEffectOn(step, steps[j]); log != "" {
				others = append(others, log)
				listed[j] = true
			}
		}
		if len(others) > 0 {
			lines = append(lines, term.Clean(fmt.Sprintf("    the same applies to %s: %s", plural(len(others), "other log"), strings.Join(others, ", "))))
		}
	}
	return lines
}

// sameEffectOn returns the confirmed log that b describes if its note differs from a's only in the log's name, or else "".
func sameEffectOn(a, b api.Step) string {
	if a.Feature != confirmFeature || b.Feature != confirmFeature {
		return ""
	}
	isSeparator := func(r rune) bool { return strings.ContainsRune(" ,;()", r) }
	var logA, logB string
	same := slices.EqualFunc(strings.FieldsFunc(a.Note, isSeparator), strings.FieldsFunc(b.Note, isSeparator), func(wordA, wordB string) bool {
		if wordA == wordB {
			return true
		}
		if logA == "" {
			logA, logB = wordA, wordB
		}
		return wordA == logA && wordB == logB
	})
	if !same {
		return ""
	}
	return logB
}
