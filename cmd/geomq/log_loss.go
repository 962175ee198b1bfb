package main

import (
	"slices"

	"github.com/spf13/cobra"

	"geomq/geo"
	"geomq/internal/admin/api"
)

func newAcceptLoss(a *app) *cobra.Command {
	var f operationFlags
	var region string
	cmd := &cobra.Command{
		Use:   "accept-loss",
		Short: "Clear the reports that acknowledged messages may have been lost",
		Long: `After a power failure, a new disk, a restore or the failure of a master, a
region may lack messages that it had acknowledged. geomq status fails until you
accept that. accept-loss clears the reports of geomq log losses in all regions.
It changes no message, and a later loss is reported again.` + operationHelp,
		Example: `  geomq log accept-loss --dry-run
  geomq log accept-loss --region us-east --reason "the producers have resent them"`,
		Args: arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			op := api.AcceptLossRequest{Region: geo.Region(region), Reason: f.reason}
			if _, err := op.In(); err != nil {
				return &usageError{err}
			}
			d, err := a.find(cmd.Context(), f.connectionFlags)
			if err != nil {
				return err
			}
			st, err := fetchStatus(cmd.Context(), d, api.ScopeAll, requestTimeout)
			if err != nil {
				return err
			}
			_, err = a.execute(cmd.Context(), d, &f, acceptancesByRegion(&st, op)...)
			return err
		},
	}
	f.flags(cmd)
	f.reasonFlag(cmd)
	cmd.Flags().StringVar(&region, "region", "", "accept only the losses of this `REGION`")
	return cmd
}

// acceptancesByRegion splits op by the regions for which st shows a loss. Each region that is up executes its own part,
// because its newest reports may not have been replicated yet.
func acceptancesByRegion(st *api.Status, op api.AcceptLossRequest) (ops []api.Operation) {
	for _, p := range st.Findings {
		selected := op.Region == "" || op.Region == p.Region
		if p.Kind != api.ProblemLoss || !selected {
			continue
		}
		part := op
		part.Region = p.Region
		if slices.ContainsFunc(st.Regions, func(r api.Region) bool { return r.Name == p.Region && r.Configured && r.State == api.RegionUp }) {
			part.By = p.Region
		}
		if !slices.Contains(ops, api.Operation(part)) {
			ops = append(ops, part)
		}
	}
	if len(ops) == 0 {
		return []api.Operation{op}
	}
	return ops
}
