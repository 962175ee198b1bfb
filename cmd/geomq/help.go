package main

import (
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

const exitCodesHelp = `  0    success
  1    failure
  2    usage error
  3    "geomq status": not every region is known to be safe to lose
  4    "geomq status": all are, but a log, replica or disk needs attention
  5    an operation was refused or not confirmed, and nothing was changed
  130  terminated by a second Ctrl-C`

// runnableUsage is the usage template that shows a command's own arguments even if it has subcommands.
var runnableUsage = strings.NewReplacer(
	".LocalFlags.FlagUsages", "flagUsages .LocalFlags",
	".InheritedFlags.FlagUsages", "flagUsages .InheritedFlags",
).Replace(new(cobra.Command).UsageTemplate())

func init() {
	cobra.EnableCommandSorting = false // the help lists commands in the order in which they are added
	cobra.AddTemplateFunc("flagUsages", flagUsages)
}

// addSection adds commands to root, and lists them under a title in its help.
func addSection(root *cobra.Command, title string, commands ...*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
	for _, cmd := range commands {
		cmd.GroupID = title
	}
	root.AddCommand(commands...)
}

// setHelpTemplates adapts cobra's help for root and all of its subcommands.
func setHelpTemplates(root *cobra.Command) {
	root.SetUsageTemplate(strings.Replace(runnableUsage, "{{if .Runnable}}", "{{if and .Runnable (not .HasAvailableSubCommands)}}", 1))
	root.SetHelpTemplate(root.HelpTemplate() + "{{if not .HasParent}}\nExit codes:\n" + exitCodesHelp + "\n{{end}}")
}

// flagUsages formats flags as pflag does, but without "[=true|false]" after each boolean flag.
func flagUsages(flags *pflag.FlagSet) string {
	shown := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.VisitAll(func(original *pflag.Flag) {
		f := *original
		if v, ok := f.Value.(normalizedValue); ok {
			f.Value = v.Value // pflag recognizes an empty default by the value's Go type
		}
		if f.Value.Type() == "durationSlice" && f.DefValue == "[]" {
			f.DefValue = ""
		}
		if f.Value.Type() == "bool" {
			f.Value = struct{ pflag.Value }{f.Value} // hides the method IsBoolFlag
		}
		shown.AddFlag(&f)
	})
	return shown.FlagUsages()
}
