package main

import (
	"strings"
	"time"
	"unicode"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"geomq/configs"
)

// normalizedValue converts a flag's argument to its usual spelling before it is parsed.
type normalizedValue struct {
	pflag.Value
	normalize func(string) string
}

func (v normalizedValue) Set(text string) error { return v.Value.Set(v.normalize(text)) }

// ignoreCase makes the named flags accept their keywords in any letter case.
func ignoreCase(cmd *cobra.Command, names ...string) {
	for _, name := range names {
		f := cmd.Flags().Lookup(name)
		f.Value = normalizedValue{f.Value, lowerKeyword}
	}
}

// lowerKeyword returns text in lower case if it begins with a letter. Some flags also take a timestamp or a duration,
// in which case matters.
func lowerKeyword(text string) string {
	if strings.IndexFunc(text, unicode.IsLetter) != 0 {
		return text
	}
	return strings.ToLower(text)
}

// acceptConfigDurations makes the duration flags of cmd and its subcommands accept the units of a configuration file.
func acceptConfigDurations(cmd *cobra.Command) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if kind := f.Value.Type(); kind == "duration" || kind == "durationSlice" {
			f.Value = normalizedValue{f.Value, goDurations}
		}
	})
	for _, child := range cmd.Commands() {
		acceptConfigDurations(child)
	}
}

// goDurations rewrites comma-separated durations for time.ParseDuration. It leaves invalid ones for the flag to report.
func goDurations(list string) string {
	items := strings.Split(list, ",")
	for i, item := range items {
		if d, err := configs.ParseDuration(item); err == nil {
			items[i] = time.Duration(d).String()
		}
	}
	return strings.Join(items, ",")
}
