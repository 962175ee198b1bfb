package logadmin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
)

// maxReplayBytes limits a batch of selected messages.
const maxReplayBytes = 8 << 20

// Replay handles an api.ReplayRequest.
func (svc *Service) Replay(ctx context.Context, op api.ReplayRequest, report api.Report) (api.Outcome, error) {
	if err := svc.PrepareToDefine(ctx); err != nil {
		return api.Outcome{}, err
	}
	parts, err := svc.replayedParts(op)
	if err != nil {
		return api.Outcome{}, err
	}
	r := &replay{svc: svc, op: op}
	if op.Name != "" {
		if r.only = svc.Groups.Definition(op.Name); r.only == nil || r.only.Deleted {
			return api.Outcome{}, fmt.Errorf("%w: there is no group %s; see geomq group ls", api.ErrNotFound, op.Name)
		}
		if !r.only.Consumes(parts[0].Current().Topics) {
			return api.Outcome{}, fmt.Errorf("%w: group %s does not consume %s", api.ErrRefused, op.Name, parts[0].ID.Log)
		}
	}
	run := func(ctx context.Context, done func(uint64)) error {
		r.progress = done
		if op.Selection == nil {
			return r.batch(ctx, parts[0], entriesOf(op.Entries))
		}
		return r.selection(ctx, parts, op.Selection)
	}
	s := lifecycle.NewSteps(report, op.DryRun)
	if s.Dry {
		err = run(ctx, func(uint64) {})
	}
	if err == nil {
		err = s.Do(ctx, "republish", 0, "", run)
	}
	verb := geo.Are(r.counts.Published)
	if s.Dry {
		verb = "would be"
	}
	text := fmt.Sprintf("%s of %s %s republished in %s", geo.Entries(r.counts.Published), op.Log, verb, svc.Config.Region)
	return api.Outcome{Entries: r.counts.Published, Text: text, Replayed: &r.counts}, err
}

// replayedParts returns the parts that a request names, which are at least one.
func (svc *Service) replayedParts(op api.ReplayRequest) (parts []*logs.Log, _ error) {
	for _, log := range svc.Workers.Logs() {
		isNamed := log.ID.Stream() == op.Log || string(log.ID.Log) == op.Log
		isSelected := op.Selection == nil || len(op.Selection.Origins) == 0 || slices.Contains(op.Selection.Origins, log.ID.Origin)
		if isNamed && isSelected {
			parts = append(parts, log)
		}
	}
	if len(parts) == 0 {
		return nil, fmt.Errorf("%w: %s holds no such part of %s; see geomq log ls, and choose a region with --region", api.ErrNotFound, svc.Config.Region, op.Log)
	}
	if id := parts[0].ID; id.Log.Base() != id.Log || id.Log.Internal() || id.Compacted() {
		return nil, fmt.Errorf("%w: geomq writes %s itself, so its messages cannot be republished", api.ErrRefused, id.Log)
	}
	return parts, nil
}

func entriesOf(sent []api.ReplayEntry) (entries []entry.Entry) {
	for _, e := range sent {
		entries = append(entries, entry.Entry{Offset: e.Offset, Time: e.Time, Subject: e.Subject, Header: e.Header, Body: e.Body})
	}
	return entries
}

// replay is the state of one api.ReplayRequest.
type replay struct {
	svc      *Service
	op       api.ReplayRequest
	only     *group.Definition // nil unless one group is named
	progress func(uint64)
	counts   api.Replayed
}

// selection republishes messages that the region holds. It ends each part where that ended at the beginning.
func (r *replay) selection(ctx context.Context, parts []*logs.Log, s *api.ReplaySelection) error {
	selected := make([]geo.Range, len(parts))
	for i, log := range parts {
		held, extent, err := lifecycle.Lookup(ctx, log)
		if err == nil && extent.Entries > 0 {
			selected[i], err = selectedOffsets(ctx, held, extent, s)
		}
		if err != nil {
			return err
		}
	}
	for i, log := range parts {
		if selected[i].First == 0 {
			continue
		}
		if err := r.part(ctx, log, selected[i], s.Subject); err != nil {
			return fmt.Errorf("republish from %s: %w", log.ID, err)
		}
	}
	return nil
}

func selectedOffsets(ctx context.Context, held logs.Stored, extent geo.Extent, s *api.ReplaySelection) (geo.Range, error) {
	offsets := geo.Range{First: max(extent.First, s.First), Last: extent.Last}
	if s.Last > 0 {
		offsets.Last = min(offsets.Last, s.Last)
	}
	var before, through geo.Offset
	var early, late error
	if !s.From.IsZero() {
		before, early = logs.Before(ctx, held, extent, s.From)
		offsets.First = max(offsets.First, before+1)
	}
	if !s.To.IsZero() {
		through, late = logs.Before(ctx, held, extent, s.To.Add(time.Nanosecond))
		offsets.Last = min(offsets.Last, through)
	}
	return offsets, errors.Join(early, late)
}

func (r *replay) part(ctx context.Context, log *logs.Log, offsets geo.Range, subject geo.Topic) error {
	held, err := log.Lookup(ctx)
	if err != nil {
		return err
	}
	var batch []entry.Entry
	size := 0
	for e, err := range logs.Entries(ctx, held.Checked(), offsets) {
		if err != nil {
			return err
		}
		if subject != "" && !subject.Matches(string(e.Subject)) {
			continue
		}
		batch = append(batch, e.Clone())
		size += e.Size()
		if len(batch) < api.MaxReplayEntries && size < maxReplayBytes {
			continue
		}
		if err := r.batch(ctx, log, batch); err != nil {
			return err
		}
		batch = batch[:0]
		size = 0
	}
	return r.batch(ctx, log, batch)
}
