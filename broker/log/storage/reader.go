package storage

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/jsapi"
	"geomq/broker/server/wire"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/sys"
)

// ReadSource holds the dependencies for reading a CommitLog.
type ReadSource struct {
	ID geo.CommitLog
	// Replica is set if all entries are escaped. In an origin, only those that Escaped returns are, and all
	// records of a control log.
	Replica bool
	API     *jsapi.Client
	// Dial opens a dedicated connection for a Reader.
	Dial func(ctx context.Context, name string) (*wire.Conn, error)
	// MaxMessage is the maximum message size in bytes.
	MaxMessage int
	// End returns the newest offset.
	End     func(ctx context.Context) (geo.Offset, error)
	Escaped func(ctx context.Context) (geo.Ranges, error)
	// Unreadable is called with an offset whose file may be corrupt.
	Unreadable func(geo.Offset)
}

// Reader delivers a CommitLog's entries in order, in canonical form for both origins and replicas. One goroutine may
// call Next and TryNext, and any may call Close.
//
// A Reader has at most its window of bytes in flight or buffered, unless a single message is larger.
type Reader struct {
	log      ReadSource
	conn     *wire.Conn
	consumer string
	next     string // subject for pull requests
	window   int    // bytes
	segment  int    // bytes after which a segment is full
	watchdog *time.Timer
	wake     sys.Signal
	closing  sync.Once

	borrowed *segment // last result of Next; owned by the caller's goroutine
	form     form     // owned by the caller's goroutine

	mu           sync.Mutex // guards the fields below
	pulls        [pulls]pull
	quota        int        // bytes of one request
	full         []*segment // oldest first
	filling      *segment
	free         []*segment
	buffered     int    // bytes in full, filling and lent
	consumerSeq  uint64 // of the last delivery
	streamSeq    uint64
	pending      uint64 // entries remaining after the last delivery
	received     uint64 // messages received from the server
	lastReceived uint64 // received at the watchdog's last check
	missed       int    // heartbeats
	noResponders int    // requests that had no responders
	broker       string // hosts the consumer
	waiting      bool   // Next wants to be woken
	err          error  // why the Reader has stopped
}

// OpenReader opens a Reader at from, or at the first retained offset after it. It returns ErrBeyondEnd if from is after the
// next offset to be written. window is in bytes.
func OpenReader(ctx context.Context, log ReadSource, from geo.Offset, window int) (*Reader, error) {
	if _, err := log.checkStart(ctx, from); err != nil {
		return nil, err
	}
	r, err := newReader(ctx, log, from, window)
	if err != nil {
		return nil, fmt.Errorf("read %s from %d: %w", log.ID, from, err)
	}
	return r, nil
}

// checkStart returns the log's last offset, or ErrBeyondEnd if reading cannot start at from.
func (r ReadSource) checkStart(ctx context.Context, from geo.Offset) (geo.Offset, error) {
	end, err := r.End(ctx)
	if err == nil && (from == 0 || from > end+1) {
		err = fmt.Errorf("read %s from %d: %w: it ends at %d", r.ID, from, ErrBeyondEnd, end)
	}
	return end, err
}

func newReader(ctx context.Context, log ReadSource, from geo.Offset, window int) (*Reader, error) {
	consumer, err := createConsumer(ctx, log, from)
	if err != nil {
		return nil, err
	}
	conn, err := log.Dial(ctx, "geomq reader "+log.ID.Stream())
	if err != nil {
		removeConsumer(log, consumer.Name)
		return nil, err
	}
	r := &Reader{
		log: log, conn: conn, consumer: consumer.Name, window: window, segment: max(window/(2*pulls), 1),
		next:      jsapi.RawPrefix + jsapi.NextEndpoint + log.ID.Stream() + "." + consumer.Name,
		quota:     max(window/pulls, log.MaxMessage),
		wake:      sys.NewSignal(),
		filling:   &segment{},
		streamSeq: uint64(from) - 1,
		pending:   consumer.NumPending,
		form:      form{log: log},
	}
	if consumer.Cluster != nil {
		r.broker = consumer.Cluster.Leader
	}
	if err = r.form.refresh(ctx); err == nil {
		err = r.begin()
	}
	if err != nil {
		conn.Close()
		removeConsumer(log, consumer.Name)
		return nil, err
	}
	return r, nil
}

func createConsumer(ctx context.Context, log ReadSource, from geo.Offset) (*server.ConsumerInfo, error) {
	stream := log.ID.Stream()
	request := server.CreateConsumerRequest{Stream: stream, Config: server.ConsumerConfig{
		Description:   jsapi.ReaderDescription,
		DeliverPolicy: server.DeliverByStartSequence, OptStartSeq: uint64(from),
		AckPolicy: server.AckNone, ReplayPolicy: server.ReplayInstant,
		Replicas: 1, MemoryStorage: true, InactiveThreshold: jsapi.ConsumerExpires,
	}}
	var response server.JSApiConsumerCreateResponse
	if err := log.API.Call(ctx, "CONSUMER.CREATE."+stream, request, &response); err != nil {
		return nil, err
	}
	return response.ConsumerInfo, nil
}

