package reading

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/jsapi"
	"geomq/broker/wire"
	"geomq/geo"
	"geomq/geo/entry"
)

// Log is what has to be known of a CommitLog to read it.
type Log struct {
	ID geo.CommitLog
	// Replica says that all entries are stored as a replica stores them. Of an origin those
	// are that Escaped names.
	Replica bool
	API     *jsapi.Client
	// Dial opens a connection for a Reader of its own.
	Dial func(ctx context.Context, name string) (*wire.Conn, error)
	// MaxMessage is how many bytes a message counts at most.
	MaxMessage int
	// End is the newest offset.
	End     func(ctx context.Context) (geo.Offset, error)
	Escaped func(ctx context.Context) (geo.Ranges, error)
}

// Reader delivers a CommitLog's entries in order, in canonical form whichever
// role the log has here. One goroutine calls Next and TryNext; Close may come
// from any.
//
// However far behind it is, a Reader has at most its window of bytes under way
// and in memory, unless a single message is larger.
type Reader struct {
	log      Log
	conn     *wire.Conn
	consumer string
	next     string // subject to ask for more
	window   int    // bytes
	segment  int    // bytes after which a segment is full
	watchdog *time.Timer
	wake     chan struct{} // capacity 1
	closing  sync.Once

	lent *segment // what Next returned last; of its caller's goroutine
	form form     // of that goroutine too

	mu          sync.Mutex // guards what follows
	pulls       [pulls]pull
	quota       int        // bytes of one request
	full        []*segment // oldest first
	filling     *segment
	free        []*segment
	buffered    int    // bytes in full, filling and lent
	consumerSeq uint64 // of the last delivery
	streamSeq   uint64
	pending     uint64 // entries the server still had behind the last delivery
	signs       uint64 // of life from the server
	lastSigns   uint64 // at the watchdog's last look
	missed      int    // heartbeats
	unheard     int    // requests that met nobody
	broker      string // that has the consumer
	waiting     bool   // Next wants to be woken
	err         error  // why nothing more is coming
}

// Open opens a Reader that begins at from, or at the first offset behind it that
// is kept. An offset behind the next one to be written is refused with
// ErrBeyondEnd. window is in bytes.
func Open(ctx context.Context, log Log, from geo.Offset, window int) (*Reader, error) {
	end, err := log.End(ctx)
	if err != nil {
		return nil, err
	}
	if from == 0 || from > end+1 {
		return nil, fmt.Errorf("read %s from %d: %w: it ends at %d", log.ID, from, ErrBeyondEnd, end)
	}
	r, err := newReader(ctx, log, from, window)
	if err != nil {
		return nil, fmt.Errorf("read %s from %d: %w", log.ID, from, err)
	}
	return r, nil
}

func newReader(ctx context.Context, log Log, from geo.Offset, window int) (*Reader, error) {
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
		wake:      make(chan struct{}, 1),
		filling:   &segment{},
		streamSeq: uint64(from) - 1,
		pending:   consumer.NumPending,
		form:      form{log: log},
	}
	if consumer.Cluster != nil {
		r.broker = consumer.Cluster.Leader
	}
	if err = r.form.learn(ctx); err == nil {
		err = r.begin()
	}
	if err != nil {
		conn.Close()
		removeConsumer(log, consumer.Name)
		return nil, err
	}
	return r, nil
}

func createConsumer(ctx context.Context, log Log, from geo.Offset) (*server.ConsumerInfo, error) {
	stream := log.ID.Stream()
	request := server.CreateConsumerRequest{Stream: stream, Config: server.ConsumerConfig{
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

// removeConsumer waits for no answer: one that stays behind expires by itself. It does not go by the Reader's own
// connection: where that ends with entries under way, the server drops what it has yet to read.
func removeConsumer(log Log, name string) {
	_ = log.API.Conn.Publish(jsapi.EndpointSubject("CONSUMER.DELETE."+log.ID.Stream()+"."+name), nil)
}

func (r *Reader) begin() error {
	inbox := jsapi.NewInbox()
	for i := range r.pulls {
		p := &r.pulls[i]
		p.reader, p.inbox = r, inbox+"."+strconv.Itoa(i)
		if _, err := r.conn.Subscribe(p.inbox, p.on); err != nil {
			return err
		}
	}
	if !r.log.API.Alone {
		if _, err := r.conn.Subscribe(server.JSAdvisoryConsumerLeaderElectedPre+"."+r.log.ID.Stream()+"."+r.consumer, r.led); err != nil {
			return err
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.watchdog = time.AfterFunc(heartbeat, r.watch)
	r.ask()
	return r.err
}

// Next waits for entries and returns those that have arrived, at most an eighth
// of the window at once. They stay valid until the following Next, TryNext or
// Close. After an error (ErrReadGap, ErrSilent, ErrReader, entry.ErrStored,
// ErrClosed, or ctx's, which alone doesn't end the Reader) the caller opens
// another Reader behind the last entry it got.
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

// TryNext is Next without waiting: it returns nothing if nothing has arrived.
// Where an origin's newest entries may have been pulled back, it asks the server.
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
	if pending == 0 && r.log.API.Alone {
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

// Pending is the number of entries that the stream held behind the last one that
// arrived, at the time when it was sent; at first, those to be read when the
// Reader was opened.
func (r *Reader) Pending() uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.pending
}

// fail ends the Reader behind what has arrived. Needs the lock.
func (r *Reader) fail(err error) {
	if r.err == nil {
		r.err = fmt.Errorf("read %s: %w", r.log.ID, err)
	}
	r.ring()
}

func (r *Reader) lost() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.fail(fmt.Errorf("%w: %w", ErrReader, r.conn.Err()))
}

// watch looks every heartbeat whether the server has said anything while it owes
// something.
func (r *Reader) watch() {
	r.mu.Lock()
	defer r.mu.Unlock()
	owes := false
	for i := range r.pulls {
		owes = owes || r.pulls[i].open
	}
	if r.missed++; r.signs != r.lastSigns || !owes {
		r.lastSigns, r.missed = r.signs, 0
	}
	if r.missed > patience {
		r.fail(fmt.Errorf("%w: %d heartbeats of %v are missing", jsapi.ErrSilent, patience, heartbeat))
	}
	if r.err == nil {
		r.watchdog.Reset(heartbeat)
	}
}

// Close ends the Reader and takes its consumer away. A Next that waits returns
// ErrClosed, once it has returned what arrived before.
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
