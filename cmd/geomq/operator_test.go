package main

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"geomq/geo"
	"geomq/internal/admin/api"
)

// fakeOperator makes a fakeRegion an api.Operator and an api.Archive.
type fakeOperator struct {
	mu       sync.Mutex
	received []api.Operation
	refuse   error
	// failOnce is the error of the next operation only.
	failOnce error
	// refuseLate is an error returned after one step has been reported.
	refuseLate error
	ledger     []api.LedgerRecord
	// ledgerOwner is the node that owns the ledger, if it is not shared. peer is the region's other node.
	ledgerOwner string
	peer        *fakeOperator
	events      []api.Event
}

// execute implements every operation as two steps, the second with a count.
func (o *fakeOperator) execute(op api.Operation, report api.Report) (api.Outcome, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if err := o.failOnce; err != nil {
		o.failOnce = nil
		return api.Outcome{}, err
	}
	if o.refuse != nil {
		return api.Outcome{}, o.refuse
	}
	if o.refuseLate != nil {
		report(api.Step{Name: "compare", State: api.StepPlanned})
		return api.Outcome{}, o.refuseLate
	}
	o.received = append(o.received, op)
	state, text := api.StepDone, "3 entries are gone"
	if op.Dry() {
		state, text = api.StepPlanned, "3 entries would go"
	}
	report(api.Step{Name: "record the intent", State: state, Note: "in the journal"})
	report(api.Step{Name: "remove the entries", State: state, Done: 3, Total: 3})
	return api.Outcome{Entries: 3, Text: text}, nil
}

// changed returns the executed operations, without dry runs.
func (o *fakeOperator) changed() []api.Operation {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(o.received), api.Operation.Dry)
}

func (o *fakeOperator) DrainRegion(_ context.Context, op api.DrainRegionRequest, report api.Report) (api.Outcome, error) {
	return o.execute(op, report)
}

func (o *fakeOperator) AddRegion(_ context.Context, op api.AddRegionRequest, report api.Report) (api.Outcome, error) {
	return o.execute(op, report)
}

func (o *fakeOperator) RemoveRegion(_ context.Context, op api.RemoveRegionRequest, report api.Report) (api.Outcome, error) {
	return o.execute(op, report)
}

func (o *fakeOperator) RebuildRegion(_ context.Context, op api.RebuildRegionRequest, report api.Report) (api.Outcome, error) {
	return o.execute(op, report)
}

func (o *fakeOperator) Failover(_ context.Context, op api.FailoverRequest, report api.Report) (api.Outcome, error) {
	return o.execute(op, report)
}

func (o *fakeOperator) Failback(_ context.Context, op api.FailbackRequest, report api.Report) (api.Outcome, error) {
	return o.execute(op, report)
}

func (o *fakeOperator) Purge(_ context.Context, op api.PurgeRequest, report api.Report) (api.Outcome, error) {
	return o.execute(op, report)
}

func (o *fakeOperator) RetireLog(_ context.Context, op api.RetireRequest, report api.Report) (api.Outcome, error) {
	return o.execute(op, report)
}

func (o *fakeOperator) RemoveLog(_ context.Context, op api.RemoveLogRequest, report api.Report) (api.Outcome, error) {
	return o.execute(op, report)
}

func (o *fakeOperator) TakeLog(_ context.Context, op api.MigrateRequest, report api.Report) (api.Outcome, error) {
	return o.execute(op, report)
}

func (o *fakeOperator) Delete(_ context.Context, op api.DeleteRequest, report api.Report) (api.Outcome, error) {
	return o.execute(op, report)
}

func (o *fakeOperator) Repair(_ context.Context, op api.RepairRequest, report api.Report) (api.Outcome, error) {
	return o.execute(op, report)
}

func (o *fakeOperator) Admit(_ context.Context, op api.AdmitRequest, report api.Report) (api.Outcome, error) {
	return o.execute(op, report)
}

func (o *fakeOperator) AcceptGap(_ context.Context, op api.AcceptGapRequest, report api.Report) (api.Outcome, error) {
	return o.execute(op, report)
}

func (o *fakeOperator) Even(_ context.Context, op api.RebalanceRequest, report api.Report) (api.Outcome, error) {
	return o.execute(op, report)
}

func (o *fakeOperator) Queues(_ context.Context, op api.QueuesRequest, report api.Report) (api.Outcome, error) {
	return o.execute(op, report)
}

// Republish assigns offsets from 100 on and marks the records.
func (o *fakeOperator) Republish(_ context.Context, op api.RepublishRequest, report api.Report) (api.Outcome, error) {
	out, err := o.execute(op, report)
	if err == nil && op.Node != o.ledgerOwner {
		o = o.peer
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, again := range op.Elsewhere {
		o.mark(again)
	}
	for i, id := range op.IDs {
		again := api.Republished{ID: id, As: fmt.Sprintf("ORDERS@%s/1/%d", op.Region, 100+i), At: noon}
		out.Again = append(out.Again, again)
		if !op.DryRun {
			o.mark(again)
		}
	}
	return out, err
}

func (o *fakeOperator) mark(again api.Republished) {
	for i := range o.ledger {
		if o.ledger[i].ID == again.ID {
			o.ledger[i].Again = &again
		}
	}
}

func (o *fakeOperator) LedgerEntries(_ context.Context, q api.LedgerQuery) (api.LedgerPage, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	page := api.LedgerPage{Node: o.ledgerOwner}
	behind := q.After == ""
	for _, r := range o.ledger {
		if !behind {
			behind = r.ID == q.After
			continue
		}
		if q.Stream != "" && r.Log != q.Stream || q.Open && r.Again != nil {
			continue
		}
		if len(page.Records) == q.Limit {
			page.Next = page.Records[q.Limit-1].ID
			break
		}
		page.Records = append(page.Records, r)
	}
	return page, nil
}

func (o *fakeOperator) LedgerEntry(_ context.Context, id string) (api.LedgerEntry, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, r := range o.ledger {
		if r.ID == id {
			e := order(r.Offset)
			return api.LedgerEntry{LedgerRecord: r, Entry: api.ViewEntry(r.Log, &e)}, nil
		}
	}
	return api.LedgerEntry{}, fmt.Errorf("%w: no %s", api.ErrNotFound, id)
}

func (o *fakeOperator) Events(_ context.Context, after api.EventCursor, limit int) (api.EventPage, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	page := api.EventPage{Next: api.EventCursor{}}
	for region, offset := range after {
		page.Next[region] = offset
	}
	for _, e := range o.events {
		if e.Offset > page.Next[e.Region] && len(page.Events) < limit {
			page.Events, page.Next[e.Region] = append(page.Events, e), e.Offset
		}
	}
	return page, nil
}

func (o *fakeOperator) addEvents(events ...api.Event) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.events = append(o.events, events...)
}

func lost(region geo.Region, offset geo.Offset, digest string) api.LedgerRecord {
	return api.LedgerRecord{
		ID: fmt.Sprintf("ORDERS@us-east/1/%d", offset), Digest: digest, Region: region, Log: "ORDERS@us-east", Epoch: 1, Offset: offset,
		Found: noon, Time: noon, Reason: "the origin lost its tail", Subject: "orders.created", Key: fmt.Sprintf("K%d", offset), Size: 70,
	}
}

func (o *fakeOperator) SetLinks(_ context.Context, op api.SetLinksRequest, report api.Report) (api.Outcome, error) {
	return o.execute(op, report)
}

func (o *fakeOperator) PauseLinks(_ context.Context, op api.PauseLinksRequest, report api.Report) (api.Outcome, error) {
	return o.execute(op, report)
}
