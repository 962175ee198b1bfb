package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/node"
)

func newMapping(a *app) *cobra.Command {
	var file string
	cmd := &cobra.Command{
		Use:   "mapping LOG",
		Short: "Print subject mappings that partition a log on a plain NATS cluster",
		Long: `mapping prints a configuration fragment for the servers of a plain NATS cluster.
It contains subject mappings that route each message to the same queue as geomq
would, and the streams that store them. LOG is a log with several queues in the
configuration FILE. No server is contacted.

The subjects contain a token derived from the file's gossip key.`,
		Example: `  geomq log mapping ORDERS --config geomq.yaml`,
		Args:    arguments("LOG"),
		RunE: func(_ *cobra.Command, args []string) error {
			if file == "" {
				return usagef("geomq log mapping needs --config FILE: the configuration that defines the log")
			}
			cfg, err := configs.Load(file)
			if err != nil {
				return describeConfig(file, err)
			}
			text, err := node.Mapping(cfg, geo.LogName(args[0]))
			if err != nil {
				return err
			}
			_, err = fmt.Fprint(a.out, text)
			return err
		},
	}
	cmd.Flags().StringVarP(&file, "config", "c", "", "configuration `FILE` (required)")
	return cmd
}
