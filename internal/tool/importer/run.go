package importer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/client"
	"geomq/geo"
)

// Run imports cfg.Input and blocks until it is done. The Result is valid even if there is an error. If nothing was
// published, the error wraps ErrConfig, client.ErrUnreachable, client.ErrNoLog, ErrLog or ErrInput; otherwise it is a
// *Stopped. When ctx ends, Run waits up to two seconds for lines in flight.
func Run(ctx context.Context, cfg Config) (Result, error) {
	begin := time.Now()
	if err := cfg.validate(); err != nil {
		return Result{}, err
	}
	r := &run{cfg: cfg, flight: newFlight(), started: begin}
	r.replies, r.dialled = make(chan reply, replyBuffer), make(chan dialResult, 1)
	r.recovery = recovery{stallTimeout: cfg.Patience, ackWait: cfg.AckWait}
	r.result = Result{Skipped: map[Cause]int{}, NextLine: cfg.FromLine}
	err := r.execute(ctx)
	r.result.Elapsed = time.Since(begin)
	return r.result, err
}

// maxComparedSubjects is the number of already imported lines whose subject is compared. A sample is enough, because a
// different topic or key changes almost all subjects.
const maxComparedSubjects = 1000

// dialResult is a new connection and its target log, or an error.
type dialResult struct {
	publishConn *publishConn
	target      target
	err         error
}

// run is the state of one call of Run, owned by the calling goroutine.
type run struct {
	cfg Config
	// control is used to query and search the log. publishConn is used for publishing, and is nil while disconnected.
	control     *nats.Conn
	js          jetstream.JetStream
	publishConn *publishConn
	replies     chan reply
	// dialled receives the new connection while dialling is set.
	dialled  chan dialResult
	dialling bool
	// batching is set if some of the outstanding lines may be in a batch.
	batching bool

	target           target
	input            *input
	id               identity
	imported         lineSet
	importedSubjects map[int]string // a sample, by line
	flight           *flight
	recovery         recovery
	result           Result
	acks             *ackLog

	records <-chan []record
	parser  *parser
	backlog []record // read and not in flight yet
	taken   int      // the last line that left the backlog
	// end is the log's highest known offset. It is meaningless with several queues.
	end geo.Offset
	// stopped is the line at which policy Stop ended the run, or 0.
	stopped int
	// halt ends the run once all lines in flight are settled. quit ends it by deadline at the latest.
	halt, quit error
	deadline   time.Time

	started, publishing, reported time.Time
}

func (r *run) execute(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if err := r.connect(); err != nil {
		return err
	}
	defer r.disconnect()
	var err error
	if r.target, err = findTarget(ctx, r.control, r.js, &r.cfg); err != nil {
		return err
	}
	r.result.Stream = r.target.name
	for _, end := range r.target.queues {
		r.end = max(r.end, end)
	}
	if r.input, err = openInput(ctx, r.cfg.Input, r.cfg.Dedupe); err != nil {
		return err
	}
	defer r.input.close()
	if err := r.identify(ctx); err != nil {
		return err
	}
	return r.transfer(ctx)
}

func (r *run) connect() error {
	var err error
	if r.control, err = client.Connect(r.cfg.URL, "geomq import control", r.cfg.Options...); err != nil {
		return err
	}
	if r.js, err = jetstream.New(r.control); err == nil {
		r.publishConn, err = dial(&r.cfg, r.cfg.URL, r.replies)
	}
	if err != nil {
		r.control.Close()
	}
	return err
}

func (r *run) disconnect() {
	if r.dialling {
		(<-r.dialled).publishConn.close()
	}
	r.publishConn.close()
	r.control.Close()
}

// identify chooses the run's IDs and, with Dedupe, finds the lines that the log already has.
func (r *run) identify(ctx context.Context) error {
	if !r.cfg.Dedupe {
		r.id = newIdentity()
		return nil
	}
	content, err := r.input.open()
	if err != nil {
		return err
	}
	id, alias, err := digest(ctx, content, func() { r.report(Reading, r.input.read.Load(), r.input.size) })
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err != nil && (r.input.failure != nil || errors.Is(err, ErrFormat)) {
		return unreadable(err)
	}
	r.id = id
	r.imported = lineSet{}
	r.importedSubjects = map[int]string{}
	for queue := range r.target.queues {
		l := lookup{
			js: r.js, stream: queue, id: id, alias: alias, idleTimeout: r.cfg.Patience,
			found: func(line int, _ geo.Offset, subject string) {
				r.imported.add(line)
				if len(r.importedSubjects) < maxComparedSubjects {
					r.importedSubjects[line] = subject
				}
			},
			progress: func(at, end geo.Offset) { r.report(Searching, int64(at), int64(end)) },
		}
		if err := l.run(ctx); err != nil {
			return err
		}
	}
	return nil
}

// unreadable wraps an error that prevents importing any of the input.
func unreadable(err error) error {
	if errors.Is(err, ErrFormat) {
		return err
	}
	return fmt.Errorf("%w: %w", ErrInput, err)
}

// transfer starts the parser, publishes, and waits for the parser to end.
func (r *run) transfer(ctx context.Context) error {
	content, err := r.input.open()
	if err != nil {
		return err
	}
	pieces, err := split(content, r.target.limit, &r.cfg)
	if err != nil {
		return unreadable(err)
	}
	r.parser = &parser{
		in: r.input, split: pieces,
		topic: r.cfg.Topic, key: r.cfg.Key, from: r.cfg.FromLine, imported: r.imported, importedSubjects: r.importedSubjects,
		out: make(chan []record, 2),
	}
	r.records = r.parser.out
	r.taken = r.cfg.FromLine - 1
	r.publishing = time.Now()
	inner, cancel := context.WithCancel(ctx)
	go r.parser.run(inner)
	defer func() {
		cancel()
		for range r.parser.out {
		}
	}()
	r.acks = newAckLog(r.cfg.AckLog)
	err = r.publish(ctx)
	r.finish()
	if err == io.EOF {
		return nil
	}
	return &Stopped{Err: err, Acknowledged: r.result.Acknowledged(), NextLine: r.result.NextLine, Dedupe: r.cfg.Dedupe}
}

func (r *run) finish() {
	r.result.NextLine = r.taken + 1
	if p := r.flight.first(); p != nil {
		r.result.NextLine = p.line
	}
	if r.stopped > 0 {
		r.result.NextLine = min(r.result.NextLine, r.stopped)
	}
	r.reported = time.Time{}
	r.report(Publishing, r.input.read.Load(), r.input.size)
}
