package main

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"
)

// release, commit and date are set by deploy/release through the linker.
var release, commit, date string

// build describes the binary. Unknown fields are empty.
type build struct {
	Version string `json:"version"`
	Commit  string `json:"commit,omitempty"`
	// Date is the commit date.
	Date string `json:"date,omitempty"`
	Go   string `json:"go"`
	OS   string `json:"os"`
	Arch string `json:"arch"`
}

// thisBuild returns the values set through the linker, or else those recorded by the go command.
func thisBuild() build {
	b := build{Version: release, Commit: commit, Date: date, Go: runtime.Version(), OS: runtime.GOOS, Arch: runtime.GOARCH}
	if info, ok := debug.ReadBuildInfo(); ok && release == "" {
		b.Version = strings.Trim(info.Main.Version, "()")
		for _, s := range info.Settings {
			switch s.Key {
			case "vcs.revision":
				b.Commit = s.Value
			case "vcs.time":
				b.Date = s.Value
			}
		}
	}
	if b.Version == "" {
		b.Version = "devel"
	}
	return b
}

// String returns one line. Scripts parse its beginning, so only append to it.
func (b build) String() string {
	line := fmt.Sprintf("geomq %s (%s %s/%s)", b.Version, b.Go, b.OS, b.Arch)
	if b.Commit != "" {
		line += " commit " + b.Commit
	}
	if b.Date != "" {
		line += " of " + b.Date
	}
	return line
}

func newVersion(a *app) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Long: `version prints the version of this binary, its Go version, its platform, and the
commit that it was built from, with its date.`,
		Example: "  geomq version\n  geomq version --json | jq -r .commit",
		Args:    arguments(),
		RunE: func(*cobra.Command, []string) error {
			b := thisBuild()
			b.Version = a.version
			if asJSON {
				return a.printJSON(b)
			}
			return a.printLines([]string{b.String()})
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print version, commit, date, go, os and arch")
	return cmd
}
