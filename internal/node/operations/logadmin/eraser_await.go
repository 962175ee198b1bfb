package logadmin

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/gossip"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/lifecycle"
)

// erasureSteps are the steps of an erasure. All nodes finish one before any begins the next, because a node deletes the dead letters
// of its own region, and the others then replicate that.
var erasureSteps = []struct {
	name string
	step api.ErasureStep
}{
	{"delete the copies, dead letters and orphans", api.EraseEntries},
	{"delete those of the copies", api.EraseEntries},
	{"replicate those deletions", api.EraseEntries},
	{"rewrite the files", api.EraseBytes},
}

// Register adds the operation of an Eraser to h.
func (e *Eraser) Register(h *api.Handlers) { api.HandleOperation(h, e.AwaitErasure) }

// AwaitErasure handles an api.AwaitErasureRequest.
func (e *Eraser) AwaitErasure(ctx context.Context, op api.AwaitErasureRequest, report api.Report) (api.Outcome, error) {
	if op.Node != "" {
		return e.runStep(ctx, op)
	}
	if !e.knows(op.Log.Base()) {
		return api.Outcome{}, fmt.Errorf("%w: %s knows no log %s, and no deletion from one; see geomq log ls", api.ErrNotFound, e.svc.Config.Region, op.Log)
	}
	run := &erasureRun{eraser: e, log: op.Log.Base(), outstanding: map[geo.Region]string{}}
	run.findNodes()
	steps := lifecycle.NewSteps(report, op.DryRun)
	for _, next := range erasureSteps {
		err := steps.Do(ctx, next.name, uint64(len(run.nodes)), "on every node", func(ctx context.Context, done func(uint64)) error {
			run.runEverywhere(ctx, next.step)
			done(uint64(len(run.nodes)))
			return context.Cause(ctx)
		})
		if err != nil {
			return api.Outcome{}, err
		}
	}
	return run.outcome(op.DryRun)
}

func (e *Eraser) knows(name geo.LogName) bool {
	isNamed := func(log configs.Log) bool { return log.Name == name }
	e.mu.Lock()
	defer e.mu.Unlock()
	_, hasErasure := e.latest[name]
	return hasErasure || slices.ContainsFunc(e.svc.Settings.Current().Logs, isNamed)
}

// runStep runs one step on this node.
func (e *Eraser) runStep(ctx context.Context, op api.AwaitErasureRequest) (api.Outcome, error) {
	cfg := e.svc.Config
	if op.Node != cfg.Node {
		return api.Outcome{}, fmt.Errorf("%w: this is node %s, not %s", api.ErrElsewhere, cfg.Node, op.Node)
	}
	switch {
	case op.DryRun:
		return api.Outcome{}, nil
	case op.Step == api.EraseEntries:
		return api.Outcome{Text: cfg.Node + " has no entry of a message that was deleted from " + string(op.Log)}, e.removeEntries(ctx, op.Log)
	}
	if err := e.removeBytes(ctx); err != nil {
		return api.Outcome{}, err
	}
	running, configured := len(e.svc.Peers.Of(cfg.Region)), max(cfg.Broker.Brokers, len(cfg.Broker.Nodes))
	if running < configured {
		return api.Outcome{}, fmt.Errorf("only %d of its %d nodes are running", running, configured)
	}
	return api.Outcome{Text: "no file of " + cfg.Node + " has a message that was deleted from " + string(op.Log)}, nil
}

// erasureRun coordinates the nodes of all regions.
type erasureRun struct {
	eraser *Eraser
	log    geo.LogName
	nodes  []gossip.Node // those that have not failed

	mu          sync.Mutex            // guards outstanding while a step runs
	outstanding map[geo.Region]string // why a region has not confirmed the erasure
}

// findNodes includes the regions without the log, because they may have kept a copy.
func (run *erasureRun) findNodes() {
	svc := run.eraser.svc
	silent := svc.Regions.Silent()
	for _, region := range svc.Settings.Current().Regions {
		nodes := svc.Peers.Of(region)
		if len(nodes) == 0 || slices.Contains(silent, region) {
			run.outstanding[region] = "it does not respond"
			continue
		}
		run.nodes = append(run.nodes, nodes...)
	}
}

func (run *erasureRun) runEverywhere(ctx context.Context, step api.ErasureStep) {
	var running sync.WaitGroup
	var succeeded []gossip.Node
	for _, node := range run.nodes {
		running.Go(func() {
			err := run.runOn(ctx, node, step)
			run.mu.Lock()
			defer run.mu.Unlock()
			if err != nil {
				run.outstanding[node.Region] = fmt.Sprintf("node %s: %v", node.Name, err)
				return
			}
			succeeded = append(succeeded, node)
		})
	}
	running.Wait()
	run.nodes = succeeded
}

func (run *erasureRun) runOn(ctx context.Context, node gossip.Node, step api.ErasureStep) error {
	peer, err := run.eraser.svc.Peers.Client(node)
	if err != nil {
		return err
	}
	defer peer.Close()
	_, err = peer.Do(ctx, api.AwaitErasureRequest{Log: run.log, Region: node.Region, Node: node.Name, Step: step}, nil)
	return err
}

func (run *erasureRun) outcome(dryRun bool) (api.Outcome, error) {
	outcome := api.Outcome{Outstanding: slices.Sorted(maps.Keys(run.outstanding))}
	var reasons []string
	for _, region := range outcome.Outstanding {
		reasons = append(reasons, fmt.Sprintf("%s (%s)", region, run.outstanding[region]))
	}
	switch {
	case dryRun:
		outcome.Text = fmt.Sprintf("the files of %d nodes would be rewritten without the messages that were deleted from %s", len(run.nodes), run.log)
	case len(reasons) > 0:
		return outcome, fmt.Errorf("the erasure is outstanding in %s; it continues in the background, and this confirms it later: geomq log await-erasure %s",
			strings.Join(reasons, ", and "), run.log)
	default:
		outcome.Text = fmt.Sprintf("no file of the %d nodes has a message that was deleted from %s; for backups, see geomq backup erase", len(run.nodes), run.log)
	}
	return outcome, nil
}
