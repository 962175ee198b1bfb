package apiserver

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"sync"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apitest"
)

// operator is a node that runs operations and has a ledger and events.
type operator struct {
	*node
	do func(context.Context, api.Operation, api.Report) (api.Outcome, error)

	mu     sync.Mutex
	ops    []api.Operation
	ledger []api.LedgerRecord
	events []api.Event
	kept   []api.OperationRecord
	// polled is closed on the next read of the events.
	polled chan struct{}
}

// nextPoll returns a channel that is closed on the next read of the events.
func (o *operator) nextPoll() <-chan struct{} {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.polled = make(chan struct{})
	return o.polled
}

func (o *operator) record(ctx context.Context, op api.Operation, report api.Report) (api.Outcome, error) {
	o.mu.Lock()
	o.ops = append(o.ops, op)
	do := o.do
	o.mu.Unlock()
	if do == nil {
		return api.Outcome{Text: "done"}, nil
	}
	return do(ctx, op, report)
}

func (o *operator) handlers() *api.Handlers {
	h := apitest.NewHandlers(o.record)
	api.Handle[api.ReadDigests](h, o.Digests)
	api.Handle[api.ReadEntry](h, o.Entry)
	api.Handle[api.ListLedger](h, o.LedgerEntries)
	api.Handle[api.ReadLedgerEntry](h, o.LedgerEntry)
	api.Handle[api.ListEvents](h, o.Events)
	return h
}

func (o *operator) RecordOperation(r api.OperationRecord) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.kept = append(o.kept, r)
}

func (o *operator) received() []api.Operation { o.mu.Lock(); defer o.mu.Unlock(); return o.ops }

// LedgerEntries uses the number of preceding records as its cursor.
func (o *operator) LedgerEntries(_ context.Context, q api.LedgerQuery) (api.LedgerPage, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	at := 0
	if q.After != "" {
		if _, err := fmt.Sscan(q.After, &at); err != nil {
			return api.LedgerPage{}, fmt.Errorf("%w: after %q", api.ErrBadRequest, q.After)
		}
	}
	var page api.LedgerPage
	for ; at < len(o.ledger); at++ {
		r := o.ledger[at]
		if q.Stream != "" && r.Log != q.Stream || q.Open && r.Again != nil {
			continue
		}
		if len(page.Records) == q.Limit {
			page.Next = fmt.Sprint(at)
			break
		}
		page.Records = append(page.Records, r)
	}
	return page, nil
}

func (o *operator) LedgerEntry(_ context.Context, id string) (api.LedgerEntry, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, r := range o.ledger {
		if r.ID == id {
			return api.LedgerEntry{LedgerRecord: r, Entry: api.EntryView{Stream: r.Log, Offset: r.Offset, Body: []byte{0, 255}}}, nil
		}
	}
	return api.LedgerEntry{}, fmt.Errorf("%w: no %s in the ledger of %s", api.ErrNotFound, id, o.status.Region)
}

func (o *operator) Events(_ context.Context, after api.EventCursor, limit int) (api.EventPage, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.polled != nil {
		close(o.polled)
		o.polled = nil
	}
	page := api.EventPage{Next: api.EventCursor{}}
	maps.Copy(page.Next, after)
	for _, e := range o.events {
		if e.Offset <= page.Next[e.Region] {
			continue
		}
		if page.More = len(page.Events) == limit; page.More {
			break
		}
		page.Events, page.Next[e.Region] = append(page.Events, e), e.Offset
	}
	return page, nil
}

func (o *operator) addEvents(events ...api.Event) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.events = append(o.events, events...)
}

// operators returns one operator per region.
func operators(regions ...geo.Region) map[geo.Region]*operator {
	all := map[geo.Region]*operator{}
	for _, region := range regions {
		all[region] = &operator{node: orders(region, 5)}
	}
	return all
}

// lines is a ResponseWriter that keeps what is written.
type lines struct {
	header  http.Header
	written string
}

func (l *lines) Header() http.Header {
	if l.header == nil {
		l.header = http.Header{}
	}
	return l.header
}

func (l *lines) Write(p []byte) (int, error) { l.written += string(p); return len(p), nil }

func (l *lines) WriteHeader(int) {}
