package main

import (
	"context"
	"fmt"
	"strings"

	"geomq/configs"
	"geomq/internal/tool/layout"
)

// promptInit asks the user for the values of the flags.
func (a *app) promptInit(ctx context.Context, w *initFlags, existing []*configs.Config) error {
	names := ""
	err := a.prompt(ctx, "Regions, such as us-east eu-west", "", func(text string) error {
		names = text
		_, err := parseAll(splitList(text), func(name string) (layout.Site, error) { return layout.ParseRegion(name + "=host") })
		return err
	})
	if err != nil {
		return err
	}
	for _, name := range splitList(names) {
		err := a.prompt(ctx, "Hosts of "+name+" (one or more, as other nodes reach them)", "", func(text string) error {
			region := name + "=" + strings.Join(splitList(text), ",")
			_, err := layout.ParseRegion(region)
			if err == nil {
				w.regions = append(w.regions, region)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	if len(existing) == 0 {
		err = a.prompt(ctx, "Host of a witness at a third site (needed with two regions)", "none", func(text string) error {
			if strings.EqualFold(text, "none") {
				return nil
			}
			w.witnesses = []string{text}
			_, err := layout.ParseWitness(text)
			return err
		})
		if err == nil && len(w.logs) == 0 {
			err = a.prompt(ctx, "Logs with their topics", "ORDERS=orders.>", func(text string) error {
				w.logs = strings.Fields(text)
				_, err := parseAll(w.logs, layout.ParseLog)
				return err
			})
		}
	}
	if err == nil {
		a.notice("Equivalent command:\n  %s\n", w.command())
	}
	return err
}

// prompt repeats a question until accept returns nil. An empty answer selects the default, and is an error if there is
// none.
func (a *app) prompt(ctx context.Context, question, defaultAnswer string, accept func(string) error) error {
	for {
		fmt.Fprint(a.err, question)
		if defaultAnswer != "" {
			fmt.Fprintf(a.err, " [%s]", defaultAnswer)
		}
		fmt.Fprint(a.err, ": ")
		answer, err := a.readLine(ctx)
		if err != nil {
			return err
		}
		if answer = strings.TrimSpace(answer); answer == "" {
			answer = defaultAnswer
		}
		if answer == "" {
			return fmt.Errorf("%w: %s was not answered", errDeclined, strings.ToLower(question[:1])+question[1:])
		}
		err = accept(answer)
		if err == nil {
			return nil
		}
		a.notice("%s", explain(err))
	}
}

// splitList splits text at spaces and commas.
func splitList(text string) []string {
	return strings.FieldsFunc(text, func(c rune) bool { return c == ' ' || c == ',' || c == '\t' })
}

// command returns the equivalent command line.
func (f *initFlags) command() string {
	line := "geomq init"
	for _, flag := range []struct {
		name   string
		values []string
	}{{"region", f.regions}, {"witness", f.witnesses}, {"log", f.logs}} {
		for _, value := range flag.values {
			line += fmt.Sprintf(" --%s '%s'", flag.name, value)
		}
	}
	if f.dir != defaultInitDir {
		line += fmt.Sprintf(" --dir '%s'", strings.ReplaceAll(f.dir, "'", `'\''`))
	}
	return line
}
