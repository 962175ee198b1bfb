package partapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/backpressure"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/sys"
)

// These are the limits of nats-server: the size of a batch without max_bytes, and the number of subjects for multi_last.
const (
	defaultMaxBytes = 64 << 20
	maxLastSubjects = 1024
)

// batch is a direct get of several messages. It reads one page at a time, and only when the client has room for it.
type batch struct {
	*directGet
	view   View
	to     backpressure.Destination
	resume sys.Signal

	pending     uint64     // matching messages that have not been sent
	last        geo.Offset // of the last message that was sent
	sent, bytes int
}

func (g *directGet) sendBatch() error {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout) // for the steps before the first page
	defer cancel()
	view, err := g.source.View(ctx)
	if err != nil {
		return err
	}
	b := &batch{directGet: g, view: view, to: g.memory.Destination(g.inbox), resume: sys.NewSignal()}
	if len(g.request.MultiLastFor) > 0 {
		return b.sendLastOfEach(ctx)
	}
	return b.sendNext(ctx)
}

// sendNext sends consecutive matching messages.
func (b *batch) sendNext(ctx context.Context) error {
	id := b.view.Part
	search := Search{Topics: b.view.matching(cmp.Or(b.request.NextFor, ">")), Form: b.view.Form}
	if len(search.Topics) == 0 {
		return statusNotFound
	}
	first, err := b.reader.startOf(ctx, id, &b.request)
	if err != nil {
		return err
	}
	search.After = first - 1
	counted, err := b.reader.ask(ctx, query{Verb: verbCount, Part: id, Search: search})
	if err != nil {
		return err
	}
	b.pending = counted.Count
	search.Through = max(counted.Offset, 1) // so that the count is exact
	for more := b.request.Batch > 0; more; {
		search.Limit = b.request.Batch - b.sent
		var page Page
		page, more, err = b.sendPage(query{Verb: verbSearch, Part: id, Search: search})
		if err != nil {
			return err
		}
		if page.Complete && b.sent == 0 {
			return statusNotFound
		}
		search.After = page.Through
	}
	b.end("")
	return nil
}

// sendLastOfEach sends the newest message of each matching subject.
func (b *batch) sendLastOfEach(ctx context.Context) error {
	id := b.view.Part
	search := Search{Topics: b.view.matching(b.request.MultiLastFor...), Form: b.view.Form, Limit: maxLastSubjects}
	var err error
	if search.Through, err = b.upTo(ctx); err != nil {
		return err
	}
	if len(search.Topics) == 0 || search.Through == 0 {
		return statusNoResults
	}
	found, err := b.reader.ask(ctx, query{Verb: verbLastOfEach, Part: id, Search: search})
	switch {
	case err != nil:
		return err
	case len(found.Offsets) == 0:
		return statusNoResults
	case len(found.Offsets) > maxLastSubjects:
		return statusTooMany
	}
	offsets := slices.DeleteFunc(found.Offsets, func(offset geo.Offset) bool { return uint64(offset) < b.request.Seq })
	b.pending = uint64(len(offsets))
	for more := len(offsets) > 0; more; {
		var page Page
		page, more, err = b.sendPage(query{Verb: verbLoad, Part: id, Search: search, Offsets: offsets})
		if err != nil {
			return err
		}
		offsets = slices.DeleteFunc(offsets, func(offset geo.Offset) bool { return offset <= page.Through })
	}
	b.end(fmt.Sprintf("%s: %d\r\n", server.JSUpToSequence, search.Through))
	return nil
}

// upTo returns the last offset that multi_last considers.
func (b *batch) upTo(ctx context.Context) (geo.Offset, error) {
	if t := b.request.UpToTime; t != nil {
		next, err := b.reader.OffsetAt(ctx, b.view.Part, *t)
		return max(next, 1) - 1, err
	}
	if b.request.UpToSeq > 0 {
		return geo.Offset(b.request.UpToSeq), nil
	}
	extent, err := b.reader.Extent(ctx, b.view.Part)
	return extent.Last, err
}

// Resume implements membudget.Waiter.
func (b *batch) Resume() { b.resume.Notify() }

// sendPage sends the entries that a query returns, and reports whether the batch continues. If the client does not read, the
// batch ends early, as it does at max_bytes.
func (b *batch) sendPage(q query) (page Page, more bool, err error) {
	if !b.reserve() {
		return Page{}, false, nil
	}
	defer b.to.Release(pageBytes)
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	res, err := b.reader.ask(ctx, q)
	for i := range res.Page.Entries {
		b.send(&res.Page.Entries[i])
		if b.sent == b.request.Batch || b.bytes >= cmp.Or(b.request.MaxBytes, defaultMaxBytes) {
			return res.Page, false, nil
		}
	}
	return res.Page, !res.Page.Complete, err
}

// reserve blocks until the client has room for a page. It returns false after requestTimeout.
func (b *batch) reserve() bool {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	for !b.to.Reserve(pageBytes, b) {
		select {
		case <-b.resume:
		case <-ctx.Done():
			return false
		}
	}
	return true
}

func (b *batch) send(e *entry.Entry) {
	b.pending -= min(b.pending, 1)
	var header []byte
	if !b.request.NoHeaders || len(b.request.MultiLastFor) > 0 {
		header = append(b.appendProgress(b.describe(messageOf(e))), "\r\n"...)
	}
	b.to.Sending(len(e.Body))
	b.clients.Send(b.inbox, header, e.Body)
	b.last = e.Offset
	b.sent++
	b.bytes += len(e.Subject) + len(e.Header) + len(e.Body)
}

// end sends the end of the batch, with further header lines.
func (b *batch) end(lines string) {
	header := b.appendProgress([]byte("NATS/1.0 204 EOB\r\n"))
	b.clients.Send(b.inbox, append(header, lines+"\r\n"...), nil)
}

func (b *batch) appendProgress(header []byte) []byte {
	return fmt.Appendf(header, "%s: %d\r\n%s: %d\r\n", server.JSNumPending, b.pending, server.JSLastSequence, b.last)
}
