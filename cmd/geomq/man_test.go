package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// Each page must contain the command's help verbatim.
func TestEveryCommandHasAPage(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "man1")
	c := newCLI(nil)
	if r := c.run(t.Context(), "man", dir); r.code != exitOK {
		t.Fatal(r.err)
	}
	walk(newRoot(c.app), func(cmd *cobra.Command) {
		if cmd.Hidden {
			return
		}
		text, err := os.ReadFile(filepath.Join(dir, strings.ReplaceAll(cmd.CommandPath(), " ", "-")+".1"))
		if err != nil {
			t.Error(err)
			return
		}
		read := strings.NewReplacer(`\-`, "-", `\e`, `\`, `\&`, "").Replace(string(text))
		contains(t, read, "geomq 1.2.3", cmd.Short, cmd.Long, cmd.Example)
		for line := range strings.Lines(string(text)) {
			if word, _, _ := strings.Cut(strings.TrimSpace(line), " "); strings.HasPrefix(line, ".") && !strings.Contains(" .TH .SH .TP .B .BR .nf .fi ", " "+word+" ") {
				t.Errorf("%s: %q would be read as formatting", cmd.CommandPath(), line)
			}
		}
	})
}
