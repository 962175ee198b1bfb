package logadmin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/ledger"
	"geomq/mirror/verify"
)

// LedgerEntries implements api.ListLedger.
func (svc *Service) LedgerEntries(ctx context.Context, q api.LedgerQuery) (api.LedgerPage, error) {
	filter := ledger.Filter{Pending: q.Open, After: q.After, Limit: q.Limit}
	if q.Stream != "" {
		id, err := geo.ParseCommitLog(q.Stream)
		if err != nil {
			return api.LedgerPage{}, fmt.Errorf("%w: %w", api.ErrBadRequest, err)
		}
		filter.Log = id
	}
	page := api.LedgerPage{Node: svc.Role.LedgerOwner(), Records: []api.LedgerRecord{}}
	if q.Open && q.After == "" { // a master asks its slaves for this every few seconds
		if open, err := svc.Store.Records.AnyOpen(ctx); err != nil || !open {
			return page, err
		}
	}
	records, err := svc.Store.Records.Ledger.List(ctx, filter)
	if errors.Is(err, ledger.ErrUnknown) {
		return api.LedgerPage{}, fmt.Errorf("%w: %w", api.ErrBadRequest, err)
	}
	if errors.Is(err, ledger.ErrRecord) { // the other records remain usable
		page.Problem = err.Error()
	} else if err != nil {
		return api.LedgerPage{}, err
	}
	for i := range records {
		page.Records = append(page.Records, svc.ledgerRecord(&records[i]))
	}
	if len(records) == q.Limit {
		page.Next = records[len(records)-1].ID
	}
	return page, nil
}

// LedgerEntry implements api.ReadLedgerEntry.
func (svc *Service) LedgerEntry(ctx context.Context, id string) (api.LedgerEntry, error) {
	record, err := svc.Store.Records.Ledger.Show(ctx, id)
	if errors.Is(err, ledger.ErrUnknown) {
		return api.LedgerEntry{}, fmt.Errorf("%w: %w", api.ErrNotFound, err)
	}
	if err != nil {
		return api.LedgerEntry{}, err
	}
	return api.LedgerEntry{LedgerRecord: svc.ledgerRecord(&record), Entry: api.ViewEntry(record.Log.Stream(), &record.Entry)}, nil
}

func (svc *Service) ledgerRecord(r *ledger.Record) api.LedgerRecord {
	e := &r.Entry
	shown := api.LedgerRecord{
		ID: r.ID, Digest: verify.FormatDigest(r.Digest), Region: svc.Config.Region, Node: svc.Role.LedgerOwner(), Log: r.Log.Stream(), Epoch: r.Epoch, Offset: e.Offset,
		Found: r.At, Reason: r.Reason, Automatic: r.Automatic, Time: e.When(), Subject: string(e.Subject), Key: r.Key(),
		Size: uint64(len(e.Subject) + len(e.Header) + len(e.Body)),
	}
	if r.Republished() {
		shown.Again = &api.Republished{ID: r.ID, As: r.RepublishedAs, At: r.RepublishedAt}
	}
	return shown
}

// UnlistedOrphans reports the open records of logs that the node no longer runs, such as retired logs and the former logs of
// buckets. The status has the counts of the others.
func (svc *Service) UnlistedOrphans() (all []api.Problem) {
	for id, sum := range svc.Store.Records.Counts.Counted() {
		open := sum.Entries - sum.Republished
		if open == 0 || svc.Workers.Find(id) != nil {
			continue
		}
		region := svc.Config.Region
		all = append(all, api.Problem{Kind: api.ProblemLedger, Grave: true, Region: region, Node: svc.Role.LedgerOwner(), Log: id.Stream(), Text: fmt.Sprintf(
			"%s of %s %s in the ledger of %s, which no longer runs that log: list them with geomq ledger ls --open --region %s, and configure the log again or give them up: geomq ledger discard --log %s",
			geo.Entries(open), id, geo.Are(open), region, region, id)})
	}
	slices.SortFunc(all, func(a, b api.Problem) int { return strings.Compare(a.Log, b.Log) })
	return all
}
