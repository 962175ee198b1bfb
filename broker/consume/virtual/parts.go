package virtual

import (
	"context"
	"log/slog"
	"math"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/consumers"
	"geomq/broker/log/part"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/geo/entry"
)

// partReader queries the parts of virtual streams.
type partReader struct {
	api       *jsapi.Client
	broker    Broker
	catalog   Catalog
	consumers *consumers.Manager
	log       *slog.Logger
	stores    part.Stores
	reasons   part.Reasons

	orders orders
}

// partTimeout bounds a query to one part, so that a part on a failed broker does not fail the whole request.
const partTimeout = 2 * time.Second

// parallel calls f for each index below n concurrently, and returns the errors by index.
func parallel(n int, f func(i int) error) []error {
	errs := make([]error, n)
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() { errs[i] = f(i) })
	}
	wg.Wait()
	return errs
}

func (r *partReader) parts(stream *Stream) ([]geo.CommitLog, error) {
	parts := r.catalog.Parts(stream.Log)
	if len(parts) == 0 {
		return nil, errStarting
	}
	return parts, nil
}

// readableParts is like parts, but fails at a broker where clients may not read the log.
func (r *partReader) readableParts(stream *Stream) ([]geo.CommitLog, error) {
	parts, err := r.parts(stream)
	for _, part := range parts {
		if reason := r.broker.Withheld(part.Stream()); reason != "" {
			return nil, forbidden("%s", reason)
		}
		if r.broker.ReadsHeld(part.Stream()) {
			return nil, errStarting
		}
	}
	return parts, err
}

// extent returns the first and last offset of a stream at its leader. A stream that does not exist is empty.
func (r *partReader) extent(ctx context.Context, id geo.CommitLog) (geo.Range, error) {
	info, err := r.api.Current(ctx, id.Stream())
	if jsapi.HasCode(err, jsapi.CodeStreamNotFound) {
		return geo.Range{}, nil
	}
	if err != nil {
		return geo.Range{}, err
	}
	return extentOf(&info.State), nil
}

func extentOf(state *server.StreamState) geo.Range {
	return geo.Range{First: geo.Offset(state.FirstSeq), Last: geo.Offset(state.LastSeq)}
}

// count returns the number of matching messages after an offset. It returns false if this broker has no copy of the part.
func (r *partReader) count(part geo.CommitLog, topics geo.Topics, after geo.Offset) (total uint64, ok bool) {
	if found, known := r.consumers.Cursors().Client(part).Matching(topics, geo.Range{First: after + 1, Last: math.MaxInt64}); known {
		return found.Len(), true
	}
	store, err := r.api.LocalStore(part.Stream())
	if err != nil {
		return 0, false
	}
	total, _, err = store.NumPendingMulti(uint64(after)+1, sublistOf(topics), false)
	return total, err == nil
}

func isOlder(a, b *server.StoredMsg) bool { return a.Time.Before(b.Time) }
func isNewer(a, b *server.StoredMsg) bool { return a.Time.After(b.Time) }

// choose sends the requests to all parts. Of the messages found, it returns the preferred one and the index of its part.
func (r *partReader) choose(ctx context.Context, parts []geo.CommitLog, prefer func(a, b *server.StoredMsg) bool, requests []server.JSApiMsgGetRequest) (best *server.StoredMsg, index int, err error) {
	for i, part := range parts {
		for _, request := range requests {
			m, err := r.message(ctx, part, request)
			if err != nil {
				return nil, 0, err
			}
			if m != nil && (best == nil || prefer(m, best)) {
				best, index = m, i
			}
		}
	}
	return best, index, nil
}

// message returns a message of a part, or nil if there is none.
func (r *partReader) message(ctx context.Context, part geo.CommitLog, request server.JSApiMsgGetRequest) (*server.StoredMsg, error) {
	var response server.JSApiMsgGetResponse
	err := r.api.Read(ctx, "STREAM.MSG.GET."+part.Stream(), request, &response)
	if jsapi.HasCode(err, jsapi.CodeNoMessage) || jsapi.HasCode(err, jsapi.CodeStreamNotFound) {
		return nil, nil
	}
	return response.Message, err
}

// published returns the header and body of a stored message as its producer sent them.
func published(offset geo.Offset, header, body []byte) ([]byte, []byte) {
	if entry.MayBeStored(header, offset) {
		if e, err := entry.FromStored(offset, nil, header, body); err == nil {
			return e.Header, e.Body
		}
	}
	return header, body
}