// removeConsumer does not wait for a response, since an abandoned consumer expires. It avoids the Reader's connection,
// because the server drops unread input if that is closed with entries in flight.
func removeConsumer(log ReadSource, name string) {
	_ = log.API.Conn.Publish(jsapi.EndpointSubject("CONSUMER.DELETE."+log.ID.Stream()+"."+name), nil)
}

func (r *Reader) begin() error {
	inbox := jsapi.NewInbox()
	for i := range r.pulls {
		p := &r.pulls[i]
		p.reader, p.inbox = r, inbox+"."+strconv.Itoa(i)
		if _, err := r.conn.Subscribe(p.inbox, p.handle); err != nil {
			return err
		}
	}
	if !r.log.API.Standalone {
		if _, err := r.conn.Subscribe(server.JSAdvisoryConsumerLeaderElectedPre+"."+r.log.ID.Stream()+"."+r.consumer, r.onLeaderElected); err != nil {
			return err
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.watchdog = time.AfterFunc(heartbeat, r.watch)
	r.renew()
	return r.err
}

// Next waits for entries and returns those that have arrived, up to an eighth of the window. They are valid until the
// next call of Next, TryNext or Close. An error of ctx leaves the Reader usable. After ErrReadGap, ErrSilent,
// ErrReader, entry.ErrStored or ErrClosed, open a new Reader after the last entry received.
func (r *Reader) Next(ctx context.Context) ([]entry.Entry, error) {
	for {
		entries, err := r.TryNext()
		if len(entries) > 0 || err != nil {
			return entries, err
		}
		select {
		case <-r.wake:
		case <-r.conn.Done():
			r.lost()
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// TryNext is like Next, but returns no entries instead of waiting. It queries the server if an origin's newest entries
// may have been restored.
func (r *Reader) TryNext() ([]entry.Entry, error) {
	got, err := r.swap()
	if got == nil {
		return nil, err
	}
	entries, err := got.canonical(&r.form)
	if err == nil {
		return entries, nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.fail(err)
	if len(entries) == 0 {
		return nil, r.err
	}
	return entries, nil
}

// NextStored is like Next, but returns no entries instead of waiting for some to be written.
func (r *Reader) NextStored(ctx context.Context) ([]entry.Entry, error) {
	r.mu.Lock()
	pending, next := r.pending, r.streamSeq+1 // before TryNext, which then returns all earlier deliveries
	r.mu.Unlock()
	if entries, err := r.TryNext(); len(entries) > 0 || err != nil {
		return entries, err
	}
	if pending == 0 && r.log.API.Standalone {
		return nil, nil
	}
	if pending == 0 {
		// The consumer may be on a follower that has not applied the newest entries. Only the leader answers this request.
		err := r.log.API.Read(ctx, "STREAM.MSG.GET."+r.log.ID.Stream(), server.JSApiMsgGetRequest{Seq: next, NextFor: ">"}, nil)
		if jsapi.HasCode(err, jsapi.CodeNoMessage) {
			return nil, nil
		}
		if err != nil {
			return nil, fmt.Errorf("read %s from %d: %w", r.log.ID, next, err)
		}
	}
	return r.Next(ctx)
}

// Pending returns the number of entries that followed the last delivery when it was sent. Initially it is the backlog
// at the time of Open.
func (r *Reader) Pending() uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.pending
}

// fail stops the Reader after the buffered entries. The caller must hold r.mu.
func (r *Reader) fail(err error) {
	if r.err == nil {
		r.err = fmt.Errorf("read %s: %w", r.log.ID, err)
	}
	r.notify()
}

func (r *Reader) lost() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.fail(fmt.Errorf("%w: %w", ErrReader, r.conn.Err()))
}

// watch fails the Reader if the server misses heartbeats while a request is open.
func (r *Reader) watch() {
	r.mu.Lock()
	defer r.mu.Unlock()
	pullOpen := false
	for i := range r.pulls {
		pullOpen = pullOpen || r.pulls[i].open
	}
	r.missed++
	if r.received != r.lastReceived || !pullOpen {
		r.lastReceived, r.missed = r.received, 0
	}
	if r.missed > maxMissed {
		r.fail(fmt.Errorf("%w: missed %d heartbeats of %v", jsapi.ErrSilent, maxMissed, heartbeat))
	}
	if r.err == nil {
		r.watchdog.Reset(heartbeat)
	}
}

// Close stops the Reader and deletes its consumer. Next returns the buffered entries and then ErrClosed.
func (r *Reader) Close() error {
	r.closing.Do(func() {
		r.mu.Lock()
		r.fail(jsapi.ErrClosed)
		r.watchdog.Stop()
		r.mu.Unlock()
		r.conn.Close()
		removeConsumer(r.log, r.consumer)
	})
	return nil
}
