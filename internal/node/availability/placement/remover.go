package placement

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/node/service"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
)

// minBrokers is the size of the smallest cluster.
const minBrokers = 3

// Remover takes brokers out of a cluster.
type Remover struct {
	*service.Shared
	Balancer *Balancer
}

// removal is a checked plan to remove a member.
type removal struct {
	member jsapi.Member
	copies []jsapi.Assignment
	// running has the names of the other members that are connected. remaining also counts those that are not.
	running   []string
	remaining int
}

// plan checks that the cluster can do without a broker, which must be running or stopped as specified.
func (r *Remover) plan(ctx context.Context, node string, running bool) (p removal, err error) {
	region := r.Config.Region
	if !r.Role.SharesStreams() {
		return p, fmt.Errorf("%w: %s is not a cluster; to remove all its nodes, use geomq region remove", api.ErrRefused, region)
	}
	membership := r.Broker.Membership()
	member, found := membership.Find(node)
	var others []string
	for _, other := range membership.Members() {
		if other == member {
			continue
		}
		others = append(others, other.Name)
		if membership.Connected(other) {
			p.running = append(p.running, other.Name)
		}
	}
	switch {
	case !found:
		return p, fmt.Errorf("%w: %s is not a member of the cluster of %s, or has been removed already; broker.brokers should count %s",
			api.ErrRefused, node, region, strings.Join(others, ", "))
	case len(p.running) < minBrokers:
		return p, fmt.Errorf("%w: a cluster needs %d brokers, but only %d others of %s are running: start or add one first",
			api.ErrRefused, minBrokers, len(p.running), region)
	case running && len(p.running) < len(others):
		return p, fmt.Errorf("%w: only %d of the %d other brokers of %s are running: start or remove the rest first",
			api.ErrRefused, len(p.running), len(others), region)
	case !running && membership.Connected(member):
		return p, fmt.Errorf("%w: %s is still running: run geomq broker evacuate %[2]s, stop it, and run this command again", api.ErrRefused, node)
	}
	p.member = member
	p.remaining = len(others)
	p.copies, err = membership.Assignments(ctx, member)
	if _, leaderless := errors.AsType[*jsapi.LeaderlessError](err); leaderless {
		return p, fmt.Errorf("%w: %v, so it may depend on %s: start all brokers of %s, with an empty data directory where the disk is lost, and run geomq broker evacuate %[3]s",
			api.ErrRefused, err, node, region)
	}
	if err != nil {
		return p, fmt.Errorf("%w: list the streams of %s: %w", api.ErrNotReady, region, err)
	}
	return p, p.checkClientStreams()
}

func (p removal) checkClientStreams() error {
	for _, c := range p.copies {
		switch {
		case !c.OfClient:
		case c.Home == p.member.Name:
			return fmt.Errorf("%w: the placement of the client's stream %s (account %s) requires %s: change it with a NATS client first",
				api.ErrRefused, c.Stream, c.Account, p.member.Name)
		case c.Replicas > p.remaining:
			return fmt.Errorf("%w: the client's stream %s (account %s) has %d replicas, but %d brokers would remain: lower that with a NATS client first",
				api.ErrRefused, c.Stream, c.Account, c.Replicas, p.remaining)
		}
	}
	return nil
}

// vacate runs change as a step whose progress names a copy that the member still has.
func (p removal) vacate(ctx context.Context, steps lifecycle.Steps, name string, change func(context.Context, jsapi.Member, func([]jsapi.Assignment)) error) error {
	total := uint64(len(p.copies))
	return steps.Do(ctx, name, total, "", func(ctx context.Context, _ func(uint64)) error {
		return change(ctx, p.member, func(remaining []jsapi.Assignment) {
			done := total - min(total, uint64(len(remaining)))
			steps.Report(api.Step{Name: name, State: api.StepRunning, Done: done, Total: total, Note: "waiting for " + remaining[0].Stream})
		})
	})
}

