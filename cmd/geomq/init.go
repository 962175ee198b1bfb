package main

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"geomq/cmd/geomq/internal/term"
	"geomq/configs"
	"geomq/internal/tool/layout"
)

const defaultInitDir = "deployment"

// initFlags describe the deployment to create.
type initFlags struct {
	regions, witnesses, logs []string
	dir                      string
	dryRun, json, ifMissing  bool
	rocketMQ, nodeGateways   bool
	gateways                 []string
	data, users, webhook     string
	rocketMQUser, gatewayTLS string
	confirm                  int
}

func newInit(a *app) *cobra.Command {
	var w initFlags
	cmd := &cobra.Command{
		Use:   "init",
		Short: "Generate the configurations, certificates and keys of a deployment",
		Long: `init writes a directory for each node, to be installed as /etc/geomq on its
machine. It contains the configuration, the certificate and its key, and the
gossip key. init also prints the ports that firewalls must allow. Without
--region it prompts for input if run in a terminal.

The number of hosts in a region determines its fault tolerance. With one, its
log is unavailable while the machine is down. Two form a master and a slave with
synchronous double write, and three or more form a cluster. A deployment of two
regions needs a witness, a node at a third site that only votes.

A new deployment has a users file that lists you, the gateways, backup jobs,
Prometheus and the RocketMQ access key. Other certificates of the CA are
applications: they can use every log, but have no admin role. With --users, init
adds its users to that file instead, and all other clients are refused.

To add regions, witnesses or hosts, run init again with them. New nodes get the
same CA, gossip key and users file. The files of existing nodes are not changed.

The directory "authority" holds the CA's private key. No node needs it, so keep
it secret. "client" holds a certificate for you, and sourcing "env" makes geomq
commands use it. "backup" and "prometheus" hold the certificates of those users.`,
		Example: `  geomq init --region us-east=10.0.1.5
  geomq init --region us-east=a1.example.com,a2.example.com,a3.example.com --region eu-west=b1.example.com
  geomq init --region shanghai=10.1.0.5 --region hangzhou=10.2.0.5 --witness office=10.3.0.5 --log PAYMENTS='payments.>,refunds.>'
  geomq init --region tokyo=10.4.0.5   # one more`,
		Args: arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			existing, err := layout.Read(w.dir)
			if err != nil {
				return err
			}
			if len(w.regions)+len(w.witnesses)+len(w.gateways) == 0 {
				if !term.IsInteractive(a.in) {
					return usagef("specify each region with its hosts, e.g. geomq init --region us-east=host1,host2,host3 --region eu-west=host4 --witness office=host5 --log ORDERS='orders.>'")
				}
				if err := a.promptInit(cmd.Context(), &w, existing); err != nil {
					return err
				}
			}
			return a.writeLayout(&w, existing)
		},
	}
	cmd.Flags().StringArrayVar(&w.regions, "region", nil, "`REGION=HOSTS`, with comma-separated names or addresses, and the NATS port if it is not 4222; may be repeated")
	cmd.Flags().StringArrayVar(&w.witnesses, "witness", nil, "`SITE=HOST` of a node that only votes; may be repeated")
	cmd.Flags().StringArrayVar(&w.logs, "log", nil, "`LOG=TOPICS`, with comma-separated topics; may be repeated (default ORDERS=orders.>)")
	cmd.Flags().IntVar(&w.confirm, "confirm", 0, "make all logs acknowledge a message only after `N` other regions have stored it (RPO 0)")
	cmd.Flags().BoolVar(&w.rocketMQ, "rocketmq", false, "accept RocketMQ clients on port 9876, with a generated access key and a log RMQ for rmq.>")
	cmd.Flags().StringVar(&w.rocketMQUser, "rocketmq-user", "", "`USER` in the users file whose rights the RocketMQ access key has (default geomq-app)")
	cmd.Flags().StringArrayVar(&w.gateways, "gateway", nil, "`REGION=HOSTS` of standalone gateways, which the nodes' certificates then cover; may be repeated")
	cmd.Flags().StringVar(&w.gatewayTLS, "gateway-tls", "", "`MODE` of new standalone gateways: terminate, or passthrough (the default with --users)")
	cmd.Flags().BoolVar(&w.nodeGateways, "node-gateways", false, "run a gateway in each new node, on port 4223")
	cmd.Flags().StringVar(&w.users, "users", "", "users `FILE` to give each node; geomq user add creates it")
	cmd.Flags().StringVar(&w.webhook, "alerts", "", "webhook `URL` that receives the alerts of new nodes")
	cmd.Flags().StringVar(&w.data, "data", "", "data directory (`DIR`) of new nodes (default /var/lib/geomq)")
	cmd.Flags().StringVar(&w.dir, "dir", defaultInitDir, "output directory")
	cmd.Flags().BoolVar(&w.ifMissing, "if-missing", false, "succeed if all of these nodes exist already, for use in startup scripts")
	cmd.Flags().BoolVar(&w.dryRun, "dry-run", false, "show the nodes and ports without writing anything")
	cmd.Flags().BoolVar(&w.json, "json", false, "print nodes, ports and advice as JSON")
	ignoreCase(cmd, "gateway-tls")
	return cmd
}

