// Package own watches the streams that clients have made for themselves in a node's region.
//
//	keeper := own.New(own.Deps{…})
//	go keeper.Run(ctx)
//	keeper.Hear(record) // of other regions
//	keeper.Show()       // as they were seen last
//
// They live in one region and count for none of geomq's guarantees. But they share its disk: where that is
// full, or they have more than own.max_bytes together, nobody can write into them or make more, until there
// is room again. Deleting and purging go on. A Keeper may be used by any number of goroutines.
package own

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"geomq/admin"
	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/sleep"
	"geomq/node/gate"
)

const (
	// pause is how often the disk's word is looked at, listPause how often the broker is asked.
	pause     = time.Second
	listPause = 10 * time.Second
	// mostNamed is how many streams a record and a status name.
	mostNamed = 100
)

// Refusal says why clients have no streams of their own at a node, or nothing.
func Refusal(cfg *configs.Config) string {
	switch {
	case !cfg.Own.Allow:
		return "clients have no streams, buckets or object stores of their own here: the node's configuration has own.allow: false"
	case cfg.Broker.Elects():
		return fmt.Sprintf("clients have no streams, buckets or object stores of their own in %s: its master and slaves keep logs only, and a new master would lack them", cfg.Region)
	}
	return ""
}

// Deps are what a Keeper needs of its node.
type Deps struct {
	Config *configs.Config
	Now    func() *configs.Config // Config, as it has changed since the start
	Broker *broker.Broker
	Gate   *gate.Gate
	// Speaks tells whether this node is the one of its region that records what all should know, and
	// Record does.
	Speaks func(context.Context) bool
	Record func(control.Record) (written <-chan struct{})
	Log    *slog.Logger
}

// Keeper looks after them.
type Keeper struct {
	Deps

	// Of Run.
	listed time.Time
	full   string             // what the disk's word was then
	shut   string             // why they are closed
	closed []broker.OwnStream // some may be gone since

	mu      sync.Mutex // guards what follows
	streams []broker.OwnStream
	heard   map[geo.Region]admin.OwnStreams // what regions recorded last
}

// New is the Keeper of a node that has not looked yet.
func New(deps Deps) *Keeper { return &Keeper{Deps: deps, heard: map[geo.Region]admin.OwnStreams{}} }

// Show is what a status says of them: of this region as they are, of others as they were heard of last.
func (k *Keeper) Show() (all []admin.OwnStreams) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if own := k.now(); len(own.Streams) > 0 {
		all = append(all, own)
	}
	for region, heard := range k.heard {
		if region != k.Config.Region && len(heard.Streams) > 0 {
			all = append(all, heard)
		}
	}
	return all
}

// now needs mu.
func (k *Keeper) now() admin.OwnStreams {
	shown := admin.OwnStreams{Region: k.Config.Region}
	for i, s := range k.streams {
		if shown.Bytes += s.Bytes; i < mostNamed {
			shown.Streams = append(shown.Streams, s.String())
		}
	}
	shown.More = len(k.streams) - len(shown.Streams)
	return shown
}

// Hear takes in what a region has recorded.
func (k *Keeper) Hear(r control.Record) {
	var told admin.OwnStreams
	if err := json.Unmarshal([]byte(r.Payload), &told); err != nil {
		k.Log.Warn("passed over a record of clients' own streams", "region", r.Region, "error", err)
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.heard[told.Region] = told
}

// tell records which there are, if that is another answer than the last.
func (k *Keeper) tell(ctx context.Context) {
	k.mu.Lock()
	own := k.now()
	last := k.heard[own.Region]
	k.mu.Unlock()
	if slices.Equal(own.Streams, last.Streams) && own.More == last.More || !k.Speaks(ctx) {
		return
	}
	text := "clients have no streams of their own any more in " + string(own.Region)
	if len(own.Streams) > 0 {
		text = fmt.Sprintf("clients have %d streams of their own in %s: %s", len(own.Streams)+own.More, own.Region, strings.Join(own.Streams, ", "))
	}
	payload, _ := json.Marshal(own) // names and numbers: can't fail
	k.Record(control.Record{Kind: control.OwnStreams, Key: string(control.OwnStreams), Text: text, Payload: control.Payload(payload)})
}

// Run looks until ctx ends.
func (k *Keeper) Run(ctx context.Context) {
	for Refusal(k.Config) == "" && ctx.Err() == nil {
		if err := k.look(ctx); err != nil && ctx.Err() == nil {
			k.Log.Warn("could not look after clients' own streams, trying again", "error", err)
		}
		sleep.For(ctx, pause)
	}
}

func (k *Keeper) look(ctx context.Context) error {
	full := k.Gate.For(gate.Disk)
	if time.Since(k.listed) < listPause && full == k.full {
		return nil
	}
	streams, err := k.Broker.OwnStreams(ctx)
	if err != nil {
		return err
	}
	k.mu.Lock()
	k.streams = streams
	k.mu.Unlock()
	if !k.listed.IsZero() { // what was recorded before is known by the second look
		k.tell(ctx)
	}
	k.listed, k.full = time.Now(), full
	why := k.why(full, streams)
	if why == k.shut {
		return nil
	}
	k.Log.Warn("clients' own streams", "streams", len(streams), "closed", why)
	if why == "" {
		err = k.Broker.AdmitOwn(k.closed)
	} else {
		k.closed = append(k.closed, streams...)
		err = k.Broker.ShutOwn(why, k.closed)
	}
	if err != nil {
		k.listed = time.Time{} // it is tried again at once
		return err
	}
	if k.shut = why; why == "" {
		k.closed = nil
	}
	return nil
}

// why says why clients can't write into their own streams, or nothing.
func (k *Keeper) why(full string, streams []broker.OwnStream) string {
	sum := uint64(0)
	for _, s := range streams {
		sum += s.Bytes
	}
	switch most := k.Now().Own.MaxBytes; {
	case full != "":
		return fmt.Sprintf("clients' own streams in %s take nothing: %s", k.Config.Region, full)
	case most > 0 && sum >= uint64(most):
		return fmt.Sprintf("clients' own streams in %s have reached own.max_bytes (%v) together: purge or delete some", k.Config.Region, most)
	}
	return ""
}
