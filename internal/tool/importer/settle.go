package importer

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/client"
	"geomq/geo"
)

// take handles one reply and any others that are queued.
func (r *run) take(ctx context.Context, a reply) error {
	for {
		if err := r.reply(ctx, a); err != nil {
			return err
		}
		select {
		case a = <-r.replies:
		default:
			return r.acks.flush()
		}
	}
}

func (r *run) reply(ctx context.Context, a reply) error {
	p := r.flight.find(a.serial)
	if p != nil && a.err == nil && !r.target.has(a.stream) && sameLog(a.stream, r.target.name) {
		// The log's queues have changed. Reconnecting discovers the new ones.
		r.target.leave(a.stream, a.offset-1)
		r.publishConn.close()
	}
	switch {
	case p == nil:
		return nil
	case a.err == nil && !r.target.has(a.stream):
		return fmt.Errorf("%w: %s was stored in %s, not in %s; specify the log that stores the topic", ErrLog, p.subject, a.stream, r.target.name)
	case a.err == nil:
		r.settled(p, a.stream, a.offset, outcomeOf(p, a))
	case isPermanentRejection(a.err):
		r.refused(p, a.err)
	case r.flight.refuse(p, a.attempt):
		p.maybeStored = isOutcomeUnknown(a.err)
		// Only the first refusal of an attempt is checked: during an outage a whole window is refused.
		if r.recovery.stage != settling && errors.Is(a.err, jetstream.ErrNoStreamResponse) {
			if err := r.checkRight(ctx, p); err != nil {
				return err
			}
		}
		r.recovery.rejected(time.Now(), fmt.Errorf("line %d was rejected: %w", p.line, a.err))
	}
	return nil
}

// checkRight returns an error that wraps ErrLog and client.ErrDenied if the user may not publish the line.
func (r *run) checkRight(ctx context.Context, p *pendingLine) error {
	if err := client.CheckRight(ctx, r.control, p.subject); err != nil {
		return fmt.Errorf("%w: %w", ErrLog, err)
	}
	return nil
}

// outcome records when a line was stored.
type outcome int

const (
	stored      outcome = iota // stored by this send
	recognised                 // stored by an earlier send of this run
	preexisting                // before this run
)

func outcomeOf(p *pendingLine, a reply) outcome {
	switch {
	case !a.duplicate:
		return stored
	case p.sends > 1:
		return recognised
	}
	return preexisting
}

// settled counts a line that is in the log.
func (r *run) settled(p *pendingLine, queue string, offset geo.Offset, how outcome) {
	r.result.Lines++
	if how == preexisting {
		r.result.AlreadyThere++
	} else {
		r.result.Published++
		r.result.Bytes += int64(len(p.body))
	}
	if how == recognised {
		r.result.Recognised++
	}
	if how == stored && p.overtaken {
		r.result.Reordered++
	}
	if r.target.sole() {
		r.result.span(offset)
		queue = ""
	}
	r.end = max(r.end, offset)
	r.acks.add(p.line, offset, queue)
	r.cfg.OnAck(p.line, offset, how != stored)
	r.flight.settle(p)
	r.recovery.progress(time.Now())
}

// refused counts a line that the log has permanently rejected.
func (r *run) refused(p *pendingLine, err error) {
	f := Fault{Line: p.line, Cause: Refused, Detail: err.Error()}
	r.flight.settle(p)
	r.recovery.progress(time.Now())
	if r.cfg.OnError == Stop {
		r.stopAt(f)
		return
	}
	r.result.fault(f, r.cfg.MaxReports)
}

// report calls Progress, at most once per progressInterval.
func (r *run) report(phase Phase, done, total int64) {
	now := time.Now()
	if now.Sub(r.reported) < progressInterval {
		return
	}
	r.reported = now
	p := Progress{Phase: phase, Done: done, Total: total, Lines: r.result.Lines}
	if phase == Publishing {
		if seconds := now.Sub(r.publishing).Seconds(); seconds > 0 {
			p.Rate = float64(p.Lines) / seconds
		}
		if p.Waiting = r.recovery.waiting(now); p.Waiting > 0 {
			p.Trouble = r.recovery.reason
		}
	}
	r.cfg.Progress(p)
}

// ackLog records acknowledged lines.
type ackLog struct {
	out     *bufio.Writer
	scratch []byte
}

func newAckLog(w io.Writer) *ackLog { return &ackLog{out: bufio.NewWriter(w)} }

// add includes the queue only if it is not empty.
func (l *ackLog) add(line int, offset geo.Offset, queue string) {
	l.scratch = strconv.AppendInt(l.scratch[:0], int64(line), 10)
	l.scratch = append(l.scratch, ' ')
	l.scratch = strconv.AppendUint(l.scratch, uint64(offset), 10)
	if queue != "" {
		l.scratch = append(append(l.scratch, ' '), queue...)
	}
	l.out.Write(append(l.scratch, '\n'))
}

// flush also returns the errors of earlier writes.
func (l *ackLog) flush() error {
	if err := l.out.Flush(); err != nil {
		return fmt.Errorf("write the list of acknowledged lines: %w", err)
	}
	return nil
}
