package groups

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"geomq/geo/control"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
)

// createTimeout is how long an operation waits for the consumers in its own region. Other regions create theirs when
// they receive the definition.
const createTimeout = 10 * time.Second

// operatorRevisions is added to the revision of an operator's change, so that it also replaces the changes that
// applications make meanwhile in a region that is cut off.
const operatorRevisions = 1000

const createPollInterval = 50 * time.Millisecond

// Operations are the operations and queries on consumer groups.
type Operations struct {
	*Coordinator
	// forClient is set if an application, not an operator, makes the changes.
	forClient bool
}

// CreateGroup handles an api.CreateGroupRequest.
func (o Operations) CreateGroup(ctx context.Context, op api.CreateGroupRequest, report api.Report) (api.Outcome, error) {
	if err := o.PrepareToDefine(ctx); err != nil {
		return api.Outcome{}, err
	}
	g, known := op.Definition(), o.Positions.Definition(op.Name)
	if known != nil && !known.Deleted && slices.Contains(known.Topics, g.Topic) {
		g.SetFilter(known.Topics)
	}
	on := o.logsOf(g)
	if len(on) == 0 {
		return api.Outcome{}, fmt.Errorf("%w: no log in %s has a topic that overlaps %s; see geomq log ls", api.ErrBadRequest, o.Config.Region, g.Topic)
	}
	if err := errors.Join(checkOrder(g, on, o.Queues), o.Dead.Check(g, on)); err != nil {
		return api.Outcome{}, err
	}
	if err := o.fitMemory(known, g); err != nil {
		return api.Outcome{}, fmt.Errorf("%w: %w", api.ErrRefused, err)
	}
	g.GaveUp = o.Dead.FormerSources(known, g)
	begins := "with the oldest message"
	switch {
	case known != nil && !known.Deleted && (!slices.Equal(known.Filter(), g.Filter()) || known.Scope != g.Scope):
		return api.Outcome{}, fmt.Errorf("%w: group %s already exists for %s, scope %s; its topic and scope cannot be changed: delete it first, or choose another name",
			api.ErrRefused, g.Name, known.Filter(), known.Scope)
	case known != nil && !known.Deleted:
		begins = "at its current position"
		g.Life = known.Life
		g.Starts = known.Starts
		g.PausedUntil = known.PausedUntil
		if known.Client != nil {
			client := *known.Client
			client.Managed = true
			g.Client = &client
		}
	default:
		g.Life = o.Positions.nextRevision(known)
		if op.New {
			begins = "with what is published from now on"
			startNow(ctx, g, on, o.Regions.Silent())
		}
	}
	ends := "" // an operation replaces all settings, so an omitted one is reset
	if known != nil && !known.Deleted && known.Ordered && !g.Ordered {
		ends = "; it is no longer ordered, unless --ordered is repeated"
	}
	outcome := api.Outcome{Text: fmt.Sprintf("group %s consumes %s (%s), and begins %s%s", g.Name, g.Filter(), names(on), begins, ends)}
	s := lifecycle.NewSteps(report, op.DryRun)
	err := o.record(ctx, s, known, g, fmt.Sprintf("group %s consumes %s, scope %s%s", g.Name, g.Filter(), g.Scope, ends))
	if err == nil {
		err = o.Dead.Await(ctx, s, g, on)
	}
	if err != nil || op.DryRun {
		return outcome, err
	}
	return outcome, o.awaitConsumers(ctx, s, g, on)
}

// DeleteGroup handles an api.DeleteGroupRequest.
func (o Operations) DeleteGroup(ctx context.Context, op api.DeleteGroupRequest, report api.Report) (api.Outcome, error) {
	if err := o.PrepareToDefine(ctx); err != nil {
		return api.Outcome{}, err
	}
	known, err := o.lookupGroup(op.Name)
	if err != nil {
		return api.Outcome{}, err
	}
	if err := o.checkRetriesFinished(ctx, known); err != nil {
		return api.Outcome{}, err
	}
	g := *known
	g.Deleted, g.Starts = true, nil
	outcome := api.Outcome{Text: fmt.Sprintf("group %s and its positions are deleted in every region", g.Name)}
	if op.DryRun {
		outcome.Text = fmt.Sprintf("group %s and its positions would be deleted in every region", g.Name)
	}
	return outcome, o.record(ctx, lifecycle.NewSteps(report, op.DryRun), known, &g, fmt.Sprintf("group %s is deleted", g.Name))
}

