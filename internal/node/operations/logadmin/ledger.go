package logadmin

import (
	"context"
	"errors"
	"fmt"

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
	records, err := svc.Store.Records.Ledger.List(ctx, filter)
	if errors.Is(err, ledger.ErrUnknown) {
		return api.LedgerPage{}, fmt.Errorf("%w: %w", api.ErrBadRequest, err)
	}
	if err != nil {
		return api.LedgerPage{}, err
	}
	page := api.LedgerPage{Node: svc.Role.LedgerOwner(), Records: []api.LedgerRecord{}}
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
		Found: r.At, Reason: r.Reason, Time: e.When(), Subject: string(e.Subject), Key: r.Key(),
		Size: uint64(len(e.Subject) + len(e.Header) + len(e.Body)),
	}
	if r.Republished() {
		shown.Again = &api.Republished{ID: r.ID, As: r.RepublishedAs, At: r.RepublishedAt}
	}
	return shown
}
