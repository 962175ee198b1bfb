package logadmin

import (
	"context"
	"errors"
	"fmt"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/ledger"
	"geomq/internal/node/service/peers"
)

// pageSize is the number of records per request.
const pageSize = 1000

// remoteLedger is the ledger of another node in the region. With an elected master each node has its own ledger, but
// only the master can republish.
type remoteLedger struct {
	client *peers.Client
	region geo.Region
	node   string
}

// ledgerOf returns the ledger of another node. The caller must close its client.
func (svc *Service) ledgerOf(node string) (remoteLedger, error) {
	client, err := svc.Peers.Named(node)
	return remoteLedger{client, svc.Config.Region, node}, err
}

// Show reads one record.
func (l remoteLedger) Show(ctx context.Context, id string) (ledger.Record, error) {
	e, err := l.client.LedgerEntry(ctx, l.region, l.node, id)
	if errors.Is(err, api.ErrNotFound) {
		return ledger.Record{}, fmt.Errorf("%w: %w", ledger.ErrUnknown, err)
	}
	if err != nil {
		return ledger.Record{}, err
	}
	r, err := recordFrom(&e.LedgerRecord)
	r.Entry.Header, r.Entry.Body = e.Entry.Header, e.Entry.Body
	return r, err
}

// Each reads the records that f matches. They have no bodies, and their key is their only header.
func (l remoteLedger) Each(ctx context.Context, f ledger.Filter, each func(ledger.Record) error) error {
	q := api.LedgerQuery{Node: l.node, Open: f.Pending, Limit: pageSize}
	if f.Log != (geo.CommitLog{}) {
		q.Stream = f.Log.Stream()
	}
	for {
		page, err := l.client.Ledger(ctx, l.region, q)
		if err != nil {
			return err
		}
		for i := range page.Records {
			r, err := recordFrom(&page.Records[i])
			if err == nil {
				err = each(r)
			}
			if err != nil {
				return err
			}
		}
		if q.After = page.Next; q.After == "" {
			return nil
		}
	}
}

// MarkAll closes records.
func (l remoteLedger) MarkAll(ctx context.Context, marks []ledger.Mark) error {
	op := api.RepublishRequest{Region: l.region, Node: l.node}
	for _, m := range marks {
		op.Elsewhere = append(op.Elsewhere, api.Republished{ID: m.ID, As: m.As, At: m.At})
	}
	if _, err := l.client.Do(ctx, op, nil); err != nil {
		return fmt.Errorf("the entries were republished, but %s could not record that: %w", l.node, err)
	}
	return nil
}

func recordFrom(shown *api.LedgerRecord) (ledger.Record, error) {
	log, err := geo.ParseCommitLog(shown.Log)
	r := ledger.Record{
		ID: shown.ID, Log: log, Epoch: shown.Epoch, Found: shown.Region, Reason: shown.Reason, Automatic: shown.Automatic, At: shown.Found,
		Entry: entry.Entry{Offset: shown.Offset, Time: shown.Time.UnixNano(), Subject: []byte(shown.Subject)},
	}
	r.Entry.Header = entry.Block(map[string][]string{entry.MessageID: {shown.Key}})
	if shown.Again != nil {
		r.RepublishedAs, r.RepublishedAt = shown.Again.As, shown.Again.At
	}
	return r, err
}
