package later

import (
	"context"
	"errors"
	"sync"
	"time"

	"geomq/broker"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/later"
	"geomq/geo/sleep"
	"geomq/mirror"
	"geomq/node/logs"
)

const (
	// pause is before something that failed is tried again.
	pause = 200 * time.Millisecond
	// mostEnded is of how many messages it is remembered what has become of them, for who asks again.
	mostEnded = 100_000
)

// work is one log's, on the node that leads it.
type work struct {
	*logs.Log // this region's, in which messages wait
	keeper    *Keeper
	name      geo.LogName // of the log into which they come
	stirred   chan struct{}
	wrote     time.Time // when this node wrote last what has become of messages; of act's goroutine
	beside    sync.WaitGroup
	acks      string        // in front of clients' reply subjects, where the log answers
	words     chan struct{} // has one for each that waits for a producer's word, or gives one

	mu      sync.Mutex // guards what follows
	machine later.Machine
	awaited map[later.Place][]chan later.Word
	ended   map[later.Place]later.Word // lately
	order   []later.Place              // of ended, the oldest first
	trouble trouble
	deaf    bool // clients are heard no more: who waits for beside would miss what they begin
}

func (w *work) run(ctx context.Context) {
	defer w.beside.Wait()
	for _, region := range w.Config.Regions {
		w.beside.Go(func() { w.follow(ctx, w.of(region)) })
	}
	w.beside.Go(func() { w.serve(ctx) })
	w.act(ctx)
}

// of is the log in which messages of a region wait.
func (w *work) of(region geo.Region) geo.CommitLog {
	return geo.CommitLog{Log: w.ID.Log, Queue: geo.SoleQueue, Origin: region}
}

// follow reads one region's log into the machine until ctx ends.
func (w *work) follow(ctx context.Context, id geo.CommitLog) {
	for ctx.Err() == nil {
		if err := w.read(ctx, id); ctx.Err() == nil && !errors.Is(err, mirror.ErrNoLog) {
			w.Logger.Debug("reading on what waits", "in", id.Stream(), "error", err)
		}
		sleep.For(ctx, pause)
	}
}

func (w *work) read(ctx context.Context, id geo.CommitLog) error {
	held, err := w.Store.Lookup(ctx, id)
	if err != nil {
		return err
	}
	extent, err := held.Extent(ctx)
	if err != nil {
		return err
	}
	reader, err := held.Read(ctx, w.known(id.Origin)+1)
	if err != nil {
		return err
	}
	defer reader.Close()
	for {
		some, err := reader.Next(ctx)
		if err != nil {
			return err
		}
		w.take(ctx, id.Origin, some, extent.Last)
	}
}

// known is up to where a region's log was read.
func (w *work) known(region geo.Region) geo.Offset {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.machine.Read(region)
}

// take reads entries; what is behind old is news.
func (w *work) take(ctx context.Context, region geo.Region, some []entry.Entry, old geo.Offset) {
	var asks []later.Place
	w.mu.Lock()
	for i := range some {
		e := &some[i]
		r, ok := w.record(e)
		if !ok {
			w.Logger.Warn("passed over what says nothing of waiting messages", "region", region, "offset", e.Offset)
		}
		w.machine.Take(region, e.Offset, r)
		for origin, offsets := range r.Messages {
			for _, o := range offsets {
				if place := (later.Place{Origin: origin, Offset: o}); r.Word.Ends() {
					w.end(place, r.Word)
				} else if r.Word == later.Ask && e.Offset > old {
					asks = append(asks, place)
				}
			}
		}
	}
	w.mu.Unlock()
	w.stir()
	for _, p := range asks {
		w.ask(ctx, p)
	}
}

func (w *work) stir() {
	select {
	case w.stirred <- struct{}{}:
	default:
	}
}

// record is what an entry says.
func (w *work) record(e *entry.Entry) (later.Record, bool) {
	if _, is := later.Subject(string(e.Subject)); is {
		terms, err := later.ParseTerms(func(name string) string { return string(entry.Value(e.Header, name)) })
		if err != nil { // of a later version: what can't be understood is not held back
			terms = later.Terms{At: e.When()}
		}
		return terms.Hold(e.When()), true
	}
	r, err := later.Decode(e.Body)
	if err != nil || string(e.Subject) != later.Records(w.name) {
		return later.Record{}, false
	}
	r.At = e.When()
	return r, true
}

// end tells who waits what has become of a message. Needs the lock.
func (w *work) end(p later.Place, outcome later.Word) {
	for _, told := range w.awaited[p] {
		told <- outcome
	}
	delete(w.awaited, p)
	if _, again := w.ended[p]; again {
		return
	}
	w.ended[p], w.order = outcome, append(w.order, p)
	if len(w.order) > mostEnded {
		delete(w.ended, w.order[0])
		w.order = w.order[1:]
	}
}

// errGone says of a message that waited that it was deleted, or too old.
var errGone = errors.New("it was deleted, or was kept for too short a time")

// published is what waits at a place, as its producer sent it. One that this region has yet to get again, since its copy
// is being mended, is no errGone.
func (w *work) published(ctx context.Context, p later.Place) (e entry.Entry, err error) {
	held, err := w.Store.Lookup(ctx, w.of(p.Origin))
	if err == nil {
		e, err = held.Entry(ctx, p.Offset)
	}
	if errors.Is(err, broker.ErrNoEntry) {
		extent, failed := held.Extent(ctx)
		explained, unknown := held.Explained(ctx, extent.Epochs)
		if failed == nil && unknown == nil && (p.Offset < extent.First || explained.Contains(p.Offset)) {
			err = errGone
		}
	}
	if err != nil {
		return e, err
	}
	subject, is := later.Subject(string(e.Subject))
	if !is {
		return e, errors.New("it is no message")
	}
	e.Subject = []byte(subject)
	return e, nil
}

// called is how people and clients name a message.
func (w *work) called(p later.Place) string { return string(w.ID.Log) + "@" + p.String() }
