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
type orders struct {
	mu     sync.Mutex
	took   []admin.Order
	refuse error
	// failOnce is the error of the next operation only.
	failOnce error
	// refuseLate is an error returned after one step has been reported.
	refuseLate error
	ledger     []admin.LedgerRecord
	// ledgerOwner is the node that owns the ledger, if it is not shared. peer is the region's other node.
	keeper string
	far    *orders
	events []admin.Event
}

// execute implements every operation as two steps, the second with a count.
func (o *orders) carryOut(order admin.Order, report admin.Report) (admin.Outcome, error) {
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
	o.took = append(o.took, order)
	state, text := admin.StepDone, "3 entries are gone"
	if order.Dry() {
		state, text = admin.StepPlanned, "3 entries would go"
	}
	report(admin.Step{Name: "record the intent", State: state, Note: "in the journal"})
	report(admin.Step{Name: "remove the entries", State: state, Done: 3, Total: 3})
	return admin.Outcome{Entries: 3, Text: text}, nil
}

// changed returns the executed operations, without dry runs.
func (o *orders) changed() []admin.Order {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(o.took), admin.Order.Dry)
}

func (o *orders) DrainRegion(_ context.Context, order admin.DrainRegionOrder, report admin.Report) (admin.Outcome, error) {
	return o.carryOut(order, report)
}

func (o *orders) AddRegion(_ context.Context, order admin.AddRegionOrder, report admin.Report) (admin.Outcome, error) {
	return o.carryOut(order, report)
}

func (o *orders) RemoveRegion(_ context.Context, order admin.RemoveRegionOrder, report admin.Report) (admin.Outcome, error) {
	return o.carryOut(order, report)
}

func (o *orders) RebuildRegion(_ context.Context, order admin.RebuildRegionOrder, report admin.Report) (admin.Outcome, error) {
	return o.carryOut(order, report)
}

func (o *orders) Failover(_ context.Context, order admin.FailoverOrder, report admin.Report) (admin.Outcome, error) {
	return o.carryOut(order, report)
}

func (o *orders) Failback(_ context.Context, order admin.FailbackOrder, report admin.Report) (admin.Outcome, error) {
	return o.carryOut(order, report)
}

func (o *orders) Purge(_ context.Context, order admin.PurgeOrder, report admin.Report) (admin.Outcome, error) {
	return o.carryOut(order, report)
}

func (o *orders) RetireLog(_ context.Context, order admin.RetireOrder, report admin.Report) (admin.Outcome, error) {
	return o.carryOut(order, report)
}

func (o *orders) RemoveLog(_ context.Context, order admin.RemoveLogOrder, report admin.Report) (admin.Outcome, error) {
	return o.carryOut(order, report)
}

func (o *orders) TakeLog(_ context.Context, order admin.TakeOrder, report admin.Report) (admin.Outcome, error) {
	return o.carryOut(order, report)
}

func (o *orders) Delete(_ context.Context, order admin.DeleteOrder, report admin.Report) (admin.Outcome, error) {
	return o.carryOut(order, report)
}

func (o *orders) Repair(_ context.Context, order admin.RepairOrder, report admin.Report) (admin.Outcome, error) {
	return o.carryOut(order, report)
}

func (o *orders) Admit(_ context.Context, order admin.AdmitOrder, report admin.Report) (admin.Outcome, error) {
	return o.carryOut(order, report)
}

func (o *orders) AcceptGap(_ context.Context, order admin.AcceptGapOrder, report admin.Report) (admin.Outcome, error) {
	return o.carryOut(order, report)
}

func (o *orders) Even(_ context.Context, order admin.EvenOrder, report admin.Report) (admin.Outcome, error) {
	return o.carryOut(order, report)
}

func (o *orders) Queues(_ context.Context, order admin.QueuesOrder, report admin.Report) (admin.Outcome, error) {
	return o.carryOut(order, report)
}

// Republish assigns offsets from 100 on and marks the records.
func (o *orders) Republish(_ context.Context, order admin.RepublishOrder, report admin.Report) (admin.Outcome, error) {
	out, err := o.carryOut(order, report)
	if err == nil && order.Node != o.keeper {
		o = o.far
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, again := range order.Elsewhere {
		o.mark(again)
	}
	for i, id := range order.IDs {
		again := admin.Republished{ID: id, As: fmt.Sprintf("ORDERS@%s/1/%d", order.Region, 100+i), At: noon}
		out.Again = append(out.Again, again)
		if !order.DryRun {
			o.mark(again)
		}
	}
	return out, err
}

func (o *orders) mark(again admin.Republished) {
	for i := range o.ledger {
		if o.ledger[i].ID == again.ID {
			o.ledger[i].Again = &again
		}
	}
}

func (o *orders) LedgerEntries(_ context.Context, q admin.LedgerQuery) (admin.LedgerPage, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	page := admin.LedgerPage{Node: o.keeper}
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

func (o *orders) LedgerEntry(_ context.Context, id string) (admin.LedgerEntry, error) {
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

func (o *orders) Events(_ context.Context, after admin.EventCursor, limit int) (admin.EventPage, error) {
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

func (o *orders) happen(events ...admin.Event) {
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

func (o *orders) SetLinks(_ context.Context, order admin.SetLinksOrder, report admin.Report) (admin.Outcome, error) {
	return o.carryOut(order, report)
}

func (o *orders) PauseLinks(_ context.Context, order admin.PauseLinksOrder, report admin.Report) (admin.Outcome, error) {
	return o.carryOut(order, report)
}
