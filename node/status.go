package node

import (
	"context"
	"slices"
	"time"

	"geomq/admin"
	"geomq/broker"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/base/sys"
	"geomq/internal/feature/status"
	"geomq/internal/service/peers"
)

// statusNode adapts a Node for package status.
type statusNode struct{ node *Node }

// show adds the state of the other components to a status.
func (s statusNode) show(to *admin.Status, held []broker.Held) {
	n := s.node
	to.ToleranceSeconds = n.settings.Running().Status.Tolerance.Seconds()
	to.Retired = n.retired.Show(held)
	to.Witnesses = n.failover.Witnesses()
	to.Findings = s.findings()
	to.LossAccepted = n.recent.Latest(control.LossAccepted)
	to.Twins, to.Certificates = n.duplicates.Show(), n.credentials.Show()
	to.Configurations = []admin.Configuration{n.users.AddTo(n.settings.Show())}
	if since := n.balancer.Drained(); !since.IsZero() {
		to.Drains = []admin.Drain{{Region: n.cfg.Region, Node: n.cfg.Node, Since: since}}
	}
	to.Own = n.clientStreams.Show()
	if n.users != nil {
		to.Unlisted = status.Unlisted(n.cfg, n.shared.Broker, n.users.Now())
	}
	to.Leafs, to.Durables = n.leafs.Show(), n.groups.DurableNames()
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	to.Buckets = n.buckets.Show(ctx)
	if disk := n.disk.Now(); disk.State != "" {
		if failing := n.shared.Broker.Failing(); failing != nil && disk.State != admin.DiskFull { // a full disk is reported as the cause instead
			disk.State, disk.Problem = admin.DiskFailing, failing.Error()
		}
		to.Disks = []admin.Disk{disk}
	}
}

// findings returns the problems that need an operator: copies being rebuilt, nodes missing from the election,
// configuration that is not applied, mismatched gossip keys, a failing alert webhook, stalled groups, and failing tasks.
func (s statusNode) findings() (all []admin.Problem) {
	n := s.node
	add := func(kind admin.ProblemKind, texts []string) {
		for _, text := range texts {
			all = append(all, admin.Problem{Kind: kind, Region: n.cfg.Region, Node: n.cfg.Node, Text: text})
		}
	}
	add(admin.ProblemLog, n.placement.Problems())
	add(admin.ProblemLog, n.logAdmin.PurgeProblems(n.formerOrigins))
	add(admin.ProblemRegion, n.shared.Role.Problems())
	add(admin.ProblemRegion, n.placement.MemberProblems())
	add(admin.ProblemConfiguration, n.settings.Problems(n.cfg.Node))
	add(admin.ProblemConfiguration, n.users.Problems(n.cfg.Node))
	add(admin.ProblemConfiguration, n.users.UnknownGroups(n.cfg.Node, groupNode{n}.groupNames()))
	add(admin.ProblemConfiguration, peers.OtherKey(n.cfg.Node, n.members.Members))
	add(admin.ProblemMemory, n.shared.Memory.Problems(n.config(), time.Now()))
	for _, text := range n.alerts.Problems(n.cfg.Node) { // critical, because no other problem can raise an alert
		all = append(all, admin.Problem{Kind: admin.ProblemConfiguration, Grave: true, Region: n.cfg.Region, Node: n.cfg.Node, Text: text})
	}
	tasks := status.TaskProblems(n.cfg.Region, n.cfg.Node, n.failures.Failures())
	return slices.Concat(all, n.shared.Role.Copies(), n.groups.Problems(), tasks)
}

// explains reports whether the status already shows why a task cannot succeed.
func (s statusNode) explains(task sys.Task) bool {
	n := s.node
	if !n.catalog.ready.Load() {
		return false // the broker's tasks start before the components below exist
	}
	if n.stall.Reason() != "" || n.disk.Refusal() != "" {
		return true
	}
	if task.Peer == "" {
		return false
	}
	if n.master != nil && n.master.Unavailable(task.Peer) {
		return true
	}
	return slices.Contains(n.failover.Silent(), geo.Region(task.Peer))
}
