package client

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/client/internal/ordered"
	"geomq/geo"
	"geomq/geo/entry"
)

// Received is one entry as a reader sees it, the same in every region but for
// Replica and Arrived.
type Received struct {
	// Origin is empty for a stream that is not named like a CommitLog.
	Origin  geo.Region
	Stream  string
	Offset  geo.Offset
	Subject string
	// Key is the value that selects the message's queue, as the log's `key` option currently defines it: a header, or a token
	// of the subject, unescaped so that it equals Message.Key. It is the whole subject if the log has no such option or only
	// one queue. It is empty if the message lacks that header or token, or if the region only holds replicas of the log.
	Key string
	// Header holds the producer's headers. Names keep their spelling, the order
	// between names is lost.
	Header nats.Header
	// HeaderBlock is set instead of Header where the producer's header block is
	// none that NATS' client can take apart.
	HeaderBlock []byte
	Body        []byte
	MsgID       string
	// Time is when the origin stored the entry, Arrived when it was received
	// here; both clocks are read, so Age may be off by their difference.
	Time    time.Time
	Arrived time.Time
	// Replica says that it was read from another region's replica.
	Replica bool
	// Damage is set where a replica holds something that geomq did not write
	// there; the entry is shown as it is stored. It wraps entry.ErrStored.
	Damage error
	// Deliveries is how often this region has handed the entry to members of the group, this time
	// included; 0 outside of Work. The region that takes the work over counts anew, and may begin with 2.
	Deliveries int

	ctx    context.Context
	cursor func() Cursor
	kept   time.Time // when the region that it was read from stored it
}

// Age is the time from the origin's storing to the arrival here.
func (r Received) Age() time.Duration { return r.Arrived.Sub(r.Time) }

// Context is the one to work on r in: that of the call that reads it, with what Hooks.Receive has added, such as a span.
func (r Received) Context() context.Context { return cmp.Or(r.ctx, context.Background()) }

// Cursor says how far everything was read when r was handed over, r included:
// FollowConfig.Cursor goes on behind it. It has a few kilobytes per CommitLog
// where each key is wanted once, and is only for the function that r was handed
// to, or the turn of the loop, while that runs.
func (r Received) Cursor() Cursor {
	if r.cursor == nil {
		return nil
	}
	return r.cursor()
}

// receive makes a Received of what a stream delivered.
func receive(ctx context.Context, s source, m ordered.Message, now time.Time) (Received, error) {
	r := Received{
		Origin: s.origin, Stream: s.stream, Replica: s.replica,
		Offset: m.Offset, Subject: m.Subject(), Header: m.Headers(), Body: m.Data(),
		Time: m.Stored, Arrived: now, kept: m.Stored,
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

// restore shows what the producer sent in place of what is stored.
func (r *Received) restore(e entry.Entry) {
	r.Subject, r.Time, r.Body, r.Header = string(e.Subject), e.When(), e.Body, nil
	if e.Header == nil {
		return
	}
	var err error
	if r.Header, err = nats.DecodeHeadersMsg(e.Header); err != nil {
		r.Header, r.HeaderBlock = nil, e.Header
	}
}
