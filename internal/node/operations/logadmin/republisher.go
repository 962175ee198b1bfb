package logadmin

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"geomq/broker/server/wire"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/jserr"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/ledger"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
)

// markBatch is how many records are closed at once. After a crash, that many may be published again.
const markBatch = 1000

// maxRecorded keeps a control.Republished below the size limit of a record.
const maxRecorded = 200

// purgePollInterval is how often a batch checks whether the running purges have ended.
const purgePollInterval = 50 * time.Millisecond

// errStays indicates that an entry cannot be published now, but that those after it can.
var errStays = errors.New("it stays in the ledger")

// republisher closes open records of one ledger. The order of its steps matters:
//
//  1. Publish a batch of entries. After a crash here they are published again, with the same keys.
//  2. Sync the logs that received them. Otherwise a power failure could lose an entry whose record is closed.
//  3. Record their former offsets, for the report of their loss.
//  4. Close the records.
type republisher struct {
	svc      *Service
	from     ledgerStore
	dry      bool         // only count
	progress func(uint64) // optional

	closed  []api.Republished
	refused []error // the entries that stay open

	published, resent, purged, settled int
}

// all republishes the orphans of each log in their order. A log stops at a failure that would affect its next entries too,
// and the other logs continue.
func (p *republisher) all(ctx context.Context, orphans []orphan) error {
	byLog := map[geo.CommitLog][]orphan{}
	for _, o := range orphans {
		byLog[o.log] = append(byLog[o.log], o)
	}
	var failed []error
	byStream := func(a, b geo.CommitLog) int { return strings.Compare(a.Stream(), b.Stream()) }
	for _, id := range slices.SortedFunc(maps.Keys(byLog), byStream) {
		if err := p.log(ctx, id, byLog[id]); err != nil {
			failed = append(failed, fmt.Errorf("republish orphaned entries of %s: %w", id, err))
		}
	}
	return errors.Join(failed...)
}

// logRun is the state for the orphans of one CommitLog.
type logRun struct {
	*republisher
	conn   *wire.Conn
	erased *erasures
	copies copyIndex
	// outcomes has the offsets of the delayed messages that were delivered or dropped.
	outcomes map[geo.Offset]bool
	// dropped has the messages that the log's delayed-message logs show as dropped. It is read when it is first needed.
	dropped map[string]bool
	// receivers are the logs in which the current batch has entries, with their epochs.
	receivers map[geo.CommitLog]geo.Epochs
	returned  control.Republished
}

func (p *republisher) log(ctx context.Context, id geo.CommitLog, orphans []orphan) (err error) {
	// While an origin is rebuilt, its recovery keeps entries in the ledger that it will put back.
	if own := p.svc.Workers.Find(id); own != nil && own.IsOwn() && own.Leads.Load() && !own.Opened() && !p.dry {
		return fmt.Errorf("%w: %s is not open yet%s", api.ErrRefused, id, p.svc.unopened(own))
	}
	run := &logRun{republisher: p}
	if run.copies, err = p.svc.findCopies(ctx, id, orphans); err != nil {
		return err
	}
	if run.outcomes, err = p.delayedOutcomes(ctx, id); err != nil {
		return err
	}
	login := p.svc.Broker.Plain(connectionName)
	if p.svc.storesDelayed(id.Log) {
		login = p.svc.Broker.Agent(connectionName)
	}
	if run.conn, err = dial(ctx, login); err != nil {
		return err
	}
	defer run.conn.Close()
	for batch := range slices.Chunk(orphans, markBatch) {
		if err := run.batch(ctx, id, batch); err != nil {
			return err
		}
	}
	return nil
}

