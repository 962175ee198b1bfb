package main

import (
	"os"
	"regexp"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
	"github.com/spf13/pflag"
)

func newMan(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "man DIR",
		Short: "Write the manual pages",
		Long: `man writes a manual page for each command to DIR, creating it if necessary. The
geomq packages include these pages; use this command if you installed only the
binary.`,
		Example: "  geomq man ~/.local/share/man/man1",
		Hidden:  true,
		Args:    arguments("DIR"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := os.MkdirAll(args[0], 0o755); err != nil {
				return err
			}
			root := cmd.Root()
			root.Long += "\n\nExit codes:\n" + exitCodesHelp
			helpToMarkdown(root)
			// The date of the pages is SOURCE_DATE_EPOCH if that is set, so a release is reproducible.
			return doc.GenManTree(root, &doc.GenManHeader{Source: "geomq " + a.version}, args[0])
		},
	}
}

var markdownPunctuation = regexp.MustCompile(`[\\*_<>\[\]&~]`)

// helpToMarkdown rewrites the help of cmd and its subcommands, because package doc reads it as Markdown. It would
// otherwise drop text such as "<line>", and join the rows of tables.
func helpToMarkdown(cmd *cobra.Command) {
	cmd.DisableAutoGenTag = true
	cmd.Long = "```\n" + cmd.Long + "\n```"
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		f.Usage = markdownPunctuation.ReplaceAllString(f.Usage, `\$0`)
	})
	for _, child := range cmd.Commands() {
		helpToMarkdown(child)
	}
}
