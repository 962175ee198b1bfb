package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestHelpGroupsCommandsBeforeExitCodes(t *testing.T) {
	help := newCLI(nil).run(t.Context(), "--help").out
	if !regexp.MustCompile(`(?s)\nTry geomq:\n.*\nFail over and back:\n.*\n  version .*\nExit codes:\n`).MatchString(help) {
		t.Error(help)
	}
}

func TestHelpOmitsBooleanValuesAndEmptyDefaults(t *testing.T) {
	noise := regexp.MustCompile(`true\|false|\(default (false|0s|\[\])\)`)
	walk(newRoot(newCLI(nil).app), func(cmd *cobra.Command) {
		cmd.InitDefaultHelpFlag()
		if usage := cmd.UsageString(); noise.MatchString(usage) || !strings.Contains(usage, "-h, --help  ") {
			t.Error(usage)
		}
	})
}