// spec parses the flags and reports all errors.
func (f *initFlags) spec() (s layout.Spec, err error) {
	var problems [5]error
	s.Regions, problems[0] = parseAll(f.regions, layout.ParseRegion)
	s.Witnesses, problems[1] = parseAll(f.witnesses, layout.ParseWitness)
	s.Logs, problems[2] = parseAll(f.logs, layout.ParseLog)
	s.Gateways, problems[3] = parseAll(f.gateways, layout.ParseRegion)
	s.GatewayTLS, problems[4] = layout.ParseGatewayTLS(f.gatewayTLS)
	s.NodeGateways = f.nodeGateways
	s.RocketMQ = f.rocketMQ
	s.RocketMQUser = f.rocketMQUser
	s.Confirm = f.confirm
	s.Data = f.data
	s.UsersFile = f.users
	s.Webhook = configs.Secret(f.webhook)
	return s, errors.Join(problems[:]...)
}

// parseAll parses all texts and joins their errors.
func parseAll[T any](texts []string, parse func(string) (T, error)) (all []T, err error) {
	for _, text := range texts {
		one, failed := parse(text)
		all, err = append(all, one), errors.Join(err, failed)
	}
	return all, err
}

// writeLayout writes the files of the requested nodes that do not exist yet.
func (a *app) writeLayout(w *initFlags, existing []*configs.Config) error {
	sheet, err := w.spec()
	var plan *layout.Plan
	var gatewayHosts []string
	if err == nil {
		gatewayHosts, err = layout.GatewayHosts(w.dir)
	}
	if err == nil {
		sheet.ExistingGateways = len(gatewayHosts) > 0
		sheet.GatewaysAdmitUnlisted = layout.GatewaysAdmitUnlisted(w.dir, existing)
		plan, err = layout.New(sheet, existing)
	}
	if errors.Is(err, layout.ErrSpec) {
		return &usageError{err}
	}
	if err != nil {
		return err
	}
	usersAdvice, err := plan.UsersAdvice(w.dir)
	if err != nil {
		return err
	}
	gateways, advice := plan.Gateways(w.dir), append(usersAdvice, plan.Advice()...)
	for _, g := range gateways {
		if g.New && len(existing) > 0 {
			advice = append(advice, fmt.Sprintf("Add the gateway to the certificates of existing nodes: geomq cert --renew %s --host %s", w.dir, g.Host))
		}
	}
	all, added := append(plan.Nodes(), gateways...), 0
	for _, n := range all {
		if n.New {
			added++
		}
	}
	if added == 0 && !w.ifMissing {
		return fmt.Errorf("%s has all of these nodes already, and nothing was written; add hosts or regions, or choose another directory with --dir", w.dir)
	}
	if !w.dryRun {
		if err := plan.Write(w.dir); err != nil {
			return err
		}
	}
	if w.json {
		return a.printJSON(struct {
			Dir      string        `json:"folder"`
			Nodes    []layout.Node `json:"nodes"`
			Gateways []layout.Node `json:"gateways,omitempty"`
			Ports    []layout.Rule `json:"ports"`
			Advice   []string      `json:"advice"`
		}{w.dir, plan.Nodes(), gateways, plan.Rules(), orEmpty(advice)})
	}
	return a.printLines(a.layoutLines(w, all, plan.Rules(), advice))
}

// layoutLines returns the nodes, the ports and the next steps.
func (a *app) layoutLines(w *initFlags, nodes []layout.Node, rules []layout.Rule, advice []string) []string {
	t := term.NewTable(term.Column{Title: "NODE"}, term.Column{Title: "HOST"}, term.Column{Title: "COPY TO ITS /etc/geomq"})
	for _, n := range nodes {
		dir := "unchanged"
		if n.New {
			dir = filepath.Join(w.dir, n.Name)
		}
		t.Row(term.Text(n.Name), term.Text(n.Host), term.Text(dir))
	}
	untruncated := term.Output{Writer: a.out.Writer, Colour: a.out.Colour} // users copy these paths
	lines := append(t.Lines(untruncated), "")
	lines = append(lines, strings.Split(layout.Table(rules), "\n")...)
	if w.dryRun {
		return append(lines, "Nothing was written.")
	}
	lines = append(lines,
		fmt.Sprintf("These ports are also listed in %s.", filepath.Join(w.dir, layout.PortsFile)),
		fmt.Sprintf("To use geomq commands on this machine:  . %s", filepath.Join(w.dir, layout.EnvFile)))
	return append(lines, advice...)
}
