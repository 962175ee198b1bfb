package main

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"geomq/admin"
	"geomq/geo"
)

// fakeOperator makes a fakeRegion an admin.Operator and an admin.Archive.
type fakeOperator struct {
	mu       sync.Mutex
	received []admin.Operation
	refuse   error
	// failOnce is the error of the next operation only.
	failOnce error
	// refuseLate is an error returned after one step has been reported.
	refuseLate error
	ledger     []admin.LedgerRecord
	// ledgerOwner is the node that owns the ledger, if it is not shared. peer is the region's other node.
	ledgerOwner string
	peer        *fakeOperator
	events      []admin.Event
}

// execute implements every operation as two steps, the second with a count.
func (o *fakeOperator) execute(op admin.Operation, report admin.Report) (admin.Outcome, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if err := o.failOnce; err != nil {
		o.failOnce = nil
		return admin.Outcome{}, err
	}
	if o.refuse != nil {
		return admin.Outcome{}, o.refuse
	}
	if o.refuseLate != nil {
		report(admin.Step{Name: "compare", State: admin.StepPlanned})
		return admin.Outcome{}, o.refuseLate
	}
	o.received = append(o.received, op)
	state, text := admin.StepDone, "3 entries are gone"
	if op.Dry() {
		state, text = admin.StepPlanned, "3 entries would go"
	}
	report(admin.Step{Name: "record the intent", State: state, Note: "in the journal"})
	report(admin.Step{Name: "remove the entries", State: state, Done: 3, Total: 3})
	return admin.Outcome{Entries: 3, Text: text}, nil
}

// changed returns the executed operations, without dry runs.
func (o *fakeOperator) changed() []admin.Operation {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(o.received), admin.Operation.Dry)
}

func (o *fakeOperator) DrainRegion(_ context.Context, op admin.DrainRegionRequest, report admin.Report) (admin.Outcome, error) {
	return o.execute(op, report)
}

func (o *fakeOperator) AddRegion(_ context.Context, op admin.AddRegionRequest, report admin.Report) (admin.Outcome, error) {
	return o.execute(op, report)
}

func (o *fakeOperator) RemoveRegion(_ context.Context, op admin.RemoveRegionRequest, report admin.Report) (admin.Outcome, error) {
	return o.execute(op, report)
}

func (o *fakeOperator) RebuildRegion(_ context.Context, op admin.RebuildRegionRequest, report admin.Report) (admin.Outcome, error) {
	return o.execute(op, report)
}

func (o *fakeOperator) Failover(_ context.Context, op admin.FailoverRequest, report admin.Report) (admin.Outcome, error) {
	return o.execute(op, report)
}

func (o *fakeOperator) Failback(_ context.Context, op admin.FailbackRequest, report admin.Report) (admin.Outcome, error) {
	return o.execute(op, report)
}

func (o *fakeOperator) Purge(_ context.Context, op admin.PurgeRequest, report admin.Report) (admin.Outcome, error) {
	return o.execute(op, report)
}

func (o *fakeOperator) RetireLog(_ context.Context, op admin.RetireRequest, report admin.Report) (admin.Outcome, error) {
	return o.execute(op, report)
}

func (o *fakeOperator) RemoveLog(_ context.Context, op admin.RemoveLogRequest, report admin.Report) (admin.Outcome, error) {
	return o.execute(op, report)
}

func (o *fakeOperator) TakeLog(_ context.Context, op admin.MigrateRequest, report admin.Report) (admin.Outcome, error) {
	return o.execute(op, report)
}

func (o *fakeOperator) Delete(_ context.Context, op admin.DeleteRequest, report admin.Report) (admin.Outcome, error) {
	return o.execute(op, report)
}

func (o *fakeOperator) Repair(_ context.Context, op admin.RepairRequest, report admin.Report) (admin.Outcome, error) {
	return o.execute(op, report)
}

func (o *fakeOperator) Admit(_ context.Context, op admin.AdmitRequest, report admin.Report) (admin.Outcome, error) {
	return o.execute(op, report)
}

func (o *fakeOperator) AcceptGap(_ context.Context, op admin.AcceptGapRequest, report admin.Report) (admin.Outcome, error) {
	return o.execute(op, report)
}

func (o *fakeOperator) Even(_ context.Context, op admin.RebalanceRequest, report admin.Report) (admin.Outcome, error) {
	return o.execute(op, report)
}

func (o *fakeOperator) Queues(_ context.Context, op admin.QueuesRequest, report admin.Report) (admin.Outcome, error) {
	return o.execute(op, report)
}

// Republish assigns offsets from 100 on and marks the records.
func (o *fakeOperator) Republish(_ context.Context, op admin.RepublishRequest, report admin.Report) (admin.Outcome, error) {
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
		again := admin.Republished{ID: id, As: fmt.Sprintf("ORDERS@%s/1/%d", op.Region, 100+i), At: noon}
		out.Again = append(out.Again, again)
		if !op.DryRun {
			o.mark(again)
		}
	}
	return out, err
}

func (o *fakeOperator) mark(again admin.Republished) {
	for i := range o.ledger {
		if o.ledger[i].ID == again.ID {
			o.ledger[i].Again = &again
		}
	}
}

func (o *fakeOperator) LedgerEntries(_ context.Context, q admin.LedgerQuery) (admin.LedgerPage, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	page := admin.LedgerPage{Node: o.ledgerOwner}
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

func (o *fakeOperator) LedgerEntry(_ context.Context, id string) (admin.LedgerEntry, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, r := range o.ledger {
		if r.ID == id {
			e := order(r.Offset)
			return admin.LedgerEntry{LedgerRecord: r, Entry: admin.ViewEntry(r.Log, &e)}, nil
		}
	}
	return admin.LedgerEntry{}, fmt.Errorf("%w: no %s", admin.ErrNotFound, id)
}

func (o *fakeOperator) Events(_ context.Context, after admin.EventCursor, limit int) (admin.EventPage, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	page := admin.EventPage{Next: admin.EventCursor{}}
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

func (o *fakeOperator) addEvents(events ...admin.Event) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.events = append(o.events, events...)
}

func lost(region geo.Region, offset geo.Offset, digest string) admin.LedgerRecord {
	return admin.LedgerRecord{
		ID: fmt.Sprintf("ORDERS@us-east/1/%d", offset), Digest: digest, Region: region, Log: "ORDERS@us-east", Epoch: 1, Offset: offset,
		Found: noon, Time: noon, Reason: "the origin lost its tail", Subject: "orders.created", Key: fmt.Sprintf("K%d", offset), Size: 70,
	}
}

func (o *fakeOperator) SetLinks(_ context.Context, op admin.SetLinksRequest, report admin.Report) (admin.Outcome, error) {
	return o.execute(op, report)
}

func (o *fakeOperator) PauseLinks(_ context.Context, op admin.PauseLinksRequest, report admin.Report) (admin.Outcome, error) {
	return o.execute(op, report)
}
