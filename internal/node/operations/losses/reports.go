package losses

import (
	"context"
	"slices"
	"strings"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
)

// incidentGap is the longest time between two records of one incident. Each log of a region is recovered by itself.
const incidentGap = 10 * time.Minute

// Groups provides the durable groups.
type Groups interface {
	// Backlogs returns what each has yet to process of a log.
	Backlogs(*logs.Log) []logs.Need
}

// Losses implements api.ListLosses.
func (t *Tracker) Losses(ctx context.Context) (api.LossList, error) {
	list := api.LossList{Reports: []api.LossReport{}}
	for _, records := range incidents(t.unaccepted()) {
		report := api.LossReport{Region: records[0].Region, Time: records[0].At, Parts: []api.LostPart{}}
		for _, r := range records {
			part, hasOffsets := t.lostPart(ctx, r)
			if !hasOffsets {
				report.Other = append(report.Other, describe(r))
				continue
			}
			report.Parts = append(report.Parts, part)
			report.Lost += part.Lost.Len()
			report.Republished += part.Republished.Len()
			report.Deleted += part.Deleted.Len()
		}
		slices.SortFunc(report.Parts, func(a, b api.LostPart) int { return strings.Compare(a.Log, b.Log) })
		list.Reports = append(list.Reports, report)
	}
	slices.SortStableFunc(list.Reports, func(a, b api.LossReport) int { return a.Time.Compare(b.Time) })
	return list, nil
}

func describe(r control.Record) string {
	if r.Kind == control.LogEpoch && r.Log == geo.ControlLog(r.Region).Stream() { // its text is about the control log itself
		return "It may also have lost " + subjectOf(r) + "."
	}
	return r.Text
}

// incidents divides records that are sorted by region and time. A second epoch of a part begins another incident.
func incidents(records []control.Record) (all [][]control.Record) {
	var current []control.Record
	for _, r := range records {
		isEarlierEpoch := func(earlier control.Record) bool { return earlier.Epoch > 0 && r.Epoch > 0 && earlier.Log == r.Log }
		if n := len(current); n > 0 {
			last := current[n-1]
			if last.Region != r.Region || r.At.Sub(last.At) > incidentGap || slices.ContainsFunc(current, isEarlierEpoch) {
				all = append(all, current)
				current = nil
			}
		}
		current = append(current, r)
	}
	if len(current) > 0 {
		all = append(all, current)
	}
	return all
}

// lostPart returns false for a record that names no offsets of messages.
func (t *Tracker) lostPart(ctx context.Context, r control.Record) (api.LostPart, bool) {
	var gap control.Gap
	id, err := geo.ParseCommitLog(r.Log)
	if err != nil || id.Control() || !r.Gap.Decode(&gap) {
		return api.LostPart{}, false
	}
	skipped := geo.Ranges{}.Add(gap.Skipped)
	affected := geo.Union(skipped, gap.Lost)
	republished, deleted := t.accountedFor(r.Log)
	republished = geo.Common(republished, affected)
	deleted = geo.Common(deleted, affected)
	lost := geo.Union(gap.Lost, republished, deleted)
	part := api.LostPart{
		Log: r.Log, Lost: orEmpty(lost), MayBeLost: orEmpty(geo.Minus(skipped, lost)), Republished: orEmpty(republished), Deleted: orEmpty(deleted),
		Until: r.At, Groups: []string{}, Text: r.Text,
	}
	log := t.Workers.Find(id)
	if log == nil { // this region does not hold it
		return part, true
	}
	for _, backlog := range t.groups.Backlogs(log) {
		part.Groups = append(part.Groups, backlog.Name)
	}
	part.Groups = slices.Compact(part.Groups)
	part.After = lastTimeBefore(ctx, log, gap.Skipped.First)
	return part, true
}

// lastTimeBefore returns the time of the last entry that a log still has before an offset, or zero.
func lastTimeBefore(ctx context.Context, log *logs.Log, offset geo.Offset) time.Time {
	held, extent, err := lifecycle.Lookup(ctx, log)
	if err != nil || extent.Entries == 0 {
		return time.Time{}
	}
	present, err := held.Present(ctx, geo.Range{First: extent.First, Last: min(extent.Last, offset-1)})
	if err != nil || len(present) == 0 {
		return time.Time{}
	}
	when, err := held.OriginTime(ctx, present[len(present)-1].Last)
	if err != nil {
		return time.Time{}
	}
	return when
}

func orEmpty(offsets geo.Ranges) geo.Ranges { return append(geo.Ranges{}, offsets...) }