// batch also closes the records that precede a failure.
func (run *logRun) batch(ctx context.Context, log geo.CommitLog, orphans []orphan) (err error) {
	// A waiting Lock would block new purges, including one that a running purge on another broker has forwarded and waits for.
	if !sys.Poll(ctx, purgePollInterval, run.svc.purging.TryLock) {
		return context.Cause(ctx)
	}
	defer run.svc.purging.Unlock()
	if run.erased, err = run.svc.erasuresOf(ctx, log); err != nil {
		return err
	}
	run.receivers = map[geo.CommitLog]geo.Epochs{}
	run.returned = control.Republished{Stream: log.Stream()}
	var closed []api.Republished
	var failed error
	for _, o := range orphans {
		again, err := run.one(ctx, o.id)
		if errors.Is(err, errStays) {
			run.refused = append(run.refused, fmt.Errorf("%s: %w", o.id, err))
			continue
		}
		if err != nil {
			failed = fmt.Errorf("%s: %w", o.id, err)
			break
		}
		closed = append(closed, again)
	}
	if run.dry || len(closed) == 0 {
		return failed
	}
	if err := run.finish(ctx); err != nil {
		return err
	}
	if err := run.from.MarkAll(ctx, marksOf(closed)); err != nil {
		return err
	}
	run.closed = append(run.closed, closed...)
	if run.progress != nil {
		run.progress(uint64(len(run.closed)))
	}
	return failed
}

func (run *logRun) noteDeleted(offset geo.Offset) {
	run.returned.Deleted = run.returned.Deleted.Add(geo.Range{First: offset, Last: offset})
}

