package queues

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/sleep"
	"geomq/node/logs"
)

// retryPause parts two tries to write down what the control log says.
const retryPause = 500 * time.Millisecond

// journal keeps decisions where a region's brokers share one.
type journal struct{ keeper *Keeper }

// Decide implements Decisions. Who hears of it first begins; the others follow.
func (j journal) Decide(ctx context.Context, next logs.Generation) error {
	if _, err := j.keeper.Journal.Put(ctx, next.Key(), next.Encode()); err != nil {
		return err
	}
	j.keeper.Adopt(next)
	return nil
}

// Epoch implements Decisions.
func (journal) Epoch() uint64 { return uint64(time.Now().Unix()) }

// Known is the newest generation of a region's log, as far as is known here.
func (k *Keeper) Known(log geo.LogName, origin geo.Region) (logs.Generation, bool) {
	return k.known.of(log, origin)
}

// SpreadOf is how a region spreads a log, as far as is known here.
func (k *Keeper) SpreadOf(log configs.Log, origin geo.Region) geo.Spread {
	if g, ok := k.Known(log.Name, origin); ok {
		return g.Spread
	}
	return log.Spread()
}

// Start learns how the region's own logs are spread, and what else is held here.
func (k *Keeper) Start(ctx context.Context) (held []broker.Held, err error) {
	if !k.Config.Broker.Clustered() { // whose brokers may have no leader yet
		held, err = k.Broker.CommitLogs(ctx)
	}
	if err != nil {
		return held, err
	}
	if k.elects() { // by the streams that are here, until a master or its voters say more
		for _, log := range k.Logs() {
			if g := first(&log, held, k.Config.Region); g.Former != nil {
				k.known.put(k.Config.Region, g)
			}
		}
		return held, nil
	}
	err = k.Broker.Await(ctx, "what is decided about its queues", func() error { return k.decideFirst(ctx, held) })
	return held, err
}

// decideFirst reads what is decided, and writes down how logs begin of which nothing is.
func (k *Keeper) decideFirst(ctx context.Context, held []broker.Held) error {
	if err := k.read(ctx); err != nil {
		return err
	}
	firsts := map[string][]byte{}
	for _, log := range k.Logs() {
		if _, known := k.Known(log.Name, k.Config.Region); !known && log.Home == "" && slices.Contains(log.Regions, k.Config.Region) { // a bucket's log has one queue
			g := first(&log, held, k.Config.Region)
			firsts[g.Key()] = g.Encode()
		}
	}
	if len(firsts) == 0 {
		return nil
	}
	// Another broker of the region may have been faster: what it wrote counts.
	err := k.Journal.PutAll(ctx, maps.All(firsts), func(broker.Record, []byte) error { return nil })
	if err != nil {
		return err
	}
	return k.read(ctx)
}

// first is that of a log for which nothing was decided: as its streams are, if it has
// any here, else as the configuration says.
func first(log *configs.Log, held []broker.Held, region geo.Region) logs.Generation {
	g := logs.Generation{Log: log.Name, Spread: log.Spread()}
	for _, h := range held {
		if h.ID.Log != log.Name || h.ID.Origin != region {
			continue
		}
		if number := h.Extent.Epochs.Generation(); g.Former == nil || number > g.Number {
			g.Number, g.Spread = number, h.Spread
		}
		g.Former = append(g.Former, h.ID.Queue)
	}
	return g
}

// read takes in what the region has decided about its logs.
func (k *Keeper) read(ctx context.Context) error {
	return k.Journal.Each(ctx, 1, func(r broker.Record) error {
		var g logs.Generation
		if err := json.Unmarshal(r.Data, &g); err != nil {
			return fmt.Errorf("%s, which says how a log is spread over its queues, can't be read: %w", r.Key, err)
		}
		if r.Key == g.WholeKey() {
			k.known.setWhole(g.Log, g.Number)
		}
		k.adopt(k.Config.Region, g)
		return nil
	})
}

// Adopt has an own log go by a generation that was decided, and other nodes and regions hear of
// it.
func (k *Keeper) Adopt(g logs.Generation) {
	k.adopt(k.Config.Region, g)
	k.tell(g)
}

// Inherit is Adopt for what masters before have decided, whatever was known here.
func (k *Keeper) Inherit(g logs.Generation) {
	k.replace(g)
	k.tell(g) // slaves whose files say something else copy what there is
}

func (k *Keeper) replace(g logs.Generation) {
	k.known.set(k.Config.Region, g)
	k.Begin(k.Config.Region, g)
}

// adopt goes by a generation from now on, unless a newer one is known.
func (k *Keeper) adopt(origin geo.Region, g logs.Generation) {
	if k.known.put(origin, g) {
		k.Begin(origin, g)
	}
}

// Begin has the node work on the queues of a log that it has not had before. Before it works on
// any there is nothing to do.
func (k *Keeper) Begin(origin geo.Region, g logs.Generation) {
	log, known := k.LogNamed(g.Log)
	if !known || len(k.Node.Queues()) == 0 || !slices.Contains(log.Origins(), origin) || !slices.Contains(log.Regions, k.Config.Region) {
		return
	}
	k.Node.Begin(log, g.CommitLogs(origin))
	if origin == k.Config.Region {
		k.Gate.Look()
	}
}

