package node

import (
	"context"
	"slices"
	"time"

	"geomq/broker/cluster"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/admin/api"
	"geomq/internal/node/operations/settings"
	"geomq/internal/node/operations/status"
	"geomq/internal/node/service"
	"geomq/internal/node/service/peers"
	"geomq/internal/sys"
)

// statusExtension reports the state of the components that package status does not know.
type statusExtension struct {
	shared      *service.Shared
	metadata    *metadata
	components  *components
	settings    *settings.File
	agreement   *settings.Agreement
	users       *settings.Users // may be nil
	credentials *peers.Credentials
	failures    *sys.FailureMonitor
}

// show adds the state of the other components to a status.
func (s *statusExtension) show(to *api.Status, held []cluster.Held) {
	cfg := s.shared.Config
	to.ToleranceSeconds = s.settings.Running().Status.Tolerance.Seconds()
	to.Retired = s.components.retired.Show(held)
	to.Witnesses = s.components.failover.Witnesses()
	to.Findings = s.findings()
	to.Holds = s.components.retention.Holds()
	to.LossAccepted = s.metadata.recent.Latest(control.LossAccepted)
	to.Twins, to.Certificates = s.components.duplicates.Show(), s.credentials.Show()
	to.Configurations = []api.Configuration{s.users.AddTo(s.settings.Show())}
	if since := s.components.balancer.Drained(); !since.IsZero() {
		to.Drains = []api.Drain{{Region: cfg.Region, Node: cfg.Node, Since: since}}
	}
	to.Own = s.components.clientStreams.Show()
	if s.users != nil {
		to.Unlisted = status.Unlisted(cfg, s.shared.Broker, s.users.Now())
	}
	to.Leafs, to.Durables = s.components.leafs.Show(), s.components.groups.DurableNames()
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	to.Buckets = s.components.buckets.Show(ctx)
	if disk := s.shared.Disk.Now(); disk.State != "" {
		if failing := s.shared.Broker.DiskFailure(); failing != nil && disk.State != api.DiskFull { // a full disk is reported as the cause instead
			disk.State, disk.Problem = api.DiskFailing, failing.Error()
		}
		to.Disks = []api.Disk{disk}
	}
}

// findings returns the problems that need an operator: copies being rebuilt, nodes missing from the election,
// configuration that is not applied, mismatched gossip keys, a failing alert webhook, stalled groups, possible losses, and
// failing tasks.
func (s *statusExtension) findings() (all []api.Problem) {
	cfg := s.shared.Config
	add := func(kind api.ProblemKind, texts []string) {
		for _, text := range texts {
			all = append(all, api.Problem{Kind: kind, Region: cfg.Region, Node: cfg.Node, Text: text})
		}
	}
	add(api.ProblemLog, s.components.logAdmin.PurgeProblems(s.metadata.formerOrigins))
	all = append(all, s.components.logAdmin.UnlistedOrphans()...)
	add(api.ProblemRegion, s.shared.Role.Problems())
	add(api.ProblemRegion, s.components.placement.MemberProblems())
	add(api.ProblemConfiguration, s.settings.Problems(cfg.Node))
	all = append(all, s.agreement.Problems()...)
	add(api.ProblemConfiguration, s.users.Problems(cfg.Node))
	add(api.ProblemConfiguration, s.users.UnknownGroups(cfg.Node, s.metadata.groupNames()))
	add(api.ProblemConfiguration, peers.OtherKey(cfg.Node, s.shared.Gossip.Members))
	add(api.ProblemDisk, s.components.clientStreams.Problems())
	add(api.ProblemMemory, s.shared.Memory.Problems(s.settings.Current(), time.Now()))
	for _, text := range s.components.alerts.Problems(cfg.Node) { // critical, because no other problem can raise an alert
		all = append(all, api.Problem{Kind: api.ProblemConfiguration, Grave: true, Region: cfg.Region, Node: cfg.Node, Text: text})
	}
	tasks := status.TaskProblems(cfg.Region, cfg.Node, s.failures.Failures())
	return slices.Concat(all, s.shared.Role.Copies(), s.components.confirmations.Problems(), s.components.groups.Problems(), s.components.losses.Problems(), tasks)
}

// explains reports whether the status already shows why a task cannot succeed.
func (c *components) explains(shared *service.Shared, task sys.Task) bool {
	if !c.ready.Load() {
		return false // the broker's tasks start before the components below exist
	}
	if shared.Stall.Reason() != "" || shared.Disk.Refusal() != "" {
		return true
	}
	if task.Peer == "" {
		return false
	}
	if c.master != nil && c.master.Unavailable(task.Peer) {
		return true
	}
	return slices.Contains(c.failover.Silent(), geo.Region(task.Peer))
}
