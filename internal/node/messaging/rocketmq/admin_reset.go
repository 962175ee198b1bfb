package rocketmq

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/node/messaging/rocketmq/remoting"
)

// resetPlan is a reset request in geomq's terms.
type resetPlan struct {
	op      api.ResetGroupRequest
	targets []resetTarget
	// force allows skipping unprocessed messages.
	force bool
}

// resetTarget is the offset at which a group resumes in a part.
type resetTarget struct {
	topicPart
	offset geo.Offset
}

// resetGroup moves a group to a time, or to an offset in one queue of this region. It reports the new offsets.
func (a *adminAPI) resetGroup(ctx context.Context, f remoting.Fields) *remoting.Command {
	groups, refusal := a.changeableGroups(ctx, f["group"])
	if refusal != nil {
		return refusal
	}
	i := slices.IndexFunc(groups, func(g topicGroup) bool { return g.topic.name != "" && g.topic.name == f["topic"] })
	if i < 0 {
		return failure(remoting.NoGroup, "consumer group %s has no position in topic %s that you may change; start a consumer first", f["group"], f["topic"])
	}
	g := a.withoutToolCommit(groups[i], f)
	plan, err := a.planReset(ctx, g, f)
	if err == nil {
		err = a.applyReset(ctx, g, plan)
	}
	if err != nil {
		return failure(remoting.SystemError, "reset group %s in %s: %v", g.name, a.server.region, err)
	}
	rows := map[messageQueue]geo.Offset{}
	for _, target := range plan.targets {
		if a.answersFor(g.topic, target.id.Origin) {
			rows[target.queue] = target.offset
		}
	}
	return offsetTable(rows)
}

// withoutToolCommit deletes the commit that mqadmin sends, like a pull consumer, just before it resets one queue. A
// consumer group that has only a geomq group must not gain a second position that way.
func (a *adminAPI) withoutToolCommit(g topicGroup, f remoting.Fields) topicGroup {
	if g.definition == nil || len(g.commits) != 1 {
		return g
	}
	for _, only := range g.commits {
		if itoa(only.Offset) == f["offset"] && time.Since(only.Since) < requestTimeout {
			a.server.cfg.Commits.remove(g.consumers, g.topic.name)
			g.commits = nil
		}
	}
	return g
}

func (a *adminAPI) planReset(ctx context.Context, g topicGroup, f remoting.Fields) (resetPlan, error) {
	plan := resetPlan{op: api.ResetGroupRequest{Name: g.name}, force: f["isForce"] == "true"}
	parts := a.parts(g.topic)
	if f["queueId"] != "" && f.Int("queueId") >= 0 {
		queue := messageQueue{Broker: a.server.region, ID: queueOf(f), Topic: g.topic.name}
		parts = slices.DeleteFunc(parts, func(p topicPart) bool { return p.queue != queue })
		if len(parts) == 0 {
			return plan, fmt.Errorf("topic %s has no queue %d", queue.Topic, queue.ID)
		}
		plan.op.Log = parts[0].id.Stream()
		plan.force = true
	}
	at := time.UnixMilli(min(f.Int("timestamp"), endOfTime.UnixMilli()))
	switch {
	case plan.op.Log != "" && f["offset"] != "" && f.Int("offset") >= 0:
		plan.op.Offset = geo.Offset(max(f.Int("offset"), 1))
		at = endOfTime
	case f.Int("timestamp") < 0:
		plan.op.Now = true
		at = endOfTime
	default:
		plan.op.Time = &at
	}
	for _, part := range parts {
		offset, err := a.server.cfg.Admin.OffsetAt(ctx, part.id, at)
		switch {
		case err != nil:
			return plan, err
		case plan.op.Offset > offset:
			return plan, fmt.Errorf("%s ends at %d", part.id, offset-1)
		case plan.op.Offset > 0:
			offset = plan.op.Offset
		}
		plan.targets = append(plan.targets, resetTarget{part, offset})
	}
	return plan, nil
}

// applyReset moves the geomq group and the commits, whichever exist.
func (a *adminAPI) applyReset(ctx context.Context, g topicGroup, plan resetPlan) error {
	if len(g.commits) > 0 && hasPullConsumers(a.server, g) {
		return errors.New("its pull consumers would commit their own positions again; stop them first")
	}
	if g.definition != nil {
		if err := a.moveGroup(ctx, g, plan); err != nil {
			return err
		}
	}
	if len(g.commits) > 0 {
		a.moveCommits(g, plan)
	}
	return a.flushCommits(ctx)
}

// moveGroup resets a geomq group in all regions. If each region reset only its own queues, their changes of the group's
// definition could replace each other.
func (a *adminAPI) moveGroup(ctx context.Context, g topicGroup, plan resetPlan) error {
	all, err := a.node.Groups(ctx)
	if err != nil {
		return err
	}
	shares := a.shares(all, g)
	for stream := range shares {
		id, _ := geo.ParseCommitLog(stream) // no team reads the log of an invalid name
		if !a.session.team().UsesGroup(g.name, id.Log) {
			return errors.New("it also consumes a log that you may not read; use geomq group reset")
		}
	}
	for _, target := range plan.targets {
		share := shares[target.id.Stream()]
		unprocessed := share.Left > 0 || share.LeftUnknown != ""
		if !plan.force && unprocessed && target.offset > share.Floor+1 {
			return fmt.Errorf("it could skip unprocessed messages of %s; choose an earlier time, or force the reset", target.id)
		}
	}
	return a.server.cfg.Admin.ResetGroup(ctx, a.session.user, plan.op)
}

// moveCommits resets the commits in the queues for which this listener answers. It updates the plan's targets where a
// commit stays.
func (a *adminAPI) moveCommits(g topicGroup, plan resetPlan) {
	for i := range plan.targets {
		target := &plan.targets[i]
		if !a.answersFor(g.topic, target.id.Origin) {
			continue
		}
		if last, found := g.commits[target.id.Stream()]; found && !plan.force {
			target.offset = min(target.offset, geo.Offset(last.Offset))
		}
		a.server.cfg.Commits.set(g.consumers, g.topic.name, target.id.Stream(), int64(target.offset))
	}
}
