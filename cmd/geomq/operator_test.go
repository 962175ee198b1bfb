package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"geomq/geo"
	"geomq/internal/admin/api"
)

// fakeOperator runs the operations of a fakeRegion, and holds its ledger and events.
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
func (o *fakeOperator) execute(_ context.Context, op api.Operation, report api.Report) (api.Outcome, error) {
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

// Republish assigns offsets from 100 on and marks the records.
func (o *fakeOperator) Republish(ctx context.Context, op api.RepublishRequest, report api.Report) (api.Outcome, error) {
	out, err := o.execute(ctx, op, report)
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
	maps.Copy(page.Next, after)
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
