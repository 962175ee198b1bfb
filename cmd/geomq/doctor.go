package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"geomq/cmd/geomq/internal/term"
	"geomq/configs"
	"geomq/internal/admin/api"
	"geomq/internal/node/operations/settings"
	"geomq/internal/tool/doctor"
)

type doctorFlags struct {
	file, data, user string
	peers            string
}

func newDoctor(a *app) *cobra.Command {
	var p doctorFlags
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "doctor [FILE]",
		Short: "Check a node's machine and its connectivity to other nodes",
		Long: `doctor finds problems that prevent a node from starting or that will affect it
later, and suggests fixes. Run it on the node's machine with the node's
configuration, whether or not the node is running.

It checks the configuration, certificate and users file; the permissions of
files and keys; the data directory, its free space and its fsync latency; the
open file limit, memory, clock and BBR; whether the ports are free; connectivity
to and from every other node, and the path MTU to other regions; and whether
their versions, clocks and files agree.

It changes nothing. If the node is not running, doctor listens on its ports for
up to three seconds so that other nodes can test them.

Exit code 0 means that no problem was found; notices are not urgent, and skipped
checks are listed. Exit code 1 means that there is a problem.`,
		Example: `  geomq doctor -c /etc/geomq/geomq.yaml
  sudo geomq doctor -c /etc/geomq/geomq.yaml --user geomq
  geomq doctor geomq.yaml --json | jq '.checks[] | select(.state == "problem")'`,
		Args: arguments("[FILE]"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				if p.file != "" {
					return usagef("specify the configuration only once: %s or -c %s", args[0], p.file)
				}
				p.file = args[0]
			}
			if p.file == "" {
				return usagef("geomq doctor needs -c FILE, the node's configuration")
			}
			found, err := a.examine(cmd.Context(), p)
			if err != nil {
				return err
			}
			return a.printFindings(found, asJSON)
		},
	}
	cmd.Flags().StringVarP(&p.file, "config", "c", "", "configuration `FILE`")
	cmd.Flags().StringVar(&p.data, "data", "", "data directory (`DIR`); overrides the configuration")
	cmd.Flags().StringVar(&p.user, "user", "", "`NAME` of the user that runs the node (default: the owner of the data directory, or the current user)")
	cmd.Flags().StringVar(&p.peers, "admin", "", "comma-separated admin `URL`s of other nodes, if gossip.join reaches none")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print {\"ok\":…,\"checks\":[…]}")
	return cmd
}

// examine checks the configuration first, because all other checks depend on it.
func (a *app) examine(ctx context.Context, p doctorFlags) ([]doctor.Finding, error) {
	info, err := os.Stat(p.file)
	if err != nil {
		return nil, fmt.Errorf("read the configuration: %w", err)
	}
	cfg, err := configs.Load(p.file)
	if err != nil {
		return configFindings(err)
	}
	if p.data != "" {
		cfg.Data = p.data
	}
	read, problems := cfg.CheckCertificate()
	found, err := configFindings(append(problems, cfg.CheckUsers()...).Err())
	if err != nil {
		return nil, err
	}
	if cfg.TLS.On() && !read {
		found = append(found, doctor.Finding{Check: "configuration", State: doctor.Problem, Text: fmt.Sprintf("the tls files are not on this machine: copy them to the configured paths, such as %s", cfg.TLS.Cert)})
	}
	if len(found) == 0 {
		found = append(found, doctor.Finding{Check: "configuration", State: doctor.OK, Text: fmt.Sprintf("node %s of region %s, 1 of %s", cfg.Node, cfg.Region, plural(len(cfg.Regions), "region"))})
	}
	var peers []string
	if p.peers != "" {
		for _, e := range parseEndpoints(p.peers) {
			peers = append(peers, e.url)
		}
	}
	own := api.Configuration{Settings: settings.Agreed(cfg)}
	if listed, err := settings.OpenUsers(cfg.UsersFile, nil); err == nil { // else CheckUsers has reported it
		own = listed.AddTo(own)
	}
	if users, err := os.Stat(cfg.UsersFile); err == nil && users.ModTime().After(info.ModTime()) {
		info = users // differences are expected for a while after either file changes
	}
	return append(found, doctor.Examine(ctx, doctor.Config{
		Node: cfg, File: p.file, Changed: info.ModTime(), Settings: own.Settings, Version: a.version, User: p.user, Ask: peers,
	})...), ctx.Err()
}

// configFindings returns one finding for each problem. An unreadable file is returned as an ordinary error.
func configFindings(err error) (found []doctor.Finding, _ error) {
	var problems configs.Problems
	if err != nil && !errors.As(err, &problems) {
		return nil, err
	}
	for _, p := range problems {
		found = append(found, doctor.Finding{Check: "configuration", State: doctor.Problem, Text: p.String()})
	}
	return found, nil
}

// printFindings prints the findings with problems last, so that they remain visible on a terminal.
func (a *app) printFindings(found []doctor.Finding, asJSON bool) error {
	count := map[doctor.State]int{}
	for _, f := range found {
		count[f.State]++
	}
	bad := count[doctor.Problem] > 0
	if asJSON {
		err := a.printJSON(struct {
			OK     bool             `json:"ok"`
			Checks []doctor.Finding `json:"checks"`
		}{!bad, found})
		return exitIf(err, bad)
	}
	bySeverity := []doctor.State{doctor.OK, doctor.Untried, doctor.Notice, doctor.Problem}
	slices.SortStableFunc(found, func(x, y doctor.Finding) int {
		return slices.Index(bySeverity, x.State) - slices.Index(bySeverity, y.State)
	})
	styles := map[doctor.State]term.Style{doctor.OK: term.Good, doctor.Untried: term.Faint, doctor.Notice: term.Warn, doctor.Problem: term.Bad}
	var lines []string
	for _, f := range found {
		state := a.out.Paint(styles[f.State], string(f.State)) + strings.Repeat(" ", len("problem")-len(f.State))
		lines = append(lines, fmt.Sprintf("%s  %-13s  %s", state, f.Check, term.Clean(strings.ReplaceAll(f.Text, "\n", " "))))
	}
	return exitIf(a.printLines(lines), bad)
}

// exitIf returns err, or a failure exit code if bad is true.
func exitIf(err error, bad bool) error {
	if err == nil && bad {
		return &quietExit{exitFailed}
	}
	return err
}