// Evacuate handles an api.EvacuateRequest.
func (r *Remover) Evacuate(ctx context.Context, op api.EvacuateRequest, report api.Report) (api.Outcome, error) {
	membership := r.Broker.Membership()
	if member, found := membership.Find(op.Node); found && !membership.Connected(member) {
		return api.Outcome{}, fmt.Errorf("%w: %s is not running: start it, or if it is lost, run geomq broker remove %[2]s", api.ErrRefused, op.Node)
	}
	if op.Node != r.Config.Node {
		return api.Outcome{}, fmt.Errorf("%w: this is node %s, not %s", api.ErrElsewhere, r.Config.Node, op.Node)
	}
	p, err := r.plan(ctx, op.Node, true)
	if err != nil {
		return api.Outcome{}, err
	}
	if _, err := r.Balancer.Drain(ctx, api.DrainRequest{Region: op.Region, Node: op.Node, DryRun: op.DryRun}, report); err != nil {
		return api.Outcome{}, err
	}
	steps := lifecycle.NewSteps(report, op.DryRun)
	if err := r.movePinned(ctx, steps, p); err != nil {
		return api.Outcome{}, err
	}
	if err := p.vacate(ctx, steps, "move its copies to other brokers", membership.Evacuate); err != nil {
		return api.Outcome{}, err
	}
	if op.DryRun {
		return api.Outcome{Text: fmt.Sprintf("%s would give up its copies of %d streams", op.Node, len(p.copies))}, nil
	}
	return api.Outcome{Text: fmt.Sprintf("%s has no copies left: stop it, and run geomq broker remove %[1]s --region %s", op.Node, op.Region)}, nil
}

// movePinned spreads the member's queues of mode multi-master over the other brokers.
func (r *Remover) movePinned(ctx context.Context, steps lifecycle.Steps, p removal) error {
	moved := 0
	for _, c := range p.copies {
		id, isLog := logOf(c.Stream)
		if !isLog || c.Home != p.member.Name {
			continue
		}
		to := p.running[moved%len(p.running)]
		moved++
		err := steps.Do(ctx, "move "+c.Stream, 0, "to "+to, func(ctx context.Context, _ func(uint64)) error {
			log, err := r.Broker.Lookup(ctx, id)
			if err != nil {
				return err
			}
			return log.Move(ctx, to)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// logOf returns the log or merged view that a stream holds. Seals move with their log.
func logOf(stream string) (geo.CommitLog, bool) {
	if strings.HasPrefix(stream, "GEOMQ-SEALS-") {
		return geo.CommitLog{}, false
	}
	if name, isView := strings.CutSuffix(stream, "@"+string(logs.ViewRegion)); isView {
		return geo.CommitLog{Log: geo.LogName(name), Queue: geo.SoleQueue, Origin: logs.ViewRegion}, true
	}
	id, err := geo.ParseCommitLog(stream)
	return id, err == nil
}

// RemoveBroker handles an api.RemoveBrokerRequest.
func (r *Remover) RemoveBroker(ctx context.Context, op api.RemoveBrokerRequest, report api.Report) (api.Outcome, error) {
	p, err := r.plan(ctx, op.Node, false)
	if err != nil {
		return api.Outcome{}, err
	}
	steps := lifecycle.NewSteps(report, op.DryRun)
	if err := p.vacate(ctx, steps, "remove it from all quorums", r.Broker.Membership().Remove); err != nil {
		return api.Outcome{}, err
	}
	if op.DryRun {
		return api.Outcome{Text: fmt.Sprintf("%s would have %d brokers", op.Region, p.remaining)}, nil
	}
	text := fmt.Sprintf("%s has %d brokers: delete the data directory of %s", op.Region, p.remaining, op.Node)
	if r.Config.Broker.Brokers > p.remaining {
		text += fmt.Sprintf(", and restart the others one at a time with broker.brokers: %d and without its route", p.remaining)
	}
	return api.Outcome{Text: text}, nil
}

// MemberProblems reports a cluster whose members differ from broker.brokers. A configured broker that is only down is
// reported elsewhere.
func (r *Reconciler) MemberProblems() []string {
	if !r.Role.SharesStreams() {
		return nil
	}
	membership := r.Broker.Membership()
	members := membership.Members()
	var absent []string
	for _, member := range slices.DeleteFunc(slices.Clone(members), membership.Connected) {
		absent = append(absent, member.Name)
	}
	configured := r.Config.Broker.Brokers
	sizes := fmt.Sprintf("the cluster of %s has %d members, but broker.brokers is %d", r.Config.Region, len(members), configured)
	switch {
	case len(members) > configured && len(absent) > 0:
		return []string{fmt.Sprintf("%s; these count for its quorum, but are not running: %s; start each, or run geomq broker remove %s --region %s",
			sizes, strings.Join(absent, ", "), absent[0], r.Config.Region)}
	case len(members) < configured && len(members) >= minBrokers:
		return []string{sizes + ": start the missing brokers, or lower the option and restart one node at a time"}
	}
	return nil
}
