package storage

import (
	"context"
	"crypto/rand"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/streams"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/private"
	"geomq/broker/server/wire"
	"geomq/geo"
	"geomq/geo/entry"
)

const (
	// ackTimeout is how long an Appender waits for any progress.
	ackTimeout = 5 * time.Second
	// beginTimeout limits the setup before the first entry is sent. A server opens concurrent Appenders one at a time.
	beginTimeout = 60 * time.Second
)

// AppendTarget holds the dependencies for writing a CommitLog.
type AppendTarget struct {
	*Ingest
	// Dial opens a dedicated connection for an Appender.
	Dial func(ctx context.Context, name string) (*wire.Conn, error)
	// Server returns the running server, which is called directly where possible. If it returns nil, all entries are
	// sent over a connection.
	Server func() *server.Server
	// Owner is shared by all Appenders of the log.
	Owner *Owner
	// Standalone is set for a replica on a standalone server.
	Standalone bool
	// MaxMessage is the maximum message size in bytes.
	MaxMessage int
	// Flusher returns the group-commit flusher, or nil if the Appender need not flush.
	Flusher func() *private.Flusher
	// RemoveFillers purges the log's fillers, leaving holes.
	RemoveFillers func(context.Context) error
}

// AppenderConfig describes an Appender.
type AppenderConfig struct {
	// Last is the replica's last offset. The first entry gets Last + 1.
	Last geo.Offset
	// Window limits the bytes in flight. The default is 4 MiB, and the minimum is four times the maximum message size.
	Window int
	// OnApplied is called with the newest applied offset, in order, from the ack reader's goroutine or from Append. It
	// must not block or call the Appender.
	OnApplied func(geo.Offset)
}

// Appender writes a replica or a fenced origin. Every entry carries the expected previous offset, so only the next
// offset can be stored, even if entries are lost, duplicated or written by others.
type Appender struct {
	log       *AppendTarget
	inbox     string
	token     string // makes batch ids unique in the stream
	window    int
	onApplied func(geo.Offset)

	sending    sync.Mutex // serializes Append and Skip; guards the fields below
	conn       *wire.Conn // nil before the first entry; written with mu also held
	ingest     string     // subject prefix
	next       geo.Offset
	through    geo.Offset       // last offset for which the stored format was announced
	open       *batch           // the batch being filled; nil if the next entry starts one
	opened     uint64           // number of batches started
	writer     *private.Writer  // set by begin; nil if entries are sent over the connection
	replicated bool             // writer proposes entries to a Raft group
	sync       *private.Flusher // set once by begin; nil if the server flushes
	subject    []byte           // scratch
	header     []byte

	inFlight

	notifyMu sync.Mutex // held while OnApplied runs; guards notified
	notified geo.Offset

	watcher sync.WaitGroup
	closing sync.Once
}

// OpenAppender opens an Appender for a replica, or for a fenced origin whose offsets BeginRestore has announced. The log must
// end at cfg.Last. If it does not, the first entry fails with jsapi.ErrFenced. Another open Appender of the same
// replica may also fail with that error. It removes fillers left by a crash. The Appender connects only when it has
// an entry to write.
func OpenAppender(ctx context.Context, l *AppendTarget, cfg AppenderConfig) (*Appender, error) {
	through, err := l.writable(ctx, cfg.Last)
	if err == nil {
		err = l.RemoveFillers(ctx)
	}
	if err != nil {
		return nil, fmt.Errorf("append to %s: %w", l.ID, err)
	}
	a := newAppender(l, cfg)
	a.through = through
	return a, nil
}

// begin connects and resolves the ingest subject. It is deferred until the first entry because most links are usually
// idle, and taking over a subject writes to disk. The caller must hold a.sending.
func (a *Appender) begin(ctx context.Context) error {
	if err := a.Err(); a.conn != nil || err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, beginTimeout)
	defer cancel()
	a.watcher.Go(func() { // Close must not wait for the server
		select {
		case <-a.done:
			cancel()
		case <-ctx.Done():
		}
	})
	conn, err := a.log.Dial(ctx, "geomq appender "+a.log.ID.Stream())
	if err != nil {
		return err
	}
	if err = a.findIngest(ctx); err == nil {
		a.sync = a.log.Flusher()
		_, err = conn.Subscribe(a.inbox+".>", a.onResponse)
	}
	if err == nil && a.replicated { // proposals bypass the connection, so an ack could precede the subscription
		err = conn.Ping(ctx)
	}
	if err == nil {
		err = a.use(conn)
	}
	if err != nil {
		conn.Close()
	}
	return err
}

