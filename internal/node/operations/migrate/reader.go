package migrate

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/sys"
)

// window limits the bytes that are read but not yet written.
const window = 8 << 20

// reader reads a source in order. It never retries: after an error, a new reader starts at the end of the log.
type reader struct {
	messages jetstream.MessagesContext
	arrived  sys.Signal // signals new entries or an error
	reading  sync.WaitGroup

	mu      sync.Mutex // guards the fields below
	notFull *sync.Cond
	entries []entry.Entry
	bytes   int
	pending uint64 // messages in the source after entries
	err     error
}

// consumerTimeout is how long a reader's consumer outlives its connection.
const consumerTimeout = time.Minute

// errCodeMaxConsumers is JetStream's error for a stream or account that has reached its limit of consumers.
const errCodeMaxConsumers jetstream.ErrorCode = 10026

// read starts reading at an offset. consumerName holds the name of the previous reader's consumer, which is
// deleted if the stream has no room for another, and receives the name of the new one.
func (s *source) read(ctx context.Context, from geo.Offset, consumerName *string) (*reader, error) {
	info, err := s.info(ctx)
	if err != nil {
		return nil, err
	}
	config := jetstream.ConsumerConfig{
		DeliverPolicy: jetstream.DeliverByStartSequencePolicy, OptStartSeq: uint64(from), AckPolicy: jetstream.AckNonePolicy,
		MemoryStorage: true, Replicas: 1,
		// The stream's consumer_limits must neither reject the consumer nor give it a default that needs acknowledgements.
		InactiveThreshold: min(cmp.Or(info.Config.ConsumerLimits.InactiveThreshold, consumerTimeout), consumerTimeout),
		MaxAckPending:     -1,
	}
	// A cancelled request could create a consumer whose name is not recorded.
	creating := context.WithoutCancel(ctx) // the client's default timeout applies
	consumer, err := s.js.CreateConsumer(creating, s.stream, config)
	if refused(err, errCodeMaxConsumers) && *consumerName != "" && s.js.DeleteConsumer(creating, s.stream, *consumerName) == nil {
		consumer, err = s.js.CreateConsumer(creating, s.stream, config)
	}
	if err == nil {
		*consumerName = consumer.CachedInfo().Name
	}
	if err != nil {
		return nil, fmt.Errorf("read stream %s: %w", s.stream, err)
	}
	messages, err := consumer.Messages(jetstream.PullMaxMessagesWithBytesLimit(5000, window), jetstream.PullHeartbeat(requestTimeout/2))
	if err != nil {
		return nil, fmt.Errorf("read stream %s: %w", s.stream, err)
	}
	r := &reader{messages: messages, arrived: sys.NewSignal(), pending: consumer.CachedInfo().NumPending}
	r.notFull = sync.NewCond(&r.mu)
	r.reading.Go(r.receive)
	return r, nil
}

func (r *reader) close() {
	r.messages.Stop()
	r.fail(context.Canceled)
	r.reading.Wait()
}

// receive stops at the first error. A gap in the consumer sequence means that a message was lost.
func (r *reader) receive() {
	for next := uint64(1); ; next++ {
		m, err := r.messages.Next()
		if err != nil {
			r.fail(err)
			return
		}
		meta, err := m.Metadata()
		if err == nil && meta.Sequence.Consumer != next {
			err = fmt.Errorf("received consumer sequence %d, expected %d", meta.Sequence.Consumer, next)
		}
		if err != nil {
			r.fail(err)
			return
		}
		if !r.put(entryOf(m, meta), meta.NumPending) {
			return
		}
	}
}

func (r *reader) put(e entry.Entry, pending uint64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for r.bytes >= window && r.err == nil {
		r.notFull.Wait()
	}
	r.entries = append(r.entries, e)
	r.bytes += e.Size()
	r.pending = pending
	r.arrived.Notify()
	return r.err == nil
}

func (r *reader) fail(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.err == nil {
		r.err = err
	}
	r.notFull.Broadcast()
	r.arrived.Notify()
}

// next returns the buffered entries and the source's remaining backlog. It blocks for up to timeout if there are none.
func (r *reader) next(ctx context.Context, timeout time.Duration) (entries []entry.Entry, pending uint64, err error) {
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	for {
		r.mu.Lock()
		entries = r.entries
		pending = r.pending
		err = r.err
		r.entries, r.bytes = nil, 0
		r.notFull.Broadcast()
		r.mu.Unlock()
		if len(entries) > 0 {
			return entries, pending, nil // the next call returns any error
		}
		if err != nil {
			return nil, pending, err
		}
		select {
		case <-r.arrived:
		case <-timer.C:
			return nil, pending, nil
		case <-ctx.Done():
			return nil, pending, context.Cause(ctx)
		}
	}
}

// entryOf converts a message deterministically, because other regions may already have the entry.
func entryOf(m jetstream.Msg, meta *jetstream.MsgMetadata) entry.Entry {
	at := meta.Timestamp.UnixNano()
	return entry.Entry{
		Offset: geo.Offset(meta.Sequence.Stream), Time: at, Kept: at,
		Subject: []byte(m.Subject()), Header: headerBlock(m.Headers()), Body: m.Data(),
	}
}

// headerBlock sorts the headers by name, because the client library does not preserve their order.
func headerBlock(h nats.Header) []byte {
	if len(h) == 0 {
		return nil
	}
	var b bytes.Buffer
	b.WriteString(entry.HeaderStart)
	for _, name := range slices.Sorted(maps.Keys(h)) {
		for _, value := range h[name] {
			fmt.Fprintf(&b, "%s: %s\r\n", name, value)
		}
	}
	b.WriteString("\r\n")
	return b.Bytes()
}