// finish syncs the receivers, and records what has become of the batch's messages.
func (run *logRun) finish(ctx context.Context) error {
	for id := range run.receivers {
		held, err := run.svc.Store.Lookup(ctx, id)
		if err == nil {
			err = held.Flush(ctx)
		}
		if err != nil {
			return err
		}
	}
	for rest := run.returned; len(rest.Copies)+len(rest.Deleted) > 0; {
		next := rest
		next.Copies = rest.Copies[:min(len(rest.Copies), maxRecorded)]
		next.Deleted = rest.Deleted[:min(len(rest.Deleted), maxRecorded)]
		rest.Copies = rest.Copies[len(next.Copies):]
		rest.Deleted = rest.Deleted[len(next.Deleted):]
		payload := control.Encode(next)
		_, err := run.svc.RecordReliably(ctx, control.Record{
			Kind: control.LogRepublished, Key: fmt.Sprintf("%s/%x", control.LogRepublished, sha256.Sum256([]byte(payload))),
			Text: fmt.Sprintf("entries of %s were republished", next.Stream), Payload: payload,
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// one publishes an entry if it needs that, and returns the mark for its record.
func (run *logRun) one(ctx context.Context, id string) (api.Republished, error) {
	again := api.Republished{ID: id, At: time.Now()}
	r, err := run.from.Show(ctx, id)
	switch {
	case errors.Is(err, ledger.ErrRecord):
		return again, fmt.Errorf("%w; %w", err, errStays)
	case err != nil:
		return again, err
	case r.Republished(): // closed since it was listed
		return api.Republished{ID: id, As: r.RepublishedAs, At: r.RepublishedAt}, nil
	case run.erased.cover(&r):
		run.purged++
		run.noteDeleted(r.Entry.Offset)
		again.As = api.OrphanPurged
		return again, nil
	}
	settled, err := run.isSettled(ctx, &r)
	if err != nil {
		return again, err
	}
	if settled {
		run.settled++
		again.As = api.OrphanSettled
		return again, nil
	}
	at, found, err := run.svc.firstCopy(ctx, &r, run.copies[r.Key()])
	switch {
	case err != nil:
		return again, err
	case found:
		again.Duplicate = true
	case run.dry:
		run.published++
		return again, nil
	default:
		if at, again.Duplicate, err = run.publish(ctx, &r); err != nil {
			return again, err
		}
	}
	if again.As, err = run.name(ctx, at); err != nil {
		return again, err
	}
	run.returned.Add(&r.Entry, at.log.Stream(), at.offset)
	if again.Duplicate {
		run.resent++
	} else {
		run.published++
	}
	return again, nil
}

// publish publishes an entry to the region's own log, and returns where it is stored.
func (run *logRun) publish(ctx context.Context, r *ledger.Record) (at position, duplicate bool, err error) {
	svc, subject := run.svc, string(r.Entry.Subject)
	log, err := svc.writable(svc.Queues.QueueFor(r.Log.Log, subject).Stream())
	if err != nil {
		return at, false, err
	}
	if !slices.ContainsFunc(log.Current().Topics, func(t geo.Topic) bool { return t.Matches(subject) }) {
		return at, false, fmt.Errorf("%w: %s no longer accepts the subject %s, because its topics have changed; %w", api.ErrRefused, log.ID, subject, errStays)
	}
	if _, delayed := log.Config.Awaited(); delayed && log.Gate.Why() != "" { // the gate stops only clients
		return at, false, fmt.Errorf("%w: %s is not accepting messages: %s", api.ErrNotReady, log.ID, log.Gate.Why())
	}
	header := republishedHeader(r, int(svc.MaxEntry())-len(r.Entry.Body))
	ack, err := svc.publishOn(ctx, run.conn, log, subject, header, r.Entry.Body)
	if isFinal(ack, err) {
		return at, false, fmt.Errorf("%w; %w", err, errStays)
	}
	if err != nil {
		return at, false, err
	}
	at.offset = geo.Offset(ack.Seq)
	if at.log, err = geo.ParseCommitLog(ack.Stream); err != nil { // a message without a key goes to any queue
		return at, false, err
	}
	if !ack.Duplicate {
		return at, false, nil
	}
	// The broker remembers IDs whose entries are gone, such as that of the orphan itself, and a producer may have reused one.
	stored, err := svc.entryAt(ctx, at)
	if err == nil && (stored == nil || !sameMessage(stored, &r.Entry)) {
		err = fmt.Errorf("%w: %s refuses the ID %.100q until its dedupe_window has passed; %w", api.ErrRefused, at.log, r.Key(), errStays)
	}
	return at, true, err
}

// isFinal reports whether the broker has refused this message, as opposed to all messages for now.
func isFinal(ack Ack, err error) bool {
	if refusal := ack.Error; refusal != nil {
		return jserr.Classify(refusal.Code, refusal.ErrCode, refusal.Description) == jserr.Final
	}
	return errors.Is(err, api.ErrRefused)
}

// name formats a position like the ID of a record, and adds its log to the receivers.
func (run *logRun) name(ctx context.Context, at position) (string, error) {
	epochs, known := run.receivers[at.log]
	if !known {
		_, extent, err := run.svc.lookup(ctx, at.log)
		if err != nil {
			return "", err
		}
		epochs = extent.Epochs
		run.receivers[at.log] = epochs
	}
	return fmt.Sprintf("%s/%d/%d", at.log, epochs.At(at.offset), at.offset), nil
}

func (svc *Service) lookup(ctx context.Context, id geo.CommitLog) (logs.Stored, geo.Extent, error) {
	held, err := svc.Store.Lookup(ctx, id)
	if err != nil {
		return held, geo.Extent{}, err
	}
	extent, err := held.Extent(ctx)
	return held, extent, err
}

func (p *republisher) outcome() api.Outcome {
	n, verb := p.published, "would be"
	if !p.dry {
		verb = geo.Are(n)
	}
	text := fmt.Sprintf("%s %s republished in %s", geo.Entries(n), verb, p.svc.Config.Region)
	if p.resent > 0 {
		text += fmt.Sprintf("; %d are already in the log, because they were resent", p.resent)
	}
	if p.purged > 0 {
		text += fmt.Sprintf("; %d were purged", p.purged)
	}
	if p.settled > 0 {
		text += fmt.Sprintf("; %d are delayed messages that were delivered or dropped, or their records", p.settled)
	}
	return api.Outcome{Entries: uint64(n), Text: text, Again: p.closed}
}
