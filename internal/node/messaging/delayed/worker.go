package delayed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"geomq/broker/log/logstore"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/entry"
	"geomq/geo/schedule"
	"geomq/internal/node/messaging/delayed/machine"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
	"geomq/mirror"
)

const (
	retryDelay = 200 * time.Millisecond
	// upkeepInterval is the time between two runs of retention.
	upkeepInterval = 10 * time.Second
)

// logWorker serves one log of pending messages. It runs on the log's leader.
type logWorker struct {
	*logs.Log // this region's log of pending messages
	scheduler *Scheduler
	name      geo.LogName // target log
	wg        sync.WaitGroup
	loaded    chan struct{} // closed once the machine has read what this region stored at the start
	target    targetState

	mu          sync.Mutex // guards the fields below
	machine     machine.Machine
	progress    sys.Notifier // notified whenever the machine has read entries
	failure     failureState
	unconfirmed int          // drops that were answered with 504 for lack of a quorum
	missing     []geo.Region // the regions that the last of them lacked
	requests    int          // number of requests in flight
	stopping    bool         // no goroutine may be added to wg
}

// errReplaced reports that a log's stream was created again, for example by a repair.
var errReplaced = errors.New("the stream was replaced")

// run returns when ctx is cancelled, or when the machine must be rebuilt.
func (w *logWorker) run(ctx context.Context) {
	defer w.wg.Wait()
	ctx, rebuild := context.WithCancel(ctx)
	defer rebuild()
	w.wg.Go(func() {
		sys.Supervise(ctx, w.watchSources, func(ctx context.Context, region geo.Region) {
			w.follow(ctx, w.of(region))
			if ctx.Err() == nil {
				rebuild()
			}
		})
	})
	w.wg.Go(func() { (&server{logWorker: w}).serve(ctx) })
	w.wg.Go(func() { w.upkeep(ctx) })
	w.wg.Go(func() { w.watchTarget(ctx) })
	for {
		attempt, cancel := context.WithTimeout(ctx, sendTimeout)
		err := w.readLocal(attempt)
		cancel()
		if err == nil {
			break
		}
		if !sys.Sleep(ctx, retryDelay) {
			return
		}
		w.reportError(err)
	}
	close(w.loaded)
	(&sender{logWorker: w}).run(ctx)
}

// sources returns the regions whose logs are read. A log without an origin has the outcomes that its region recorded as
// a failover region.
func (w *logWorker) sources() []geo.Region {
	regions := slices.Concat(w.scheduler.Membership.Gone(), w.scheduler.Settings.Current().Regions, w.Regions())
	slices.Sort(regions)
	return slices.Compact(regions)
}

func (w *logWorker) watchSources() ([]geo.Region, <-chan struct{}) {
	changed := w.Reconfigured()
	return w.sources(), changed
}

// upkeep forgets deleted messages, applies retention, and records an event whenever a problem begins or ends.
func (w *logWorker) upkeep(ctx context.Context) {
	forgotten := map[geo.Region]geo.Ranges{}
	for reported := false; sys.Sleep(ctx, upkeepInterval); {
		if problem := w.problem(); reported != (problem != "") {
			reported = !reported
			w.Event(control.DelayedStalled, fmt.Sprintf("%s: %s", w.ID, cmp.Or(problem, "delayed messages and drops are processed again")))
		}
		attempt, cancel := context.WithTimeout(ctx, upkeepInterval)
		if w.awaitLoaded(attempt) {
			w.forgetDeleted(attempt, forgotten)
			w.Task("remove expired delayed messages").Report(ctx, w.trimExpired(attempt))
		}
		cancel()
	}
}

// of returns a region's log of pending messages.
func (w *logWorker) of(region geo.Region) geo.CommitLog {
	return geo.CommitLog{Log: w.ID.Log, Queue: geo.SoleQueue, Origin: region}
}

// follow reads one region's log into the machine, until ctx is cancelled or the stream is replaced.
func (w *logWorker) follow(ctx context.Context, id geo.CommitLog) {
	var created time.Time
	for ctx.Err() == nil {
		switch err := w.read(ctx, id, &created); {
		case errors.Is(err, errReplaced):
			w.Logger.Info("rebuilding the state of delayed messages", "replaced", id.Stream())
			return
		case errors.Is(err, mirror.ErrNoLog):
			readTask(id).Report(ctx, nil)
			if !slices.Contains(w.Regions(), id.Origin) {
				sys.Sleep(ctx, upkeepInterval/5) // a replica may still arrive, or the region may be added
			}
		default:
			readTask(id).Report(ctx, err)
		}
		sys.Sleep(ctx, retryDelay)
	}
}

func readTask(id geo.CommitLog) sys.Task {
	return sys.Task{Name: "read delayed messages", Log: id.Stream()}
}

