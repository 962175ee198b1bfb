package main

import (
	"github.com/spf13/cobra"

	"geomq/geo"
	"geomq/internal/admin/api"
)

func newRelease(a *app) *cobra.Command {
	var f operationFlags
	var region string
	cmd := &cobra.Command{
		Use:   "release --region REGION",
		Short: "Let retention resume in a region that was restored",
		Long: `After geomq restore, retention removes no message in that region, because an old
backup would otherwise expire at its first start. release ends that. Messages
that a group has not processed or a region has not replicated still stay.` + operationHelp,
		Example: `  geomq log release --region us-east`,
		Args:    arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.runOperation(cmd, &f, api.ReleaseRetentionRequest{Region: geo.Region(region), Reason: f.reason})
		},
	}
	f.flags(cmd)
	f.reasonFlag(cmd)
	cmd.Flags().StringVar(&region, "region", "", "the restored `REGION`")
	return cmd
}
