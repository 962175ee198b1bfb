package main

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"geomq/internal/admin/api"
)

// names extracts shell completion candidates from a status.
type names func(*api.Status) []string

// completeFlag completes the values of a flag by querying the deployment.
func (a *app) completeFlag(cmd *cobra.Command, flag string, w *connectionFlags, pick names) {
	// This fails only if the flag does not exist, and a test completes every flag.
	_ = cmd.RegisterFlagCompletionFunc(flag, func(cmd *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
		return a.complete(cmd.Context(), *w, pick, typed), cobra.ShellCompDirectiveNoFileComp
	})
}

// completeFirst completes the first argument by querying the deployment.
func (a *app) completeFirst(cmd *cobra.Command, w *connectionFlags, pick names) {
	cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return a.complete(cmd.Context(), *w, pick, typed), cobra.ShellCompDirectiveNoFileComp
	}
}

// complete ignores all errors, because printing them would garble the user's command line.
func (a *app) complete(ctx context.Context, w connectionFlags, pick names, typed string) []string {
	if ctx == nil {
		ctx = context.Background()
	}
	ctx, cancel := context.WithTimeout(ctx, completeTimeout)
	defer cancel()
	d, err := a.find(ctx, w)
	if err != nil {
		return nil
	}
	st, err := d.node.Status(ctx, api.ScopeLocal)
	if err != nil {
		return nil
	}
	return slices.DeleteFunc(pick(&st), func(name string) bool { return !strings.HasPrefix(name, typed) })
}

func regionNames(st *api.Status) []string {
	var all []string
	for _, r := range st.Regions {
		all = append(all, string(r.Name))
	}
	return sortedUnique(all)
}

// logNames lists the logs of st by name and by CommitLog.
func logNames(st *api.Status) []string {
	var all []string
	for _, l := range slices.Concat(st.Logs, st.Retired) {
		all = append(all, string(l.Log), l.Stream)
	}
	return sortedUnique(all)
}

// streamNames lists the CommitLogs of st.
func streamNames(st *api.Status) []string {
	var all []string
	for _, l := range slices.Concat(st.Logs, st.Retired) {
		all = append(all, l.Stream)
	}
	return sortedUnique(all)
}

// topicNames lists the topics of st without their wildcards.
func topicNames(st *api.Status) []string {
	var all []string
	for _, l := range st.Logs {
		for _, t := range l.Topics {
			all = append(all, strings.TrimRight(string(t), ">*"))
		}
	}
	return sortedUnique(all)
}

func sortedUnique(all []string) []string {
	slices.Sort(all)
	return slices.Compact(all)
}
