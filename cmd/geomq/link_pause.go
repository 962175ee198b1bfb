package main

import (
	"time"

	"github.com/spf13/cobra"

	"geomq/internal/admin/api"
)

func newPause(a *app) *cobra.Command {
	var f operationFlags
	var op api.PauseLinksRequest
	period := time.Hour
	cmd := &cobra.Command{
		Use:   "pause FROM:TO",
		Short: "Pause replication from one region to another",
		Long: `pause stops replication from region FROM to region TO for a limited time. TO
keeps its data, falls behind, and resumes automatically when the time is up. The
pause survives restarts. Control logs and delayed messages are still replicated,
and the pause is suspended while TO is the failover region of FROM.

It is refused if no other region has FROM's newest messages, because they would
be lost with FROM. --anyway overrides this.` + operationHelp,
		Example: `  geomq link pause us-east:ap-south --for 2h --reason "backup window"
  geomq link pause us-east:ap-south --log AUDIT --for 30m --yes
  geomq link resume us-east:ap-south`,
		Args: arguments("FROM:TO"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkPeriod(cmd, period); err != nil {
				return err
			}
			op.Seconds = uint64(period / time.Second)
			return a.pauseLinks(cmd, &f, op, args[0])
		},
	}
	periodFlags(cmd, &period, "duration of the pause, at most 30d")
	cmd.Flags().BoolVar(&op.Anyway, "anyway", false, "pause even if no other region has the newest messages")
	a.pauseFlags(cmd, &f, &op)
	return cmd
}

func newResume(a *app) *cobra.Command {
	var f operationFlags
	var op api.PauseLinksRequest
	cmd := &cobra.Command{
		Use:   "resume FROM:TO",
		Short: "Resume paused links",
		Long: `resume ends all pauses between the two regions, including those of single logs.
With --log it ends only the pause of that log.` + operationHelp,
		Example: "  geomq link resume us-east:ap-south --yes",
		Args:    arguments("FROM:TO"),
		RunE:    func(cmd *cobra.Command, args []string) error { return a.pauseLinks(cmd, &f, op, args[0]) },
	}
	a.pauseFlags(cmd, &f, &op)
	return cmd
}

func (a *app) pauseFlags(cmd *cobra.Command, f *operationFlags, op *api.PauseLinksRequest) {
	f.flags(cmd)
	f.reasonFlag(cmd)
	cmd.Flags().StringVar((*string)(&op.Log), "log", "", "only `LOG` (default: all logs of FROM)")
	a.completeFlag(cmd, "log", &f.connectionFlags, logNames)
}

func (a *app) pauseLinks(cmd *cobra.Command, f *operationFlags, op api.PauseLinksRequest, path string) (err error) {
	if op.From, op.To, err = fromTo(path); err != nil {
		return err
	}
	if op.Log, err = logOf(op.Log, op.From); err != nil {
		return err
	}
	op.Reason = f.reason
	return a.runOperation(cmd, f, op)
}
