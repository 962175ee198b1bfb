package logadmin

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"geomq/broker/cluster"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
)

// RemoveLog handles an api.RemoveLogRequest.
func (r *RetiredLogs) RemoveLog(ctx context.Context, req api.RemoveLogRequest, report api.Report) (api.Outcome, error) {
	s := lifecycle.NewSteps(report, req.DryRun)
	if err := r.checkTarget(req.Node); err != nil {
		return api.Outcome{}, err
	}
	held, err := r.removable(ctx, req.Log)
	if err != nil {
		return api.Outcome{}, err
	}
	alone := uint64(0)
	for i := range held {
		alone += r.soleEntries(ctx, &held[i])
	}
	if alone > 0 && !req.LastCopy {
		return api.Outcome{}, fmt.Errorf("%w: %d entries of %s are in no other reachable region, and would be lost; read them first (geomq sub), or remove them anyway: --last-copy", api.ErrRefused, alone, req.Log)
	}
	if err := r.describeRemoval(ctx, s, req); err != nil {
		return api.Outcome{}, err
	}
	var out api.Outcome
	var names []string
	for i := range held {
		h := &held[i]
		names = append(names, h.ID.Stream())
		out.Entries += h.Extent.Entries
		err := s.Do(ctx, "remove "+h.ID.Stream(), h.Extent.Entries, "", func(ctx context.Context, _ func(uint64)) error { return r.remove(ctx, h.ID) })
		if err != nil {
			return api.Outcome{}, err
		}
	}
	if req.DryRun {
		out.Text = fmt.Sprintf("%s would no longer store %s", req.Region, strings.Join(names, ", "))
	} else {
		out.Text = fmt.Sprintf("%s no longer stores %s", req.Region, strings.Join(names, ", "))
		r.Events.Record(control.Record{
			Kind: control.LogDeleted, Key: fmt.Sprintf("%s/%s/%s/removed", control.LogDeleted, req.Log, r.Region),
			Text: fmt.Sprintf("%s, where %s is not configured, has removed %s of it%s", r.Region, req.Log, geo.Entries(out.Entries), lifecycle.Because(req.Reason)),
		})
	}
	if req.Node == "" {
		err = r.forward(ctx, s, func(node string) api.Operation { req.Node = node; return req })
	}
	return out, err
}

// remove deletes a stream. A replica without an origin is retired first, or it would be fetched again.
func (r *RetiredLogs) remove(ctx context.Context, id geo.CommitLog) error {
	if r.Former.Includes(id) {
		if r.Role.CheckLeader() == nil {
			r.Events.Record(keptRecord(id, false))
		}
		if err := lifecycle.Until(ctx, func() bool { return r.Retired(id) && r.Workers.Find(id) == nil }); err != nil {
			return err
		}
	}
	if err := r.Node.Remove(ctx, id); err != nil {
		return err
	}
	if kept, _ := r.Former.announced(id); kept && r.Role.CheckLeader() == nil {
		r.Events.Record(keptRecord(id, false))
	}
	return r.Service.Store.Records.Provisional.Drop(ctx, id)
}

func (r *RetiredLogs) describeRemoval(ctx context.Context, s lifecycle.Steps, req api.RemoveLogRequest) error {
	held, err := r.Broker.CommitLogs(ctx)
	if err != nil {
		return err
	}
	op := lifecycle.Operation{Kind: lifecycle.LogRemove, Region: req.Region, Log: geo.LogName(req.Log)}
	for _, h := range held {
		if h.Extent.Entries > 0 {
			op.Stored = append(op.Stored, h.ID.Log)
		}
	}
	r.Features.Describe(ctx, s, op)
	return nil
}

// removable returns the streams of a log and its order, or the named stream, that this region is not configured to hold.
func (r *RetiredLogs) removable(ctx context.Context, log string) (all []cluster.Held, err error) {
	held, err := r.Broker.CommitLogs(ctx)
	if err != nil {
		return nil, err
	}
	kept := ""
	for _, h := range held {
		owner, _ := h.ID.Log.CutOrder()
		if string(owner) != log && h.ID.Stream() != log {
			continue
		}
		if !r.Retired(h.ID) {
			l := r.Workers.Find(h.ID)
			denied := l != nil && l.Denied()
			if denied || r.Former.Includes(h.ID) {
				all = append(all, h)
			} else {
				kept = h.ID.Stream()
			}
			continue
		}
		if named, err := r.configuredOnPeers(ctx, h.ID); err != nil {
			return nil, err
		} else if named {
			return nil, fmt.Errorf("%w: other nodes of %s have %s in their configurations", api.ErrRefused, r.Region, h.ID)
		}
		all = append(all, h)
	}
	switch {
	case len(all) > 0:
		return all, nil
	case kept != "":
		return nil, fmt.Errorf("%w: the configuration of %s includes %s: remove it there and restart the nodes; to delete entries in every region: geomq log purge", api.ErrRefused, r.Region, kept)
	}
	return nil, fmt.Errorf("%w: region %s has no data of %s", api.ErrNotFound, r.Region, log)
}

// soleEntries returns the number of a log's entries that no other reachable region has.
func (r *RetiredLogs) soleEntries(ctx context.Context, held *cluster.Held) uint64 {
	if held.ID.Origin == logs.ViewRegion || held.ID.Log.Internal() {
		return 0
	}
	others := slices.DeleteFunc(slices.Clone(r.Settings.Current().Regions), func(region geo.Region) bool { return region == r.Region })
	replies, _ := r.Node.Retired(held.ID).QueryAll(ctx, others)
	last := held.Extent.First - 1
	for _, there := range replies {
		if there.Exists {
			last = max(last, there.Extent.Last)
		}
	}
	if last >= held.Extent.Last {
		return 0
	}
	return min(held.Extent.Entries, held.Extent.Epochs.Between(last, held.Extent.Last))
}