// use adopts conn unless the Appender has failed. The caller must hold a.sending.
func (a *Appender) use(conn *wire.Conn) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.err != nil {
		return a.err
	}
	a.conn = conn
	a.watcher.Go(func() {
		<-conn.Done()
		a.fail(fmt.Errorf("%w: connection lost: %w", jsapi.ErrRefused, conn.Err()))
	})
	return nil
}

// findIngest resolves the ingest subject. For a standalone replica it also verifies the log's last offset.
func (a *Appender) findIngest(ctx context.Context) (err error) {
	a.log.Owner.take(a)
	a.writer = a.log.writer()
	a.replicated = a.writer != nil && a.writer.Replicated()
	if !a.log.Standalone {
		a.ingest, err = a.log.Prefix(ctx)
		return err
	}
	var end geo.Offset
	a.ingest, end, err = a.log.TakeOver(ctx)
	if err == nil && end != a.applied {
		return &jsapi.FencedError{Stream: a.log.ID.Stream(), Offset: a.next, Last: end}
	}
	return err
}

// writable returns the last offset that an Appender may write after last.
func (t *AppendTarget) writable(ctx context.Context, last geo.Offset) (through geo.Offset, err error) {
	if t.Replica {
		return ^geo.Offset(0), nil
	}
	info, err := t.Info(ctx)
	if err != nil {
		return 0, err
	}
	return streams.WritableThrough(&info.Config, last)
}

func newAppender(l *AppendTarget, cfg AppenderConfig) *Appender {
	if cfg.Window <= 0 {
		cfg.Window = 4 << 20
	}
	if cfg.OnApplied == nil {
		cfg.OnApplied = func(geo.Offset) {}
	}
	a := &Appender{
		log: l, inbox: jsapi.NewInbox(), token: rand.Text(),
		onApplied: cfg.OnApplied,
		window:    max(cfg.Window, batchShare*(l.MaxMessage)),
		next:      cfg.Last + 1, notified: cfg.Last,
		inFlight: inFlight{id: l.ID, applied: cfg.Last, done: make(chan struct{})},
	}
	a.changed.L = &a.mu
	// The timer is created here and only reset later, so it is never nil.
	a.watchdog = time.AfterFunc(time.Hour, a.watch)
	a.watchdog.Stop()
	return a
}

// Append sends entries, which the caller may reuse after it returns. It blocks while the window is full or, for direct
// writes, until the entries are applied. Nothing is sent if the offsets do not continue the previous ones consecutively
// (*SequenceError) or, for a fenced origin, were not announced (streams.ErrRole).
//
// Any other error, including that of ctx, is fatal to the Appender. Some entries may have been written, so
// resynchronise from Extent.
func (a *Appender) Append(ctx context.Context, entries []entry.Entry) error {
	a.sending.Lock()
	defer a.sending.Unlock()
	for i := range entries {
		if want := a.next + geo.Offset(i); entries[i].Offset != want {
			return &SequenceError{Stream: a.log.ID.Stream(), Want: want, Got: entries[i].Offset}
		}
	}
	if end := a.next + geo.Offset(len(entries)) - 1; len(entries) > 0 && end > a.through {
		return fmt.Errorf("append to %s: %w: offset %d was not announced by BeginRestore, only up to %d is", a.log.ID, streams.ErrRole, end, a.through)
	}
	stop := context.AfterFunc(ctx, func() { a.fail(context.Cause(ctx)) })
	defer stop()
	if len(entries) == 0 {
		return nil
	}
	if err := a.begin(ctx); err != nil {
		return a.fail(err)
	}
	var err error
	switch {
	case a.writer == nil:
		err = a.publishAll(entries)
	case a.replicated:
		err = a.propose(entries)
	default:
		err = a.write(entries)
	}
	if err != nil {
		return a.fail(err)
	}
	return nil
}

// Settle waits until all entries are applied. Any error other than that of ctx is fatal to the Appender.
func (a *Appender) Settle(ctx context.Context) error {
	stop := context.AfterFunc(ctx, func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.changed.Broadcast()
	})
	defer stop()
	return a.drain(ctx)
}

// Close stops the Appender and waits for its goroutines. Entries in flight may or may not be applied, so call Settle
// first. OnApplied is not called after Close.
func (a *Appender) Close() error {
	a.closing.Do(func() {
		a.fail(jsapi.ErrClosed)
		a.disconnect()   // unblocks a sender
		a.sending.Lock() // waits for begin
		defer a.sending.Unlock()
		a.watcher.Wait()
		a.sync.End()
	})
	return nil
}

func (a *Appender) disconnect() {
	a.mu.Lock()
	conn := a.conn
	a.mu.Unlock()
	if conn != nil {
		conn.Close()
	}
}
