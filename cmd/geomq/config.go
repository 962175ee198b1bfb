package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"geomq/cmd/geomq/internal/term"
	"geomq/configs"
	"geomq/internal/admin/api"
	"geomq/internal/node/operations/alerts"
	"geomq/internal/tool/plan"
)

func newConfig(a *app) *cobra.Command {
	config := &cobra.Command{
		Use:     "config",
		Short:   "Validate a configuration and list its fields",
		Long:    "config works with the configuration file of \"geomq server\".",
		Example: "  geomq config check geomq.yaml",
	}
	asGroup(config)
	config.AddCommand(newConfigCheck(a), newConfigReference(a))
	return config
}

func newConfigCheck(a *app) *cobra.Command {
	var asJSON, alert bool
	cmd := &cobra.Command{
		Use:   "check FILE",
		Short: "Validate a configuration and report all its problems",
		Long: `check reads a configuration as "geomq server" would, and reports every problem
with its field path and line. It also reads the users file. If the tls files are
on this machine, it checks that the certificate matches its key, is signed by
tls.ca, has not expired, covers the hosts that others connect to, and allows the
key usages that the node needs.

It lists users with unrestricted rights, and warns about logs and topics in the
users file that are not in the configuration, and about sizes beyond those that
were measured. None of these changes the exit code.

It starts nothing and does not touch the data directory. The exit code is 0 if
the file is valid, and 1 otherwise.

--alert also sends a test alert, and fails unless alerts.webhook accepts it.`,
		Example: `  geomq config check geomq.yaml
  geomq config check geomq.yaml --json
  geomq config check geomq.yaml --alert`,
		Args: arguments("FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			cfg, err := configs.Load(args[0])
			read := false
			if err == nil {
				var problems configs.Problems
				read, problems = cfg.CheckCertificate()
				err = slices.Concat(problems, cfg.CheckUsers(), plan.CheckMemory(cfg)).Err()
			}
			if alert && err == nil {
				err = sendTestAlert(cmd.Context(), cfg)
			}
			var review usersReview
			var oversize []configs.Problem
			if err == nil {
				oversize = plan.SizeWarnings(cfg)
				review, err = reviewUsers(cfg)
			}
			if asJSON {
				review.Warnings = append(review.Warnings, oversize...)
				return a.configDocument(err, review)
			}
			if err != nil {
				return describeConfig(args[0], err)
			}
			lines := append(configSummary(args[0], cfg), review.lines()...)
			for _, w := range oversize {
				lines = append(lines, "warning: "+w.Path+": "+w.Text)
			}
			if cfg.TLS.On() && !read {
				lines = append(lines, "the tls files are not on this machine: run this check again on the machine that has them")
			}
			if alert {
				lines = append(lines, "alerts.webhook accepted a test alert: check that it arrived")
			}
			return a.printLines(lines)
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print {\"ok\":…,\"problems\":[…]}")
	cmd.Flags().BoolVar(&alert, "alert", false, "also send a test alert to alerts.webhook")
	return cmd
}

// usersReview lists what deserves attention in a valid users file.
type usersReview struct {
	Warnings     []configs.Problem `json:"warnings,omitempty"`
	Unrestricted []string          `json:"unrestricted_users,omitempty"`

	allowsUnlisted bool
	groups         []string
}

func reviewUsers(cfg *configs.Config) (usersReview, error) {
	if warning := cfg.NoUsersWarning(); warning != "" {
		return usersReview{Warnings: []configs.Problem{{Path: "tls", Text: warning}}}, nil
	}
	if cfg.UsersFile == "" {
		return usersReview{}, nil
	}
	d, err := configs.LoadUsers(cfg.UsersFile)
	if err != nil {
		return usersReview{}, err
	}
	r := usersReview{Warnings: cfg.UsersWarnings(d), Unrestricted: d.Unrestricted(), allowsUnlisted: !d.RefusesUnlisted()}
	for _, team := range d.Teams() {
		for _, name := range team.Groups {
			if !slices.Contains(r.groups, name) { // teams may use the same name
				r.groups = append(r.groups, name)
			}
		}
	}
	return r, nil
}

func (r usersReview) lines() (lines []string) {
	for _, w := range r.Warnings {
		lines = append(lines, term.Clean("warning: users file, "+w.Path+": "+w.Text))
	}
	if len(r.groups) > 0 {
		lines = append(lines, term.Clean("consumer groups in the users file: "+joined(r.groups)+"; geomq status reports those that do not exist"))
	}
	if len(r.Unrestricted) > 0 {
		lines = append(lines, unrestrictedLine(r.Unrestricted))
	}
	if r.allowsUnlisted {
		lines = append(lines, "clients that are not in the users file have all rights at brokers; to refuse them, set unlisted: refuse")
	}
	return lines
}

func sendTestAlert(ctx context.Context, cfg *configs.Config) error {
	if cfg.Alerts.Webhook == "" {
		return usagef("--alert: the file has no alerts.webhook")
	}
	nothing := api.Problem{Region: cfg.Region, Node: cfg.Node, Text: "this is a test alert from geomq; no action is needed"}
	m := alerts.Message{At: time.Now(), Region: cfg.Region, Node: cfg.Node, Alerts: []alerts.Alert{{ID: alerts.TestID, Resolved: true, Problem: nothing}}}
	if err := alerts.Send(ctx, cfg.Alerts, m); err != nil {
		return fmt.Errorf("alerts.webhook: %w", err)
	}
	return nil
}

// configDocument prints the problems of a configuration as JSON. An unreadable file is returned as an ordinary error.
func (a *app) configDocument(err error, review usersReview) error {
	var problems configs.Problems
	if err != nil && !errors.As(err, &problems) {
		return err
	}
	document := struct {
		OK       bool              `json:"ok"`
		Problems []configs.Problem `json:"problems"`
		usersReview
	}{err == nil, orEmpty(problems), review}
	if failed := a.printJSON(document); failed != nil || err == nil {
		return failed
	}
	return &quietExit{exitFailed}
}

// describeConfig formats the number of problems, followed by one problem per line.
func describeConfig(file string, err error) error {
	var problems configs.Problems
	if !errors.As(err, &problems) {
		return err
	}
	return &configError{file, problems}
}

// configError reports the problems of a configuration file.
type configError struct {
	file     string
	problems configs.Problems
}

func (e *configError) Error() string {
	return fmt.Sprintf("%s has %s\n%s", e.file, plural(len(e.problems), "problem"), indent(e.problems.Error()))
}

func (e *configError) Unwrap() error { return e.problems }

func indent(text string) string { return "  " + strings.ReplaceAll(text, "\n", "\n  ") }

// plural is e.g. "1 problem" or "3 problems".
func plural(n int, word string) string {
	count := term.Count(uint64(n)) + " " + word
	if n == 1 {
		return count
	}
	return count + "s"
}

// configSummary summarizes a valid configuration.
func configSummary(file string, c *configs.Config) []string {
	lines := []string{
		fmt.Sprintf("ok: %s", file),
		fmt.Sprintf("node %s of region %s, 1 of %s; %s in the region", c.Node, c.Region, plural(len(c.Regions), "region"), plural(c.Broker.Brokers, "broker")),
		fmt.Sprintf("listens on %s (NATS), %s (gossip), %s (admin); data in %s", c.Listen.NATS, c.Listen.Gossip, c.Listen.Admin, c.Data),
	}
	for _, l := range c.Logs {
		line := fmt.Sprintf("log %s: %s in %s, %s, flush %s", l.Name, joined(l.Topics), joined(l.Regions), l.Mode, l.Flush)
		if l.Confirm.Enabled() {
			line += fmt.Sprintf(", confirmed by %s, fallback %s", plural(l.Confirm.Regions, "other region"), l.Confirm.Fallback)
		}
		lines = append(lines, line)
	}
	for i := range lines {
		lines[i] = term.Clean(lines[i])
	}
	return lines
}

func joined[T ~string](list []T) string {
	texts := make([]string, len(list))
	for i, t := range list {
		texts[i] = string(t)
	}
	return strings.Join(texts, ", ")
}

func newConfigReference(a *app) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:     "reference",
		Short:   "List every configuration field with its default",
		Long:    "reference lists every configuration field with its meaning and default value.",
		Example: "  geomq config reference | less",
		Args:    arguments(),
		RunE: func(*cobra.Command, []string) error {
			if asJSON {
				return a.printJSON(configs.Reference())
			}
			t := term.NewTable(term.Column{Title: "FIELD"}, term.Column{Title: "DEFAULT"}, term.Column{Title: "MEANING"})
			for _, f := range configs.Reference() {
				t.Row(term.Text(f.Path), term.Text(f.Default), term.Text(f.Text))
			}
			// Let long lines wrap instead of truncating them.
			return a.printLines(t.Lines(term.Output{Writer: a.out.Writer, Colour: a.out.Colour}))
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print a JSON list of fields")
	return cmd
}
