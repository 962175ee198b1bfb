package logadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
)

// RetireLog handles an api.RetireRequest. The retirement is stored with the log's streams, where any node that opens them
// finds it, until the log is removed from the configuration.
func (r *RetiredLogs) RetireLog(ctx context.Context, op api.RetireRequest, report api.Report) (api.Outcome, error) {
	s := lifecycle.NewSteps(report, op.DryRun)
	if err := r.checkTarget(op.Node); err != nil {
		return api.Outcome{}, err
	}
	own := r.Workers.Writable(op.Log)
	if len(own) == 0 {
		return r.retireUnconfigured(ctx, op, s)
	}
	why, name := lifecycle.WithReason("retired by an operator on "+time.Now().UTC().Format(time.DateOnly), op.Reason), "close "+string(op.Log)+" to producers"
	if op.Undo {
		why, name = "", "open "+string(op.Log)+" to producers"
	}
	err := s.Do(ctx, name, uint64(len(own)), "", func(ctx context.Context, done func(uint64)) error {
		for i, log := range own {
			if err := Retire(ctx, log, why); err != nil {
				return err
			}
			done(uint64(i) + 1)
		}
		return nil
	})
	if err == nil && op.Node == "" {
		err = r.forward(ctx, s, func(node string) api.Operation { op.Node = node; return op })
	}
	if err != nil || op.Undo || op.Node != "" {
		return api.Outcome{Text: fmt.Sprintf("%s accepts messages in %s again", op.Log, op.Region)}, err
	}
	for _, log := range own {
		if err := r.awaitReplicas(ctx, log, s); err != nil {
			return api.Outcome{}, err
		}
	}
	r.Features.Describe(ctx, s, lifecycle.Operation{Kind: lifecycle.LogRetire, Region: op.Region, Log: op.Log})
	if op.DryRun {
		return api.Outcome{Text: fmt.Sprintf("%s would be retired in %s, and remain readable", op.Log, op.Region)}, nil
	}
	queues, err := r.Service.WrittenQueues(ctx, op.Log)
	if err != nil {
		return api.Outcome{}, err
	}
	text := fmt.Sprintf("%s is retired in %s: it rejects producers and remains readable. Remove it from the configuration files when you next change them. To delete its entries in %s only, then run: geomq log remove %s --region %s; in every region: geomq log purge %s --keep 0", op.Log, op.Region, op.Region, op.Log, op.Region, queues[0])
	if len(queues) > 1 {
		text += ", and the same with " + geo.Streams(queues[1:])
	}
	if own[0].Config.Later > 0 {
		text += fmt.Sprintf(". Its pending delayed messages are delivered only after --undo: see geomq delayed ls %s first", op.Log)
	}
	return api.Outcome{Text: text}, nil
}

// retireUnconfigured retires a log that is no longer configured. It already rejects producers, so what remains is to
// check that other regions have its entries.
func (r *RetiredLogs) retireUnconfigured(ctx context.Context, op api.RetireRequest, s lifecycle.Steps) (api.Outcome, error) {
	held, err := r.Broker.CommitLogs(ctx)
	if err != nil {
		return api.Outcome{}, err
	}
	var out api.Outcome
	var unreplicated uint64
	found := false
	for i := range held {
		id := held[i].ID
		if id.Log != op.Log || id.Origin != r.Region {
			continue
		}
		if named, err := r.configuredOnPeers(ctx, id); err != nil || named {
			return out, cmp.Or(err, fmt.Errorf("%w: other nodes of %s have %s in their configurations", api.ErrElsewhere, r.Region, id))
		}
		log := r.Node.Retired(id)
		err := s.Do(ctx, "close "+id.Stream()+" to producers", 0, "", func(ctx context.Context, _ func(uint64)) error { return r.reconcile(ctx, log, &held[i]) })
		if err != nil {
			return out, err
		}
		found = true
		unreplicated += r.soleEntries(ctx, &held[i])
	}
	switch {
	case !found:
		return out, fmt.Errorf("%w: region %s has never written a log %s", api.ErrNotFound, op.Region, op.Log)
	case op.Undo:
		return out, fmt.Errorf("%w: the configuration of %s has no log %s: add it, and restart the region's nodes", api.ErrRefused, op.Region, op.Log)
	}
	out.Text = fmt.Sprintf("%s is retired in %s, where it is no longer configured: it rejects producers and remains readable", op.Log, op.Region)
	if unreplicated > 0 {
		out.Text += fmt.Sprintf(". %d of its entries are in no other reachable region: to replicate them, add the log to all configurations again, and retire it before you remove it", unreplicated)
	}
	return out, nil
}

