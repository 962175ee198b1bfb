package buckets

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/admin"
	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/mirror"
	"geomq/node/lead"
	"geomq/node/logs"
)

// pause is how often buckets are looked at.
const pause = time.Second

// Deps are what a Keeper needs of its node.
type Deps struct {
	*Definitions
	Config *configs.Config
	Broker *broker.Broker
	Lead   lead.Lead
	Node   Node
	Log    *slog.Logger
	// Put brings what a client has put to a region, which answers by Keeper.Store there.
	Put func(ctx context.Context, to geo.Region, m *nats.Msg) (answer []byte, err error)
	// Silent are the regions that don't answer.
	Silent func() []geo.Region
	// Status is how another region is, Own which streams clients have made for themselves.
	Status func(context.Context, geo.Region) (admin.Status, error)
	Own    func() []admin.OwnStreams
	// Record writes into the region's control log.
	Record func(control.Record) (written <-chan struct{})
	// Full says why the region can't have so many logs more, or nothing.
	Full func(more int) string
}

// Node is what a Keeper asks of its node about logs.
type Node interface {
	// Begin has the node work on a bucket's log, and on none that the bucket had before.
	Begin(geo.Bucket, configs.Log, geo.CommitLog)
	// End removes what is here of a log that the bucket had. What lies behind through goes into the ledger first.
	End(ctx context.Context, id geo.CommitLog, through geo.Offset, why string) error
	// Close keeps clients from writing a log; without a reason it lets them again.
	Close(ctx context.Context, id geo.CommitLog, why string) error
	// Make makes an own log that begins as another one, behind its fence, and Settle says that it is whole.
	Make(ctx context.Context, log configs.Log, id geo.CommitLog, like geo.Extent) (logs.Stored, error)
	Settle(id geo.CommitLog, end geo.Offset) error
	// Blocked returns why the link of a log is paused or halted, or "".
	Blocked(geo.CommitLog) string
	// Worked finds a log that the node works on, or nil.
	Worked(geo.CommitLog) *logs.Log
}

// Keeper looks after the buckets in a node's region.
type Keeper struct {
	Deps
	news    chan struct{} // holds a token when a definition is new
	carrier *carrier
	left    map[geo.Bucket]uint64  // of Run: up to which number nothing is here of former logs
	checked map[geo.Bucket]checked // of Run

	mu       sync.Mutex // guards problems
	problems map[geo.Bucket]string
}

// New is the Keeper of a node whose broker runs.
func New(deps Deps) *Keeper {
	k := &Keeper{Deps: deps, news: make(chan struct{}, 1), left: map[geo.Bucket]uint64{}, checked: map[geo.Bucket]checked{}, problems: map[geo.Bucket]string{}}
	k.carrier = &carrier{keeper: k, room: make(chan struct{}, mostCarried), subs: map[geo.Bucket]*nats.Subscription{}, last: map[string]chan struct{}{}}
	return k
}

// Hear takes in what a region has recorded.
func (k *Keeper) Hear(r control.Record) {
	var d Definition
	if err := json.Unmarshal([]byte(r.Payload), &d); err != nil || d.Log().Log == "" {
		k.Log.Warn("passed over a record of a bucket", "region", r.Region, "text", r.Text, "error", err)
		return
	}
	k.define(d)
}

// define goes by a definition from now on, unless a newer one is known.
func (k *Keeper) define(d Definition) {
	if !k.Take(d) {
		return
	}
	k.Node.Begin(d.Bucket, k.logOf(d), d.Log())
	select {
	case k.news <- struct{}{}:
	default:
	}
}

// Run looks after them until ctx ends.
func (k *Keeper) Run(ctx context.Context) {
	defer k.carrier.stop()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-k.news:
		case <-timer.C:
		}
		for _, d := range k.All() {
			k.note(ctx, d, k.keep(ctx, d))
		}
		timer.Reset(pause)
	}
}

