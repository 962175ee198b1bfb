package client

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/logstream"
)

// Received is a message as a reader receives it. Except for Replica and Arrived, it is the same in every region.
type Received struct {
	// Origin is empty if the stream is not a CommitLog.
	Origin  geo.Region
	Stream  string
	Offset  geo.Offset
	Subject string
	// Key is the value that selects the message's queue, as the log's `key` option currently defines it: a header, or a token
	// of the subject, unescaped so that it equals Message.Key. It is the whole subject if the log has no such option or only
	// one queue. It is empty if the message lacks that header or token, or if the region only holds replicas of the log.
	Key string
	// Header holds the producer's headers. The case of names is preserved, but not their order.
	Header nats.Header
	// HeaderBlock is set instead of Header if nats.go cannot parse the producer's header block.
	HeaderBlock []byte
	Body        []byte
	MsgID       string
	// Time is when the origin stored the message, and Arrived when this client received it. They come from different
	// clocks, so Age includes their skew.
	Time    time.Time
	Arrived time.Time
	// Replica is true if the message was read from a replica rather than its origin.
	Replica bool
	// Damage is set if a replica holds a message that geomq did not write. The message is then delivered as stored.
	// Damage wraps entry.ErrStored.
	Damage error
	// Deliveries is the number of times that this region has delivered the message to the group, including this one, or
	// 0 outside of Work. After a failover the count restarts, possibly at 2.
	Deliveries int

	ctx           context.Context
	cursor        func() Cursor
	storedLocally time.Time // when the region that it was read from stored it
	// resumes is set for the first entry after reading has started or resumed.
	resumes bool
	// isEnd marks a Received that is no message, but follows the last one of its Stream.
	isEnd bool
}

// Age returns the time from when the origin stored the message until it arrived here.
func (r Received) Age() time.Duration { return r.Arrived.Sub(r.Time) }

// Context returns the context for processing r: that of the reading call, plus anything that Hooks.Receive added, such
// as a span.
func (r Received) Context() context.Context { return cmp.Or(r.ctx, context.Background()) }

// Cursor returns the read position just after r, for use as FollowConfig.Cursor. With deduplication it takes a few
// kilobytes per CommitLog. It may be called only during the callback or loop iteration that received r.
func (r Received) Cursor() Cursor {
	if r.cursor == nil {
		return nil
	}
	return r.cursor()
}

// receive converts a stream's message to a Received.
func receive(ctx context.Context, s source, m logstream.Message, now time.Time) (Received, error) {
	r := Received{
		Origin: s.origin, Stream: s.stream, Replica: s.replica,
		Offset: m.Offset, Subject: m.Subject(), Header: m.Headers(), Body: m.Data(),
		Time: m.Stored, Arrived: now, storedLocally: m.Stored, resumes: m.Resumes,
	}
	e, escaped, err := s.form.Entry(ctx, m)
	switch {
	case errors.Is(err, entry.ErrStored):
		r.Damage = err
	case err != nil:
		return r, err
	case escaped:
		r.restore(e)
	}
	r.MsgID = r.Header.Get(entry.MessageID)
	r.Key = s.keys.keyOf(s.log, &r)
	return r, nil
}

// restore replaces the escaped form with the message as the producer sent it.
func (r *Received) restore(e entry.Entry) {
	r.Subject = string(e.Subject)
	r.Time = e.When()
	r.Body = e.Body
	r.Header = nil
	if e.Header == nil {
		return
	}
	var err error
	if r.Header, err = nats.DecodeHeadersMsg(e.Header); err != nil {
		r.Header, r.HeaderBlock = nil, e.Header
	}
}
