package groups

import (
	"context"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/group"
	"geomq/geo/sleep"
	"geomq/node/groups/positions"
	"geomq/node/lead"
	"geomq/node/logs"
)

const (
	// File is where a node keeps what it knows of groups, in its data folder.
	File = "groups.json"
	// newsPause parts two messages to a region about the positions of groups.
	newsPause = 300 * time.Millisecond
	// relayPause is how often what was heard is told on.
	relayPause = 10 * time.Second
	// newsPatience is how long a region may take to hear news.
	newsPatience = 3 * time.Second
	// askedPatience is how long a node that starts waits for regions that could know
	// whose turn it is.
	askedPatience = 5 * time.Second
)

// TakeTurns are the groups of which one region works at a time.
func TakeTurns(known []*group.Definition) (names []string) {
	for _, g := range known {
		if !g.Deleted && g.Scope == group.Once {
			names = append(names, g.Name)
		}
	}
	return names
}

// Rest has all consumers rest whose groups take turns: another region may have got theirs
// meanwhile.
func (k *Keeper) Rest(ctx context.Context) {
	known, _ := k.Positions.Definitions()
	for _, log := range k.Logs() {
		Pause(ctx, log, TakeTurns(slices.DeleteFunc(slices.Clone(known), func(g *group.Definition) bool { return k.consumes(log, g) == nil })))
	}
}

// Pause has the consumers of groups on a log rest, as far as there are any.
func Pause(ctx context.Context, log *logs.Log, groups []string) {
	if len(groups) == 0 {
		return
	}
	held, err := log.Lookup(ctx)
	if err != nil {
		log.Logger.Debug("consumers do not rest", "error", err)
		return
	}
	consumers, _ := held.Consumers(ctx) // those that don't show are paused without a look
	for _, group := range groups {
		c, listed := consumers[group]
		if c.Paused {
			continue
		}
		if !listed {
			if _, err := held.Durable(ctx, "", group); err == nil { // a client's consumer, which nothing would resume
				continue
			}
		}
		if err := held.PauseConsumer(ctx, group); err != nil { // there may be none
			log.Logger.Debug("a consumer does not rest", "group", group, "error", err)
		}
	}
}

// serves tells whether a group works on the log.
func serves(d *logs.Log, g *group.Definition) bool {
	return !d.ID.Control() && g.Consumes(d.Config.Topics)
}

// Define takes a definition out of a control log.
func (k *Keeper) Define(r control.Record) {
	d, err := group.Decode([]byte(r.Payload))
	if err != nil {
		k.Log.Warn("passed over the definition of a consumer group", "key", r.Key, "error", err)
		return
	}
	k.define(d)
}

// sharers are whom this node tells how far groups are: the other regions, in a cluster the
// own region's other nodes with them, and a master's slaves by their names.
func (k *Keeper) sharers() (sharers []geo.Region) {
	for _, region := range k.Config.Regions {
		if region != k.Config.Region || k.Config.Broker.Clustered() {
			sharers = append(sharers, region)
		}
	}
	return append(sharers, lead.Siblings(k.Config)...)
}

// Run tells others how far groups are until ctx ends, and hears it from them. A
// slave only hears: what it would tell of its region is old.
func (k *Keeper) Run(ctx context.Context) {
	var telling sync.WaitGroup
	defer telling.Wait()
	stirred := map[geo.Region]chan struct{}{}
	var asking sync.WaitGroup
	for _, sharer := range k.sharers() {
		stir := make(chan struct{}, 1)
		stirred[sharer] = stir
		answered := make(chan struct{})
		telling.Go(func() {
			defer close(answered)
			k.ask(ctx, sharer)
		})
		asking.Go(func() {
			select {
			case <-answered:
			case <-time.After(askedPatience): // an outdated position repeats messages, but skips none
			}
		})
		telling.Go(func() {
			k.Lead.While(ctx, func(ctx context.Context) { k.tell(ctx, sharer, stir) })
		})
	}
	asking.Wait()
	k.asked.Do(func() { close(k.known) })
	k.save()
	for {
		select {
		case <-ctx.Done():
			k.save()
			return
		case <-k.Positions.Stirred():
		}
		for _, stir := range stirred {
			select {
			case stir <- struct{}{}:
			default:
			}
		}
		if sleep.For(ctx, newsPause) {
			k.save()
		}
	}
}

func (k *Keeper) save() {
	if known, _ := k.Positions.Definitions(); len(known) == 0 {
		return
	}
	if err := k.Positions.Save(filepath.Join(k.Config.Data, File)); err != nil {
		k.Log.Warn("could not write down how far consumer groups are", "error", err)
	}
}

// ask fetches all positions from a region, and retries until it has them or ctx is cancelled:
// unasked, a region sends only the positions that change.
func (k *Keeper) ask(ctx context.Context, region geo.Region) {
	for after := (*positions.Key)(nil); ctx.Err() == nil; {
		attempt, cancel := context.WithTimeout(ctx, askedPatience)
		answer, err := k.Tell(attempt, region, k.Positions.Ask(after))
		cancel()
		var known positions.News
		if err == nil {
			known, err = k.Positions.Take(answer)
		}
		if err != nil {
			sleep.For(ctx, newsPause)
			continue
		}
		if !known.More || len(known.Shares) == 0 {
			return
		}
		after = &known.Shares[len(known.Shares)-1].Key
	}
}

// tell tells one region what is new, until ctx ends. A slave is told what was heard
// as soon: it may be the next to answer for it.
func (k *Keeper) tell(ctx context.Context, region geo.Region, stirred <-chan struct{}) {
	var told positions.Cursor
	relayed, sibling := time.Now(), slices.Contains(lead.Siblings(k.Config), region)
	for ctx.Err() == nil {
		all := sibling || time.Since(relayed) > relayPause
		messages, next := k.Positions.News(told, all)
		err := k.tellAll(ctx, region, messages)
		if err != nil {
			k.Log.Debug("could not tell how far consumer groups are, trying again", "to", region, "error", err)
			sleep.For(ctx, newsPause)
			continue
		}
		if told = next; all {
			relayed = time.Now()
		}
		select {
		case <-stirred:
		case <-ctx.Done():
		}
	}
}

func (k *Keeper) tellAll(ctx context.Context, region geo.Region, messages [][]byte) error {
	for _, m := range messages {
		short, cancel := context.WithTimeout(ctx, newsPatience)
		_, err := k.Tell(short, region, m)
		cancel()
		if err != nil {
			return err
		}
	}
	return nil
}
