package main

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"geomq/cmd/geomq/internal/term"
	"geomq/configs"
	"geomq/geo/gateway"
	"geomq/internal/admin/gatewayhttp"
)

func newGatewayStatus(a *app) *cobra.Command {
	var base string
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the backends and connections of a standalone gateway",
		Long: `status shows the backends of a standalone gateway, with the state of each, the
reason for that state, and the number of clients. The exit code is 1 if no
backend accepts clients or the gateway is unreachable. Run it on the gateway's
machine, because the gateway refuses others.`,
		Example: `  geomq gateway status
  geomq gateway status --json | jq '.backends[] | {name, state, connections}'`,
		Args: arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			st, err := gatewayhttp.Fetch(cmd.Context(), base)
			if err != nil {
				return err
			}
			if asJSON {
				err = a.printJSON(st)
			} else {
				err = a.printLines(a.gatewayLines(st))
			}
			if err == nil && !st.Serves {
				return &quietExit{exitFailed}
			}
			return err
		},
	}
	cmd.Flags().StringVar(&base, "admin", "http://"+configs.GatewayDefaults().Admin, "`URL` of the gateway's metrics and status")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print the gateway's response as JSON")
	return cmd
}

// gatewayLines returns a summary line and a table of backends.
func (a *app) gatewayLines(st *gateway.Status) []string {
	first := fmt.Sprintf("gateway at %s: %s", st.Listen, plural(st.Connections, "connection"))
	if !st.Serves {
		first += "; NO BACKEND ACCEPTS CLIENTS"
	}
	lines := []string{first}
	if st.Remark != "" {
		lines = append(lines, a.out.Paint(term.Warn, "! "+term.Clean(st.Remark)))
	}
	t := term.NewTable(
		term.Column{Title: "BACKEND"}, term.Column{Title: "REGION"}, term.Column{Title: "STATE"},
		term.Column{Title: "CLIENTS", Right: true}, term.Column{Title: "RTT", Right: true, DropPriority: 1},
		term.Column{Title: "SINCE", Right: true, DropPriority: 2}, term.Column{Title: "REASON", DropPriority: 3},
	)
	for _, b := range st.Backends {
		t.Row(term.Text(b.Name), term.Text(string(b.Region)), term.Text(string(b.State)), term.Text(fmt.Sprint(b.Connections)),
			term.Text(term.Duration(time.Duration(b.RoundTrip*float64(time.Millisecond)))),
			term.Text(term.Since(b.Since, a.now())), term.Text(b.Why))
	}
	return append(lines, t.Lines(a.out)...)
}