// Retire permanently closes a queue, or reopens it if why is empty.
func Retire(ctx context.Context, log *logs.Log, why string) error {
	held, err := log.Lookup(ctx)
	if err == nil {
		err = held.SetRetired(ctx, why)
	}
	if err != nil || !log.IsOrigin() || !log.Opened() {
		return err // the node that opens it reads the flag
	}
	if why != "" {
		_, err = held.Fence(ctx)
		if log.Leads.Load() { // only the leader maintains this state
			log.Update(func(s *logs.State) { s.Fenced = why })
		}
	}
	log.Gate.Notify() // take effect immediately
	return err
}

// awaitReplicas waits until the other reachable regions have all entries of a retired queue.
func (r *RetiredLogs) awaitReplicas(ctx context.Context, log *logs.Log, s lifecycle.Steps) error {
	name := "finish replicating " + log.ID.Stream()
	others, without := r.replicaRegions(ctx, log)
	if len(others) == 0 {
		if len(without) == 0 {
			return nil
		}
		return s.Do(ctx, name, 0, fmt.Sprintf("its entries stay only in %s: the configurations of %s have no log %s", r.Region, geo.Names(without), log.ID.Log),
			func(context.Context, func(uint64)) error { return nil })
	}
	look := func() (end, least geo.Offset, note string, err error) {
		held, err := log.Lookup(ctx)
		if err != nil {
			return 0, 0, "", err
		}
		own, err := held.Extent(ctx)
		if err != nil {
			return 0, 0, "", err
		}
		replies, failed := log.QueryAll(ctx, others)
		least = own.Last
		for _, there := range replies {
			least = min(least, there.Extent.Last)
		}
		for region := range failed {
			note = fmt.Sprintf("no response from %s, which receives them when it is back", region)
		}
		if len(replies) == 0 {
			return own.Last, 0, "no other region is reachable: wait for one", nil
		}
		return own.Last, least, note, nil
	}
	end, least, note, err := look()
	if err != nil {
		return err
	}
	return s.Do(ctx, name, uint64(end), note, func(ctx context.Context, done func(uint64)) error {
		for err == nil && least < end {
			done(uint64(least))
			if !sys.Sleep(ctx, lifecycle.PollInterval) {
				return context.Cause(ctx)
			}
			end, least, note, err = look()
		}
		return err
	})
}

// replicaRegions splits the other regions into those that replicate the queue and those that do not have it configured.
// Unreachable regions count as replicating.
func (r *RetiredLogs) replicaRegions(ctx context.Context, log *logs.Log) (others, without []geo.Region) {
	ctx, cancel := context.WithTimeout(ctx, logs.SlowQueryTimeout)
	defer cancel()
	for _, region := range log.OtherRegions() {
		peers := r.Peers.Of(region)
		if named, err := r.namedAt(ctx, peers, log.ID); err == nil && !named && len(peers) > 0 {
			without = append(without, region)
		} else {
			others = append(others, region)
		}
	}
	return others, without
}

// checkTarget rejects an operation for another node. Without a node name the master executes it and forwards it.
func (r *RetiredLogs) checkTarget(node string) error {
	if node == "" {
		return r.Role.CheckLeader()
	}
	if node != r.Config.Node {
		return fmt.Errorf("%w: this is node %s, not %s", api.ErrElsewhere, r.Config.Node, node)
	}
	return nil
}

// forward repeats an operation on the other nodes of a region that elects its master.
func (r *RetiredLogs) forward(ctx context.Context, s lifecycle.Steps, op func(node string) api.Operation) error {
	for _, name := range logs.Siblings(r.Config) {
		node := string(name)
		err := s.Do(ctx, "repeat on "+node, 0, "", func(ctx context.Context, _ func(uint64)) error {
			client, err := r.Peers.Named(node)
			if err != nil {
				return fmt.Errorf("%w: node %s is unreachable: start it, and repeat the command", api.ErrNotReady, node)
			}
			defer client.Close()
			_, err = client.Do(ctx, op(node), nil)
			if errors.Is(err, api.ErrNotFound) {
				return nil // it has no copy
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}