// Hear takes in what a control log says of a region's queues, and tells whether that
// is news to people.
func (k *Keeper) Hear(ctx context.Context, origin geo.Region, r control.Record) (news bool) {
	var g logs.Generation
	if err := json.Unmarshal([]byte(r.Payload), &g); err != nil {
		k.Log.Error("passed over a change of a log's queues that can't be read", "text", r.Text, "error", err)
		return true
	}
	switch {
	case origin != k.Config.Region:
		k.adopt(origin, g)
	case k.Lead.Elsewhere() == nil:
		k.recall(ctx, g)
	default: // a slave goes by its master's word
		if _, known := k.Known(g.Log, origin); !known || !k.knows(g) {
			k.replace(g)
		}
	}
	return g.Number > 0
}

// Recall is for a queue that has come to a generation which the region's records may lack.
func (q *Queue) Recall(ctx context.Context, generation uint64) {
	g := q.generation()
	g.Number = max(g.Number, generation)
	q.keeper.recall(ctx, g)
}

// recall has a log go on as the region spread it last, by its control log, where the region
// has lost its own records of that with its disks, and may have written queues as the
// configuration says: the same spread is begun once more. seen is a generation that
// something speaks of. It is tried until it is done: a node that missed a change would leave
// the queues that it leads closed.
func (k *Keeper) recall(ctx context.Context, seen logs.Generation) {
	if k.knows(seen) {
		return
	}
	k.Go(func() {
		for ctx.Err() == nil {
			err := k.recallNow(ctx, seen)
			if err == nil {
				return
			}
			k.Log.Warn("could not take in how a log's queues were changed, trying again", "log", seen.Log, "error", err)
			sleep.For(ctx, retryPause)
		}
	})
}

// errUnread says that the region's control log has yet to be read.
var errUnread = errors.New("the region's control log has yet to be read")

func (k *Keeper) recallNow(ctx context.Context, seen logs.Generation) error {
	if err := k.read(ctx); err != nil || k.knows(seen) {
		return err
	}
	// What other regions have brought back may hold records that were replaced: the last one counts.
	r, read := k.Control.Last(controlKey(seen.Log, k.Config.Region))
	if !read {
		return errUnread
	}
	var told logs.Generation
	if err := json.Unmarshal([]byte(r.Payload), &told); err == nil {
		told.Number = max(told.Number, seen.Number)
		seen = told
	}
	known, _ := k.Known(seen.Log, k.Config.Region)
	next := seen.Next(seen.Spread)
	for _, queue := range known.Queues() {
		if !slices.Contains(next.Former, queue) {
			next.Former = append(next.Former, queue)
		}
	}
	return k.Decisions.Decide(ctx, next)
}

// knows tells whether this region's records have a generation, or a later one.
func (k *Keeper) knows(g logs.Generation) bool {
	known, _ := k.Known(g.Log, k.Config.Region)
	return known.Number > g.Number || known.Number == g.Number && known.Spread == g.Spread
}

// tell has the region's other nodes and the other regions hear of a generation.
func (k *Keeper) tell(g logs.Generation) {
	id := geo.CommitLog{Log: g.Log, Queue: geo.SoleQueue, Origin: k.Config.Region}
	r := control.Record{
		Kind: control.LogQueues, Key: controlKey(g.Log, k.Config.Region), Region: k.Config.Region, Node: k.Config.Node, At: time.Now().UTC(),
		Text: fmt.Sprintf("%s is spread over its queues as %q from now on", id, g.Spread), Payload: control.Payload(g.Encode()),
	}
	k.Control.Insist(r, func(last control.Record, _ geo.Offset) bool {
		var told logs.Generation
		return json.Unmarshal([]byte(last.Payload), &told) != nil || told.Number < g.Number
	})
}

// controlKey is that of the record that tells how a region spreads a log.
func controlKey(log geo.LogName, region geo.Region) string {
	return string(control.LogQueues) + "/" + geo.CommitLog{Log: log, Queue: geo.SoleQueue, Origin: region}.Stream()
}

// TellAll tells again how all logs are spread: who decided it may have died before
// others heard of it, and their files may say something else.
func (k *Keeper) TellAll() {
	if k.elects() { // whose master tells
		return
	}
	for _, log := range k.Logs() {
		if g, known := k.Known(log.Name, k.Config.Region); known {
			k.tell(g)
		}
	}
}

// Outdated says what the configuration had better say of a log's queues, where that isn't how
// they are: each part can be written there as it stands.
func (k *Keeper) Outdated(log configs.Log) string {
	g, known := k.Known(log.Name, k.Config.Region)
	if !known || g.Spread == log.Spread() {
		return ""
	}
	key := ""
	switch {
	case g.Spread.Header != "":
		key = fmt.Sprintf(" and key: {header: %q}", g.Spread.Header)
	case g.Spread.Key > 0:
		key = fmt.Sprintf(" and key: {token: %d}", g.Spread.Key)
	case log.Key != (configs.Key{}):
		key = " and no key"
	}
	return fmt.Sprintf("the configuration of %s still says %q: write queues: %d%s there", k.Config.Node, log.Spread(), max(g.Spread.Queues, 1), key)
}
