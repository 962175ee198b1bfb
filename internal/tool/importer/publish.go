package importer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/internal/logbatch"
)

const (
	// tick is the interval at which timeouts are checked.
	tick = 20 * time.Millisecond
	// cancelGracePeriod is how long a cancelled run waits for lines in flight.
	cancelGracePeriod = 2 * time.Second
	// progressInterval is the minimum time between calls of Config.Progress.
	progressInterval = 100 * time.Millisecond
)

// publish is the main loop of a run. It returns io.EOF at the end of the input.
func (r *run) publish(ctx context.Context) error {
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	done := ctx.Done()
	for {
		if err := r.advance(ctx); err != nil {
			return err
		}
		select {
		case <-done:
			done = nil // advance handles the cancellation
		case batch, ok := <-r.nextRecords():
			r.receive(batch, ok)
		case a := <-r.replies:
			if err := r.take(ctx, a); err != nil {
				return err
			}
		case err := <-r.publishConn.losses():
			if p := r.flight.first(); p != nil && errors.Is(err, ErrLog) {
				if denied := r.checkRight(ctx, p); denied != nil {
					return denied
				}
			}
			if errors.Is(err, ErrLog) && r.result.Acknowledged() == 0 {
				return err // never permitted; after a success, the broker may just be recovering
			}
			r.cfg.Logger.Info("import interrupted", "log", r.target.name, "reason", err)
			r.recovery.lost(time.Now(), err)
		case d := <-r.dialled:
			r.publishConn, r.dialling = d.publishConn, false
			if d.err == nil {
				r.move(d.target)
			}
			r.recovery.dialled(time.Now(), d.err)
		case <-ticker.C:
			r.report(Publishing, r.input.read.Load(), r.input.size)
		}
	}
}

// nextRecords returns the channel of parsed lines, or nil while no more are needed.
func (r *run) nextRecords() <-chan []record {
	if len(r.backlog) > 0 || r.halt != nil || r.quit != nil || r.recovery.stage != flowing {
		return nil
	}
	return r.records
}

// receive handles a batch, or the end of the input.
func (r *run) receive(batch []record, ok bool) {
	if ok {
		r.backlog = batch
		return
	}
	r.records = nil
	r.halt = r.parser.err
	if r.halt == nil {
		r.halt = io.EOF
	}
}

// advance does all work that does not block. An error ends the run.
func (r *run) advance(ctx context.Context) error {
	if r.quit == nil && ctx.Err() != nil {
		r.quit, r.deadline = ctx.Err(), time.Now().Add(cancelGracePeriod)
	}
	if r.quit != nil {
		if r.flight.outstanding == 0 || r.recovery.stage != flowing || time.Now().After(r.deadline) {
			return r.quit
		}
		return nil
	}
	r.fill()
	if r.halt != nil && len(r.backlog) == 0 && r.flight.len() == 0 {
		return r.halt
	}
	for {
		again, err := r.act(ctx)
		if err != nil || !again {
			return err
		}
	}
}

// act executes one decision of recovery, and reports whether to ask for another.
func (r *run) act(ctx context.Context) (again bool, err error) {
	now := time.Now()
	switch r.recovery.decide(r.view(now)) {
	case send:
		r.sendAll()
		return false, nil
	case rewind:
		if r.target.keyless {
			r.flight.requireSearch()
		}
		r.flight.rewind()
	case sendOne:
		r.sendNext(now)
	case search:
		r.search(ctx)
	case disconnect:
		r.publishConn.close()
	case reconnect:
		r.dial(ctx)
	case abort:
		return false, fmt.Errorf("%w for %s with %s: %w", ErrStalled, r.cfg.Patience, r.target.name, r.recovery.reason)
	default:
		return false, nil
	}
	return ctx.Err() == nil, nil
}

func (r *run) view(now time.Time) view {
	return view{
		now: now, connected: r.publishConn.connected(), dialling: r.dialling,
		outstanding: r.flight.outstanding, open: r.flight.len(),
		needsSearch: r.flight.needsSearch(now.Add(-r.target.window / 2)),
	}
}

// dial replaces a broken connection. It tries all known servers of the cluster, and then Config.Find.
func (r *run) dial(ctx context.Context) {
	url := strings.Join(append([]string{r.cfg.URL}, r.control.DiscoveredServers()...), ",")
	r.publishConn.close()
	r.publishConn, r.dialling = nil, true
	log := r.target.name
	go func() {
		w, err := dial(&r.cfg, url, r.replies)
		if err != nil && r.cfg.Find != nil {
			if now, lost := r.cfg.Find(ctx); lost == nil {
				w, err = r.dialRelocated(now)
			}
		}
		d := dialResult{publishConn: w, err: err}
		if err == nil {
			d.target, d.err = w.target(ctx, &r.cfg)
		}
		if d.err == nil && !sameLog(d.target.name, log) {
			d.err = fmt.Errorf("%w: %s is now routed to %s, not to %s", ErrLog, r.cfg.Topic, d.target.name, log)
		}
		if d.err != nil {
			w.close()
			d.publishConn = nil
		}
		r.dialled <- d
	}()
}

// dialRelocated connects to a new URL, and points the control connection to it too.
func (r *run) dialRelocated(url string) (*publishConn, error) {
	if err := r.control.SetServerPool(strings.Split(url, ",")); err != nil {
		return nil, err
	}
	return dial(&r.cfg, url, r.replies)
}

