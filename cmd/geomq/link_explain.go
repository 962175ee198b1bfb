package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"geomq/cmd/geomq/internal/term"
	"geomq/internal/admin/api"
)

func newLinkExplain(a *app) *cobra.Command {
	var f viewFlags
	cmd := &cobra.Command{
		Use:   "explain FROM:TO",
		Short: "Diagnose replication lag and suggest a fix",
		Long: `explain names the bottleneck in the replication of FROM's logs to region TO,
shows the evidence, and suggests a command. It looks at the log with the highest
lag. Percentages cover roughly the last ten seconds.`,
		Example: `  geomq link explain us-east:ap-south
  geomq link explain us-east:ap-south --watch`,
		Args: arguments("FROM:TO"),
	}
	return newViewOf(a, cmd, &f, func(args []string) (view, error) {
		from, to, err := fromTo(args[0])
		return view{
			code: alwaysOK,
			check: func(st *api.Status) error {
				if st.Explain(from, to) == nil {
					return fmt.Errorf("%w: no link replicates logs of %s into %s; see geomq link ls", errNoSuchLog, from, to)
				}
				return nil
			},
			lines: func(out term.Output, st *api.Status) []string {
				return append(explanationLines(out, st.Explain(from, to)), problemLines(out, st)...)
			},
			document: func(st *api.Status) any { return st.Explain(from, to) },
		}, err
	})
}

func explanationLines(out term.Output, e *api.Explanation) []string {
	if e == nil {
		return nil
	}
	style := term.Warn
	if e.By == api.HeldByNothing {
		style = term.Good
	}
	lines := []string{out.Paint(style, term.Clean(e.Text))}
	for _, what := range e.Evidence {
		lines = append(lines, "  "+term.Clean(what))
	}
	if e.Command != "" {
		lines = append(lines, "Suggested fix: "+term.Clean(e.Command))
	}
	return lines
}