// read follows a stream until it fails. created identifies the stream that was read so far.
func (w *logWorker) read(ctx context.Context, id geo.CommitLog, created *time.Time) error {
	held, err := w.Store.Lookup(ctx, id)
	if err != nil {
		return err
	}
	extent, err := held.Extent(ctx)
	if err != nil {
		return err
	}
	now, err := held.Created(ctx)
	if err != nil {
		return err
	}
	if w.known(id.Origin) > 0 && !now.Equal(*created) {
		return errReplaced
	}
	*created = now
	w.mu.Lock()
	w.machine.Trim(id.Origin, extent.First)
	w.mu.Unlock()
	reader, err := held.Checked().Read(ctx, w.known(id.Origin)+1)
	if err != nil {
		return err
	}
	defer reader.Close()
	defer readTask(id).Connected(ctx)()
	for {
		batch, err := reader.Next(ctx)
		if err != nil {
			return err
		}
		w.ingest(ctx, id.Origin, batch, extent.Last)
	}
}

// ingest feeds entries to the machine. Only transaction checks after offset old are sent to producers.
func (w *logWorker) ingest(ctx context.Context, region geo.Region, batch []entry.Entry, old geo.Offset) {
	var asks []machine.Position
	w.mu.Lock()
	for i := range batch {
		e := &batch[i]
		r, ok := w.record(e)
		if !ok {
			w.Logger.Warn("skipping an invalid entry in the log of delayed messages", "region", region, "offset", e.Offset)
		}
		w.machine.Take(region, e.Offset, r)
		if r.Kind == schedule.Check && e.Offset > old {
			asks = slices.AppendSeq(asks, r.Positions())
		}
	}
	w.progress.Notify()
	w.mu.Unlock()
	for _, p := range asks {
		// If too many requests are in flight, the producer is not asked now. The transaction then stays open, and its
		// next check is due after machine.CheckInterval, unless this one was the last.
		w.spawn(func() { w.ask(ctx, p) })
	}
}

// hold returns the record of a stored message.
func (w *logWorker) hold(e *entry.Entry, subject string) machine.Record {
	header := func(name string) string { return string(entry.Value(e.Header, name)) }
	terms, err := schedule.ParseOptions(header)
	if err != nil { // options of a newer version must not hold the message back
		terms = schedule.Options{At: e.When()}
	}
	r := machine.NewHold(terms, e.When())
	if len(w.Regions()) > 1 {
		r.Fingerprint = machine.NewFingerprint(terms, header(entry.MessageID), subject, e.Body)
	}
	// Each send of a transaction has its own outcome, so a rollback must not drop the others.
	if send, ok := schedule.ParseRocketMQSend(subject, header); ok && !r.Half {
		r.Send = machine.Send{Message: machine.NewFingerprint(terms, send.Key, send.Topic, e.Body), Born: send.Born}
	}
	return r
}

// record decodes an entry.
func (w *logWorker) record(e *entry.Entry) (machine.Record, bool) {
	if subject, is := schedule.Subject(string(e.Subject)); is {
		return w.hold(e, subject), true
	}
	r, err := machine.Decode(e.Body)
	if err != nil || string(e.Subject) != schedule.Records(w.name) {
		return machine.Record{}, false
	}
	r.At = e.When()
	return r, true
}

var (
	errGone      = errors.New("the message was deleted")
	errNoMessage = errors.New("the entry is not a message")
)

// published returns the message at p as its producer sent it. An entry that is missing during a repair does not yield
// errGone.
func (w *logWorker) published(ctx context.Context, p machine.Position) (e entry.Entry, err error) {
	held, err := w.Store.Lookup(ctx, w.of(p.Origin))
	if err == nil {
		e, err = held.Entry(ctx, p.Offset)
	}
	if errors.Is(err, logstore.ErrNoEntry) {
		extent, failed := held.Extent(ctx)
		explained, unknown := held.Explained(ctx, extent.Epochs)
		if failed == nil && unknown == nil && (p.Offset < extent.First || explained.Contains(p.Offset)) {
			err = errGone
		}
	}
	if err != nil {
		return e, err
	}
	subject, is := schedule.Subject(string(e.Subject))
	if !is {
		return e, errNoMessage
	}
	e.Subject = []byte(subject)
	return e, nil
}

// messageName returns the name by which users and clients refer to a message.
func (w *logWorker) messageName(p machine.Position) string {
	return string(w.ID.Log) + "@" + p.String()
}

// spawn runs a request in a goroutine. It returns false if there are too many, or the worker is stopping.
func (w *logWorker) spawn(request func()) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.stopping || w.requests >= maxRequests {
		return false
	}
	w.requests++
	w.wg.Go(func() {
		request()
		w.mu.Lock()
		defer w.mu.Unlock()
		w.requests--
	})
	return true
}