// note remembers what is wrong with a bucket here, and tells news once.
func (k *Keeper) note(ctx context.Context, d Definition, err error) {
	text := ""
	if err != nil {
		text = err.Error()
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if text != "" && text != k.problems[d.Bucket] && ctx.Err() == nil {
		k.Log.Warn("a bucket is not here as it should be, trying again", "bucket", d.Bucket, "error", err)
	}
	k.problems[d.Bucket] = text
}

// keep has clients find the bucket here, and carries home what they put.
func (k *Keeper) keep(ctx context.Context, d Definition) error {
	if k.left[d.Bucket] != d.Number { // first, so that nobody writes into what this region has given away
		if err := k.leave(ctx, d, func(id geo.CommitLog) bool { return d.Deleted || id.Origin == k.Config.Region }); err != nil {
			return err
		}
	}
	if d.Deleted {
		return k.release(ctx, d)
	}
	k.Broker.Reserve(d.Bucket)
	if err := k.carrier.carry(d.Bucket, d.Home != k.Config.Region); err != nil {
		return err
	}
	if err := k.Broker.CloseDivergedBucket(ctx, d.Bucket); err != nil { // on every node: only followers notice it
		return err
	}
	log := k.Node.Worked(d.Log())
	if log == nil || !k.acts(ctx, log) {
		return nil
	}
	state, err := k.Broker.Bucket(ctx, d.Bucket)
	if err == nil && state.Log == d.Log().Stream() {
		err = k.dropStale(ctx, d, log, state)
	} else if err == nil && !k.ready(ctx, d, log) {
		return nil
	}
	if err != nil {
		return err
	}
	if err := k.Broker.OpenBucket(ctx, d.Log()); err != nil || k.left[d.Bucket] == d.Number {
		return err
	}
	err = k.leave(ctx, d, func(geo.CommitLog) bool { return true })
	if err == nil {
		k.left[d.Bucket] = d.Number
	}
	return err
}

// ready tells whether what is here of a bucket's log can be shown: no less than clients have seen before, and no
// part of it while the rest is on its way.
func (k *Keeper) ready(ctx context.Context, d Definition, log *logs.Log) bool {
	held, err := log.Lookup(ctx)
	if err != nil {
		return false // its link has yet to make it
	}
	extent, err := held.Extent(ctx)
	if err != nil || extent.Last < d.begins() {
		return false
	}
	return log.IsOrigin() || k.lost(d.Home) || caughtUp(log, extent)
}

// caughtUp reports whether a replica with that extent has everything that its link's source has.
func caughtUp(log *logs.Log, extent geo.Extent) bool {
	s := log.Link.Status()
	return s.State == mirror.StateStreaming && extent.Last >= s.Head.Last
}

// acts tells whether this node is the one of its region that makes the bucket, or has a broker of its own.
func (k *Keeper) acts(ctx context.Context, log *logs.Log) bool {
	return k.Config.Broker.Elects() || k.Lead.Writes(ctx, log)
}

// release lets clients have a deleted bucket's name for themselves.
func (k *Keeper) release(ctx context.Context, d Definition) error {
	if k.left[d.Bucket] == d.Number {
		return nil
	}
	err := errors.Join(k.carrier.carry(d.Bucket, false), k.Broker.CloseBucket(ctx, d.Bucket))
	if err == nil {
		k.Broker.Release(d.Bucket)
		err = k.Broker.Admit([]geo.Topic{d.Bucket.Topic()})
	}
	if err == nil {
		k.left[d.Bucket] = d.Number
	}
	return err
}

// leave removes logs that the bucket had before. What this region alone had of them goes into the ledger,
// unless the bucket is deleted.
func (k *Keeper) leave(ctx context.Context, d Definition, which func(geo.CommitLog) bool) error {
	held, err := k.Broker.CommitLogs(ctx)
	if err != nil {
		return err
	}
	var errs []error
	for _, h := range held {
		if !d.outlives(h.ID) || !which(h.ID) {
			continue
		}
		through := d.through(h.ID)
		if d.Deleted {
			through = h.Extent.Last
		}
		errs = append(errs, k.Node.End(ctx, h.ID, through, fmt.Sprintf("bucket %s has got another home, %s, without it", d.Bucket, d.Home)))
	}
	return errors.Join(errs...)
}
