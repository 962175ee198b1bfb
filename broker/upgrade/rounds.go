package upgrade

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"geomq/broker/log/logstore"
	"geomq/broker/server/jsapi"
	"geomq/internal/sys"
)

// The brokers of a region convert in rounds, which they record in a journal of the engine. A round has steps, and no broker begins
// a step before all have finished the previous one. Each start of a broker begins a new round, because the earlier release may have
// changed its files. The first round in which all brokers are prepared commits the region, and later records are ignored.
//
// After a broker was added, the configurations may differ. All brokers must agree on the commit, so a round waits for the highest
// number of brokers with which any of them has last started.
type step string

const (
	started  step = "started" // begins a round, and is not part of it
	joined   step = "joined"
	settled  step = "settled" // only if JetStream has to run
	found    step = "found"   // has an item of an inventory
	scanned  step = "scanned"
	imported step = "imported"
	prepared step = "prepared"
)

const (
	maxRecordBytes = 64 << 20
	pollInterval   = 50 * time.Millisecond
	// waitInterval is the time between two lines of the log about a wait.
	waitInterval = 10 * time.Second
)

var (
	errNewRound  = errors.New("a broker has restarted")
	errCommitted = errors.New("the region has committed")
)

// record is a record of the journal.
type record struct {
	Broker string
	// Round is the sequence of the record that has begun it.
	Round uint64
	Step  step
	// Brokers is the configured number, in the record that begins a round.
	Brokers int `json:",omitzero"`
	// These describe the broker for conversion.join.
	Unsettled, Damaged bool  `json:",omitzero"`
	Bytes              int64 `json:",omitzero"`

	Copy    *streamCopy `json:",omitzero"`
	Cursors *logCursors `json:",omitzero"`
}

// round is the state of a round.
type round struct {
	number      uint64
	id          string // unique, even if the journal is lost and begins again
	brokers     int
	finished    map[step]map[string]record // by broker
	inventories map[string]*inventory
}

// rounds follows the journal.
type rounds struct {
	cfg     *Config
	journal *logstore.Journal
	next    uint64 // the sequence at which reading continues
	current *round
	sizes   map[string]int // the last record.Brokers of each broker
}

// openRounds waits until the engines of all brokers have met, and begins a round.
func openRounds(ctx context.Context, cfg *Config, store *logstore.Store) (*rounds, error) {
	r := &rounds{cfg: cfg, current: &round{brokers: 1}, sizes: map[string]int{}}
	err := cfg.await(ctx, func(ctx context.Context) (err error) {
		r.journal, err = store.OpenJournal(ctx, logstore.ConversionJournal, maxRecordBytes)
		return err
	})
	if err != nil {
		return nil, err
	}
	return r, r.write(ctx, record{Step: started, Brokers: cfg.Brokers})
}

func (r *rounds) write(ctx context.Context, records ...record) error {
	var keys []string
	var values [][]byte
	for _, next := range records {
		next.Broker = r.cfg.Broker
		text, err := json.Marshal(&next)
		if err != nil {
			return err
		}
		keys = append(keys, rand.Text())
		values = append(values, text)
	}
	all := func(yield func(string, []byte) bool) {
		for i := 0; i < len(keys) && yield(keys[i], values[i]); i++ {
		}
	}
	return r.cfg.await(ctx, func(ctx context.Context) error { return r.journal.PutAll(ctx, all, nil) })
}

// refresh reads the new records. It returns errCommitted once the region has committed.
func (r *rounds) refresh(ctx context.Context) error {
	err := r.cfg.await(ctx, func(ctx context.Context) error { return r.journal.Each(ctx, r.next, r.apply) })
	if r.hasCommitted() {
		return errCommitted
	}
	return err
}

func (r *rounds) hasCommitted() bool { return r.allHave(prepared) }

func (r *rounds) allHave(s step) bool { return len(r.current.finished[s]) >= r.current.brokers }

func (r *rounds) apply(stored logstore.Record) error {
	var next record
	if err := json.Unmarshal(stored.Data, &next); err != nil {
		return fmt.Errorf("record %d of the conversion: %w", stored.Seq, err)
	}
	r.next = stored.Seq + 1
	switch {
	case r.hasCommitted():
	case next.Step == started:
		r.sizes[next.Broker] = max(next.Brokers, 1)
		r.current = &round{
			number: stored.Seq, id: stored.Key, brokers: slices.Max(slices.Collect(maps.Values(r.sizes))),
			finished: map[step]map[string]record{}, inventories: map[string]*inventory{},
		}
	case next.Round == r.current.number:
		r.current.add(next)
	}
	return nil
}

func (r *round) add(next record) {
	if r.inventories[next.Broker] == nil {
		r.inventories[next.Broker] = new(inventory)
	}
	if r.finished[next.Step] == nil {
		r.finished[next.Step] = map[string]record{}
	}
	switch v := r.inventories[next.Broker]; {
	case next.Copy != nil:
		v.copies = append(v.copies, next.Copy)
	case next.Cursors != nil:
		v.cursors = append(v.cursors, next.Cursors)
	default:
		r.finished[next.Step][next.Broker] = next
	}
}

// check returns errNewRound or errCommitted if a round has ended.
func (r *rounds) check(ctx context.Context, of *round) error {
	if err := r.refresh(ctx); err != nil {
		return err
	}
	if r.current != of {
		return errNewRound
	}
	return nil
}

// finish writes the records of a step, the last of which finishes it, and waits for the other brokers.
func (r *rounds) finish(ctx context.Context, of *round, records ...record) error {
	for i := range records {
		records[i].Round = of.number
	}
	if err := r.write(ctx, records...); err != nil {
		return err
	}
	s := records[len(records)-1].Step
	for loggedAt := time.Now(); ; {
		if err := r.check(ctx, of); err != nil || r.allHave(s) {
			return err
		}
		if time.Since(loggedAt) > waitInterval {
			loggedAt = time.Now()
			r.cfg.Log.Info("waiting for the other brokers to convert their data; each must run this release, with its own data directory",
				"step", s, "finished", slices.Sorted(maps.Keys(of.finished[s])), "brokers", of.brokers)
		}
		if !sys.Sleep(ctx, pollInterval) {
			return context.Cause(ctx)
		}
	}
}

// await repeats a short attempt for as long as its error is temporary.
func (c *Config) await(ctx context.Context, attempt func(context.Context) error) error {
	for {
		limited, cancel := context.WithTimeout(ctx, waitInterval)
		err := jsapi.Retry(limited, func() error { return attempt(limited) })
		cancel()
		if !c.mustRepeat(ctx, err) {
			return err
		}
	}
}

// mustRepeat reports whether an error is one that the other brokers of a cluster can end, and then says so in the log.
func (c *Config) mustRepeat(ctx context.Context, err error) bool {
	if !jsapi.Temporary(err) || ctx.Err() != nil || c.Brokers <= 1 {
		return false
	}
	c.Log.Warn("waiting for all brokers of the region to run this release, which cannot share a cluster with 0.5.0 or earlier: "+
		"start any that are down; if one runs an earlier release, drain the region, stop all its brokers, and start them with this release", "error", err)
	return true
}
