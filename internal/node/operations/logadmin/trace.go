package logadmin

import (
	"bytes"
	"context"
	"iter"
	"regexp"
	"runtime"
	"sync"
	"time"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/logs"
)

const (
	// tracePageTimeout limits the scan for one page. The caller then requests the rest.
	tracePageTimeout = 3 * time.Second
	// Decompression takes most of the time, so up to maxTraceScans goroutines each scan a window of consecutive offsets. A
	// page ends with the first incomplete window, so maxTraceWindow bounds the work that is discarded.
	maxTraceScans  = 4
	maxTraceWindow = 1 << 18
)

// Trace searches this region's copy of a log for a message. It scans, because IDs are not indexed. The result has no
// information about groups.
func (svc *Service) Trace(ctx context.Context, q api.TraceQuery) (api.TracePage, error) {
	log, err := svc.Find(ctx, q.Stream)
	if err != nil {
		return api.TracePage{}, err
	}
	r, err := traceRange(ctx, log, q)
	if err != nil {
		return api.TracePage{}, err
	}
	var page api.TracePage
	for deadline := time.Now().Add(tracePageTimeout); r.Len() > 0; {
		if time.Now().After(deadline) {
			page.Rest = &r
			break
		}
		scans := make([]traceScan, min(runtime.GOMAXPROCS(0), maxTraceScans))
		size := geo.Offset(min(r.Len()/uint64(len(scans)), maxTraceWindow))
		var running sync.WaitGroup
		for i := range scans {
			window := geo.Range{First: r.First, Last: min(r.Last, r.First+size)}
			r.First = window.Last + 1
			running.Go(func() { scans[i] = scanForID(ctx, log, window, q.ID, deadline) })
		}
		running.Wait()
		for _, scan := range scans {
			if scan.err != nil {
				return page, scan.err
			}
			page.Read += scan.Read
			page.Entries = append(page.Entries, scan.Entries...)
			if scan.Rest != nil {
				page.Rest = &geo.Range{First: scan.Rest.First, Last: r.Last}
				return page, nil
			}
		}
	}
	return page, nil
}

type traceScan struct {
	api.TracePage
	err error
}

func scanForID(ctx context.Context, log logs.Stored, r geo.Range, id string, deadline time.Time) (scan traceScan) {
	matches := idMatcher(id)
	for e, err := range logs.Entries(ctx, log, r) {
		if err != nil {
			return traceScan{err: err}
		}
		scan.Read++
		if matches(e) {
			scan.Entries = append(scan.Entries, api.TracedEntry{
				Log: log.ID().Stream(), Offset: e.Offset, Time: e.When().UTC(), Subject: string(e.Subject),
				Size: uint64(len(e.Subject) + len(e.Header) + len(e.Body)),
			})
		}
		if scan.Read%1024 == 0 && e.Offset < r.Last && time.Now().After(deadline) {
			scan.Rest = &geo.Range{First: e.Offset + 1, Last: r.Last}
			break
		}
	}
	return scan
}

// Newest yields the entries in the range and period of q, for a search that may be abandoned. A log can only be read
// forwards, so it reads windows of ascending offsets, beginning with the newest window.
func (svc *Service) Newest(ctx context.Context, q api.TraceQuery) iter.Seq2[*entry.Entry, error] {
	const firstWindow, maxWindow = 1 << 10, 1 << 16
	return func(yield func(*entry.Entry, error) bool) {
		log, err := svc.Find(ctx, q.Stream)
		if err != nil {
			yield(nil, err)
			return
		}
		rest, err := traceRange(ctx, log, q)
		if err != nil {
			yield(nil, err)
			return
		}
		for size := uint64(firstWindow); rest.Last > 0 && rest.First <= rest.Last; size = min(2*size, maxWindow) {
			window := geo.Range{First: rest.Last + 1 - geo.Offset(min(size, rest.Len())), Last: rest.Last}
			for e, err := range logs.Entries(ctx, log, window) {
				if !yield(e, err) || err != nil {
					return
				}
			}
			rest.Last = max(window.First, 1) - 1
		}
	}
}

// traceRange returns the existing offsets that q selects.
func traceRange(ctx context.Context, log logs.Stored, q api.TraceQuery) (geo.Range, error) {
	extent, err := log.Extent(ctx)
	if err != nil {
		return geo.Range{}, err
	}
	r := extent.Range()
	r.First = max(r.First, q.Range.First)
	if q.Range.Last > 0 {
		r.Last = min(r.Last, q.Range.Last)
	}
	if !q.Since.IsZero() {
		older, err := logs.Before(ctx, log, extent, q.Since)
		if err != nil {
			return r, err
		}
		r.First = max(r.First, older+1)
	}
	if !q.Until.IsZero() {
		older, err := logs.Before(ctx, log, extent, q.Until)
		if err != nil {
			return r, err
		}
		r.Last = min(r.Last, older)
	}
	return r, nil
}

// rocketMQID matches the IDs that RocketMQ clients generate. The listener stores them with a suffix, as ID-SUFFIX.
var rocketMQID = regexp.MustCompile(`^[0-9A-Fa-f]{32,56}$`)

// idMatcher returns a function that reports whether the producer gave an entry that ID, even if it is now a dead letter.
func idMatcher(id string) func(*entry.Entry) bool {
	suffixed, prefix := rocketMQID.MatchString(id), []byte(id+"-")
	matches := func(value []byte) bool {
		if string(value) == id {
			return true
		}
		return suffixed && bytes.HasPrefix(value, prefix)
	}
	return func(e *entry.Entry) bool {
		return matches(entry.Value(e.Header, entry.MessageID)) || matches(entry.Value(e.Header, entry.ProducersID))
	}
}
