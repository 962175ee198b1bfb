package virtual

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/consumers"
	"geomq/broker/consume/partapi"
	"geomq/broker/log/part"
	"geomq/broker/server/jsapi"
	"geomq/geo"
)

// partReader queries the parts of virtual streams.
type partReader struct {
	api       *jsapi.Client
	broker    Broker
	catalog   Catalog
	consumers *consumers.Manager
	log       *slog.Logger
	leaders   *partapi.Reader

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
	extent, err := r.leaders.Extent(ctx, id)
	return extent, jsapi.IgnoreNoStream(err)
}

func extentOf(state *server.StreamState) geo.Range {
	return geo.Range{First: geo.Offset(state.FirstSeq), Last: geo.Offset(state.LastSeq)}
}

// count returns the number of matching messages after an offset. It returns false if this broker has no copy of the part.
func (r *partReader) count(part geo.CommitLog, topics geo.Topics, after geo.Offset) (total uint64, ok bool) {
	local, err := r.leaders.Local(part)
	if err != nil {
		return 0, false
	}
	total, err = local.Count(topics, after)
	return total, err == nil
}

func isOlder(a, b *server.StoredMsg) bool { return a.Time.Before(b.Time) }
func isNewer(a, b *server.StoredMsg) bool { return a.Time.After(b.Time) }

// choose sends a request to all parts. Of the matching messages, it returns the preferred one and the index of its part.
func (r *partReader) choose(
	ctx context.Context, parts []geo.CommitLog, topics geo.Topics, prefer func(a, b *server.StoredMsg) bool, request server.JSApiMsgGetRequest,
) (best *server.StoredMsg, index int, err error) {
	for i, id := range parts {
		m, err := r.leaders.Get(ctx, partapi.View{Part: id, Topics: topics, Form: part.Canonical}, request)
		if jsapi.IgnoreNoStream(err) != nil {
			return nil, 0, err
		}
		if m != nil && (best == nil || prefer(m, best)) {
			best, index = m, i
		}
	}
	return best, index, nil
}

// messageAt returns a message of a part, or nil if there is none.
func (r *partReader) messageAt(ctx context.Context, id geo.CommitLog, offset geo.Offset) (*server.StoredMsg, error) {
	view := partapi.View{Part: id, Topics: geo.Topics{">"}, Form: part.Canonical}
	m, err := r.leaders.Get(ctx, view, server.JSApiMsgGetRequest{Seq: uint64(offset)})
	return m, jsapi.IgnoreNoStream(err)
}

func asDamage(err error) (*part.DamageError, bool) { return errors.AsType[*part.DamageError](err) }
