package admin

import (
	"context"
	"fmt"
	"net/http"
	"sync"

	"geomq/geo"
)

// operator is a node that runs operations and has a ledger and events.
type operator struct {
	*node
	do func(context.Context, Operation, Report) (Outcome, error)

	mu     sync.Mutex
	ops    []Operation
	ledger []LedgerRecord
	events []Event
	kept   []OperationRecord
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

func (o *operator) record(ctx context.Context, op Operation, report Report) (Outcome, error) {
	o.mu.Lock()
	o.ops = append(o.ops, op)
	do := o.do
	o.mu.Unlock()
	if do == nil {
		return Outcome{Text: "done"}, nil
	}
	return do(ctx, op, report)
}

// KeepOrder implements AuditService.
func (o *operator) KeepOrder(r OperationRecord) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.kept = append(o.kept, r)
}

func (o *operator) received() []Operation { o.mu.Lock(); defer o.mu.Unlock(); return o.ops }

func (o *operator) DrainRegion(ctx context.Context, op DrainRegionRequest, report Report) (Outcome, error) {
	return o.record(ctx, op, report)
}

func (o *operator) AddRegion(ctx context.Context, op AddRegionRequest, report Report) (Outcome, error) {
	return o.record(ctx, op, report)
}

func (o *operator) RemoveRegion(ctx context.Context, op RemoveRegionRequest, report Report) (Outcome, error) {
	return o.record(ctx, op, report)
}

func (o *operator) RebuildRegion(ctx context.Context, op RebuildRegionRequest, report Report) (Outcome, error) {
	return o.record(ctx, op, report)
}

func (o *operator) Failover(ctx context.Context, op FailoverRequest, report Report) (Outcome, error) {
	return o.record(ctx, op, report)
}

func (o *operator) Failback(ctx context.Context, op FailbackRequest, report Report) (Outcome, error) {
	return o.record(ctx, op, report)
}

func (o *operator) Purge(ctx context.Context, op PurgeRequest, report Report) (Outcome, error) {
	return o.record(ctx, op, report)
}

func (o *operator) Delete(ctx context.Context, op DeleteRequest, report Report) (Outcome, error) {
	return o.record(ctx, op, report)
}

func (o *operator) Repair(ctx context.Context, op RepairRequest, report Report) (Outcome, error) {
	return o.record(ctx, op, report)
}

func (o *operator) AcceptGap(ctx context.Context, op AcceptGapRequest, report Report) (Outcome, error) {
	return o.record(ctx, op, report)
}

func (o *operator) Admit(ctx context.Context, op AdmitRequest, report Report) (Outcome, error) {
	return o.record(ctx, op, report)
}

func (o *operator) Even(ctx context.Context, op RebalanceRequest, report Report) (Outcome, error) {
	return o.record(ctx, op, report)
}

func (o *operator) Queues(ctx context.Context, op QueuesRequest, report Report) (Outcome, error) {
	return o.record(ctx, op, report)
}

func (o *operator) Republish(ctx context.Context, op RepublishRequest, report Report) (Outcome, error) {
	return o.record(ctx, op, report)
}

// LedgerEntries uses the number of preceding records as its cursor.
func (o *operator) LedgerEntries(_ context.Context, q LedgerQuery) (LedgerPage, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	at := 0
	if q.After != "" {
		if _, err := fmt.Sscan(q.After, &at); err != nil {
			return LedgerPage{}, fmt.Errorf("%w: after %q", ErrBadRequest, q.After)
		}
	}
	var page LedgerPage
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

func (o *operator) LedgerEntry(_ context.Context, id string) (LedgerEntry, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, r := range o.ledger {
		if r.ID == id {
			return LedgerEntry{LedgerRecord: r, Entry: EntryView{Stream: r.Log, Offset: r.Offset, Body: []byte{0, 255}}}, nil
		}
	}
	return LedgerEntry{}, fmt.Errorf("%w: no %s in the ledger of %s", ErrNotFound, id, o.status.Region)
}

func (o *operator) Events(_ context.Context, after EventCursor, limit int) (EventPage, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.polled != nil {
		close(o.polled)
		o.polled = nil
	}
	page := EventPage{Next: EventCursor{}}
	for region, offset := range after {
		page.Next[region] = offset
	}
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

func (o *operator) addEvents(events ...Event) {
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
func (l *lines) WriteHeader(int)             {}

func (o *operator) SetLinks(ctx context.Context, op SetLinksRequest, report Report) (Outcome, error) {
	return o.record(ctx, op, report)
}

func (o *operator) PauseLinks(ctx context.Context, op PauseLinksRequest, report Report) (Outcome, error) {
	return o.record(ctx, op, report)
}

func (o *operator) CreateBucket(ctx context.Context, op CreateBucketRequest, report Report) (Outcome, error) {
	return o.record(ctx, op, report)
}

func (o *operator) MoveBucket(ctx context.Context, op MoveBucketRequest, report Report) (Outcome, error) {
	return o.record(ctx, op, report)
}

func (o *operator) DeleteBucket(ctx context.Context, op DeleteBucketRequest, report Report) (Outcome, error) {
	return o.record(ctx, op, report)
}