// fill moves lines from the backlog into the window, and counts those that are not to be sent.
func (r *run) fill() {
	for len(r.backlog) > 0 && r.flight.len() < r.cfg.Window && r.flight.bytes < r.cfg.WindowBytes {
		rec := &r.backlog[0]
		if rec.fault != nil && (r.cfg.OnError == Stop || rec.fault.Cause == NotUTF8) {
			r.stopAt(*rec.fault)
			return
		}
		r.admit(rec)
		r.taken = rec.line
		r.backlog = r.backlog[1:]
	}
}

func (r *run) admit(rec *record) {
	switch {
	case rec.fault != nil:
		r.result.fault(*rec.fault, r.cfg.MaxReports)
	case rec.blank:
		r.result.Lines++
		r.result.Blank++
	case rec.imported:
		r.result.Lines++
		r.result.AlreadyThere++
		if r.result.Moved == nil {
			r.result.Moved = rec.moved
		}
	default:
		r.flight.add(rec.line, rec.subject, rec.body).key = rec.key
	}
}

// stopAt ends the run at a malformed line, once all earlier lines are settled.
func (r *run) stopAt(f Fault) {
	r.result.fault(f, r.cfg.MaxReports)
	r.backlog = nil
	r.records = nil
	r.stopped = f.Line
	r.halt = fmt.Errorf("%w: %s", ErrLine, f)
	if f.Cause == NotUTF8 {
		r.halt = fmt.Errorf("%w: %s: %w", ErrFormat, f, errNotText)
	}
}

// sendAll sends lines until none is left or the next one has to wait.
func (r *run) sendAll() {
	for {
		now := time.Now()
		p := r.sendable(now)
		if p == nil {
			return
		}
		r.batching = r.batching && r.flight.outstanding > 0
		worthwhile := r.batching || (r.flight.unsent() >= logbatch.MinMessages && len(p.body) <= logbatch.MaxBody)
		if worthwhile && r.target.isLog() && r.publishConn.batches.Enabled() {
			sent, err := r.sendBatch(p, now)
			if err != nil {
				r.recovery.lost(now, err)
				return
			}
			if sent {
				continue
			}
		}
		if r.batching || !r.sendNext(now) { // a single publish could overtake a batch
			return
		}
	}
}

// sendable returns the next line, or nil if there is none or it needs a search.
func (r *run) sendable(now time.Time) *pendingLine {
	if r.flight.needsSearch(now.Add(-r.target.window / 2)) {
		return nil
	}
	return r.flight.peek()
}

// sendBatch sends the next lines. It reports false if the first is too large for a batch.
func (r *run) sendBatch(first *pendingLine, now time.Time) (sent bool, err error) {
	lines := 0
	for p := first; p != nil && p.serial == first.serial+int64(lines); p = r.sendable(now) {
		if !r.publishConn.batches.Add(p.subject, r.headerOf(p), p.body) {
			break
		}
		r.markSent(p, now)
		lines++
	}
	if lines == 0 {
		return false, nil
	}
	r.batching = true
	return true, r.publishConn.sendBatch(r.flight.attempt, first.serial, lines)
}

func (r *run) headerOf(p *pendingLine) nats.Header {
	return headerOf(p, r.id.of(p.line), r.target.keyHeader)
}

func (r *run) markSent(p *pendingLine, now time.Time) {
	if r.flight.outstanding == 0 {
		r.recovery.started(now)
	}
	if p.sends > 0 {
		r.result.Resent++
	}
	r.flight.sent(now, r.end)
}

// sendNext sends one line, and reports whether it could.
func (r *run) sendNext(now time.Time) bool {
	p := r.flight.peek()
	if p == nil {
		return false
	}
	r.markSent(p, now)
	switch err := r.publishConn.send(p, r.flight.attempt, r.headerOf(p)); {
	case err == nil:
		return true
	case isPermanentRejection(err):
		r.refused(p, err)
		return true
	default:
		r.recovery.lost(now, err)
		return false
	}
}

// search settles the lines in flight that the current log or a previous one already has.
func (r *run) search(ctx context.Context) {
	at := time.Now()
	r.cfg.Logger.Info("searching the log for unacknowledged lines", "log", r.target.name)
	for queue := range r.target.queues {
		if err := r.searchIn(ctx, queue, r.from(queue)); err != nil {
			r.recovery.failed(time.Now(), err)
			return
		}
	}
	for queue, last := range r.target.previous {
		err := r.searchIn(ctx, queue, last+1)
		if err != nil && !errors.Is(err, jetstream.ErrStreamNotFound) { // not every region has every log
			r.recovery.failed(time.Now(), err)
			return
		}
	}
	r.acks.flush()
	r.flight.searched(at)
}

func (r *run) searchIn(ctx context.Context, queue string, from geo.Offset) error {
	l := lookup{
		js: r.js, stream: queue, id: r.id, from: from, idleTimeout: lookupIdleTimeout,
		found: func(line int, offset geo.Offset, _ string) {
			if p := r.flight.openLine(line); p != nil {
				r.settled(p, queue, offset, recognised)
			}
		},
		progress: func(geo.Offset, geo.Offset) {},
	}
	return l.run(ctx)
}
