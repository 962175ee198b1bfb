package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Each page must contain the command's help verbatim, and depend on nothing but the release.
func TestEveryCommandHasAPage(t *testing.T) {
	t.Setenv("SOURCE_DATE_EPOCH", "1500000000")
	dir := filepath.Join(t.TempDir(), "man1")
	c := newCLI(nil)
	if r := c.run(t.Context(), "man", dir); r.code != exitOK {
		t.Fatal(r.err)
	}
	unescape := strings.NewReplacer(`\-`, "-", `\\`, `\`, `\&`, "", `\fB`, "", `\fR`, "", `\fP`, "")
	walk(newRoot(c.app), func(cmd *cobra.Command) {
		if cmd.Hidden {
			return
		}
		text, err := os.ReadFile(filepath.Join(dir, strings.ReplaceAll(cmd.CommandPath(), " ", "-")+".1"))
		if err != nil {
			t.Error(err)
			return
		}
		read := unescape.Replace(string(text))
		contains(t, read, `"Jul 2017" "geomq 1.2.3"`, cmd.UseLine(), cmd.Short, cmd.Long, cmd.Example)
		if !cmd.HasParent() {
			contains(t, read, exitCodesHelp)
		}
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if _, usage := pflag.UnquoteUsage(f); !f.Hidden {
				contains(t, read, "--"+f.Name, usage)
			}
		})
		if strings.Contains(read, "HISTORY") {
			t.Errorf("%s: the page has the day on which it was written", cmd.CommandPath())
		}
		for line := range strings.Lines(string(text)) {
			word, _, _ := strings.Cut(strings.TrimSpace(line), " ")
			isRequest := strings.HasPrefix(line, ".") || strings.HasPrefix(line, "'")
			if isRequest && !strings.Contains(" .nh .TH .SH .PP .EX .EE ", " "+word+" ") {
				t.Errorf("%s: %q would be read as formatting", cmd.CommandPath(), line)
			}
		}
	})
}