// checkRetriesFinished returns an error if g has yet to process retried dead letters. They are no longer listed as
// dead letters, and a recreated group would not receive them.
func (o Operations) checkRetriesFinished(ctx context.Context, g *group.Definition) error {
	var resets []string
	for _, log := range o.Workers.Logs() {
		if o.Dead.Logs.Retries(&log.Config, g) == nil {
			continue
		}
		if err := o.awaitReplica(ctx, log); err != nil {
			return err
		}
		origin := log.ID.Origin // a region retries only the dead letters in its own log
		part := g.PartOf(log.ID, origin)
		share := o.Positions.Share(PositionKey{Group: g.Name, Part: part}, g.Start(part), origin)
		first, err := firstUnprocessed(ctx, lifecycle.Operation{}, g.Retry(sourceOf(log.ID).Log, origin), log, share)
		if err != nil {
			return fmt.Errorf("%w: read the retries of group %s in %s: %w; try again", api.ErrNotReady, g.Name, log.ID, err)
		}
		if first > 0 {
			resets = append(resets, skipCommand(g, log.ID))
		}
	}
	if len(resets) == 0 {
		return nil
	}
	return fmt.Errorf("%w: group %s has retried dead letters that would be lost; let its members process them, or skip them: %s",
		api.ErrRefused, g.Name, strings.Join(resets, "; "))
}

// fitMemory applies this node's memory budget to g, which replaces known. A limit that the group already has is not refused.
func (o Operations) fitMemory(known, g *group.Definition) error {
	budget := o.Store.Broker.Memory()
	if budget == nil {
		return nil
	}
	limit := budget.Unacknowledged()
	if known != nil && !known.Deleted {
		limit = max(limit, known.InFlight())
	}
	return g.FitMemory(limit)
}

func names(on []*logs.Log) string {
	var all []string
	for _, log := range on {
		all = append(all, log.ID.Stream())
	}
	return strings.Join(all, ", ")
}

// record appends a definition that replaces known to the control log.
func (o Operations) record(ctx context.Context, s lifecycle.Steps, known, g *group.Definition, text string) error {
	g.Revision, g.Region = o.Positions.nextRevision(known), o.Config.Region
	if known != nil && known.Life == g.Life && g.Adopt == nil {
		g.Adopt = known.Adopt // a region may not have acted on it yet
	}
	if !o.forClient {
		g.Revision += operatorRevisions
	}
	same := known != nil && sameSettings(known, g)
	note := "replicated to every region"
	if same {
		note = "unchanged"
	}
	return s.Do(ctx, "record the group", 1, note, func(ctx context.Context, _ func(uint64)) error {
		if same {
			return nil
		}
		data, err := json.Marshal(g)
		if err != nil {
			return err
		}
		r := control.Record{Kind: control.GroupDefined, Key: definitionKey(g.Name), Region: o.Config.Region, Text: text, Payload: control.Payload(data)}
		if _, err := r.Encode(); err != nil {
			return fmt.Errorf("%w: %w", api.ErrRefused, err)
		}
		select {
		case <-o.Events.Record(r):
			o.define(g)
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	})
}

func sameSettings(known, g *group.Definition) bool {
	a, b := *known, *g
	a.Revision, a.Region = 0, ""
	b.Revision, b.Region = 0, ""
	return reflect.DeepEqual(a, b)
}

// awaitConsumers blocks until the group's consumers exist in this region.
func (o Operations) awaitConsumers(ctx context.Context, s lifecycle.Steps, g *group.Definition, on []*logs.Log) error {
	ctx, cancel := context.WithTimeout(ctx, createTimeout)
	defer cancel()
	name := "create its consumers in " + string(o.Config.Region)
	return s.Do(ctx, name, uint64(len(on)), "other regions create theirs when they receive the definition", func(ctx context.Context, done func(uint64)) error {
		for i, log := range on {
			if !o.awaitConsumer(ctx, log, g.Name) {
				return fmt.Errorf("%w: %s has no consumer yet; the group is recorded, and the consumer is created as soon as possible (geomq group show %s)", api.ErrNotReady, log.ID, g.Name)
			}
			done(uint64(i + 1))
		}
		return nil
	})
}

// awaitConsumer reports whether the consumer exists before ctx ends. In a cluster another node may create it, so that node is
// queried. Hundreds of polling operations would starve the creation, so the interval grows with the time waited.
func (o Operations) awaitConsumer(ctx context.Context, log *logs.Log, name string) bool {
	l := o.of(log)
	began := time.Now()
	for !l.isCreated(name) {
		if o.Role.SharesStreams() && l.hasConsumer(ctx, name) {
			return true
		}
		interval := createPollInterval/10 + time.Since(began)/4
		if !sys.Sleep(ctx, min(interval, 2*createPollInterval)) {
			return false
		}
	}
	return true
}
