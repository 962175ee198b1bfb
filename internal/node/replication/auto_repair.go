package replication

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"geomq/broker"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
	"geomq/mirror"
)

const (
	// The backoff between attempts to rebuild a replica that is missing offsets grows from minRepairBackoff to
	// maxRepairBackoff, or to idleRepairBackoff once the link runs without the repair.
	minRepairBackoff  = 500 * time.Millisecond
	maxRepairBackoff  = 5 * time.Second
	idleRepairBackoff = 30 * time.Second
	// maxLinkHold is how long the link is prevented from appending to such a replica.
	maxLinkHold = time.Minute
)

var (
	// errComplete indicates that the seemingly missing offsets have a recorded reason.
	errComplete = errors.New("no offsets are missing without a recorded reason")
	// errNoRepair indicates that a rebuild would not help, or needs an operator's decision. The link continues as far
	// as it can.
	errNoRepair = errors.New("the replica is left as it is")
	// errOriginUnknown indicates that the origin did not report its first offset.
	errOriginUnknown = errors.New("the origin does not report where its log begins")
)

// autoRepair holds back the link of a replica in which a power cut has left a hole, until the hole is repaired. It rebuilds
// the replica if that is not possible in place. It checks once after each start at which the
// shutdown marker shows the replica as unclean. One goroutine runs it.
type autoRepair struct {
	copy       *Copy
	reason     string        // why there may be a hole
	released   chan struct{} // closed when the link may run
	began      time.Time
	lastLogged string // the state that was last logged
	inPlace    error  // the result of the last repair in place
}

func newAutoRepair(c *Copy) *autoRepair {
	a := &autoRepair{copy: c, released: make(chan struct{}), began: time.Now()}
	safe, reason := c.DataDir.Marker.TailSafe(c.ID.Stream())
	a.reason = reason
	if safe || c.ID.Compacted() || c.IsOwn() || broker.UsesEngine {
		a.releaseLink()
	}
	return a
}

// releaseLink allows the log's link to run.
func (a *autoRepair) releaseLink() {
	if !a.linkReleased() {
		close(a.released)
	}
}

// linkReleased reports whether the link may run.
func (a *autoRepair) linkReleased() bool {
	select {
	case <-a.released:
		return true
	default:
		return false
	}
}

// await blocks until the link may run. It returns false if an operation requests the copy or ctx is cancelled first.
func (a *autoRepair) await(ctx context.Context, asked <-chan struct{}) bool {
	select {
	case <-a.released:
		return true
	case <-asked:
	case <-ctx.Done():
	}
	return false
}

// run returns when no offsets are missing or ctx is cancelled.
func (a *autoRepair) run(ctx context.Context) {
	defer a.copy.showRepair("", false)
	if broker.UsesEngine {
		a.copy.settle(ctx)
		return
	}
	if a.linkReleased() {
		return
	}
	for pause := minRepairBackoff; !a.done(ctx); pause = min(2*pause, a.maxBackoff()) {
		if time.Since(a.began) > maxLinkHold {
			a.releaseLink()
		}
		// The jitter keeps two regions with incomplete replicas from blocking each other forever by querying at the
		// same moment.
		if !sys.Sleep(ctx, pause/2+rand.N(pause)) {
			return
		}
	}
	a.releaseLink()
	if err := a.copy.DataDir.SettleReplica(ctx, a.copy.ID); err != nil {
		a.copy.Logger.Warn("could not record that the replica is complete; the next start checks again", "error", err)
	}
}

func (a *autoRepair) maxBackoff() time.Duration {
	if a.linkReleased() {
		return idleRepairBackoff
	}
	return maxRepairBackoff
}

// done makes one attempt and reports whether the repair is finished.
func (a *autoRepair) done(ctx context.Context) bool {
	held, missing, err := a.findMissing(ctx)
	switch {
	case errors.Is(err, errOriginUnknown):
		a.releaseLink() // whatever the link appends would be copied again
		return false
	case err != nil && ctx.Err() != nil:
		return false
	case err != nil:
		a.report("can't be looked at", fmt.Sprintf("cannot determine which offsets are missing: %v", err))
		return false
	case len(missing) == 0:
		return true
	}
	if a.repairedInPlace(ctx, held, missing) {
		return true
	}
	switch err = a.fromAnyHolder(ctx, held, missing); {
	case err == nil, errors.Is(err, errComplete):
		return true
	case ctx.Err() != nil:
	case errors.Is(err, errNoRepair):
		a.releaseLink()
		a.reportMissing("left", missing, err)
	default:
		a.reportMissing("waits", missing, fmt.Errorf("it will be rebuilt as soon as another region is usable: %w", err))
	}
	return false
}

// repairedInPlace tries to restore only the missing entries, and reports whether that was sufficient.
func (a *autoRepair) repairedInPlace(ctx context.Context, held logs.Stored, missing geo.Ranges) bool {
	files, err := a.copy.manager.Broker.Blocks().Copy(a.copy.ID)
	if err == nil && !a.copy.manager.Config.Broker.RebuildWholeLogs {
		_ = files.NoteFront(missing[0]) // it is kept in memory, and the replica stays unclean
	}
	a.inPlace = a.copy.repairBlocks(ctx, a.copy.blockHolders(), nil).err
	missing, err = held.Unexplained(ctx)
	return a.inPlace == nil && err == nil && len(missing) == 0 && !a.copy.manager.Config.Broker.RebuildWholeLogs
}

// findMissing returns the replica's missing offsets. It returns none if there is no replica, or if the stream is not a
// replica, which the link reports. The error is errOriginUnknown if offsets can only be missing at the front.
func (a *autoRepair) findMissing(ctx context.Context) (logs.Stored, geo.Ranges, error) {
	held, err := a.copy.Lookup(ctx)
	if errors.Is(err, mirror.ErrNoLog) || errors.Is(err, mirror.ErrStream) {
		return held, nil, nil
	}
	if err != nil {
		return held, nil, err
	}
	missing, err := held.Unexplained(ctx)
	if err == nil && len(missing) == 0 {
		missing, err = a.front(ctx, held)
	}
	return held, missing, err
}

// front returns the offsets that are missing before the replica's first one. If the oldest block file reached the disk
// empty, they look trimmed. Only the origin can tell, because it trims first. A slave trims its own copy, and may have
// been the master, so its first offset implies nothing. Nor does that of a log without an origin.
func (a *autoRepair) front(ctx context.Context, held logs.Stored) (geo.Ranges, error) {
	own, err := held.Extent(ctx)
	if err != nil || own.First <= 1 || a.copy.IsOwn() || a.copy.NoOrigin() {
		return nil, err
	}
	origin := a.copy.ID.Origin
	replies, _ := a.copy.QueryAll(ctx, []geo.Region{origin})
	if !replies[origin].Ready {
		return nil, errOriginUnknown
	}
	first := max(replies[origin].Extent.First, 1)
	if first >= own.First {
		return nil, nil
	}
	reasons, err := held.Reasons(ctx, own.Epochs)
	return geo.Classify(geo.Ranges{{First: 1, Last: own.First - 1}}, first, reasons), err
}

// reportMissing reports the replica's missing offsets.
func (a *autoRepair) reportMissing(state string, missing geo.Ranges, err error) {
	a.report(state, fmt.Sprintf("%s; %v", a.what("is missing", missing), err))
}

func (a *autoRepair) what(verb string, missing geo.Ranges) string {
	return fmt.Sprintf("the replica %s offsets %s for no recorded reason (%s)", verb, missing.Brief(), a.reason)
}

// report shows text in the status, and logs it if state has changed. The text may change with every attempt.
func (a *autoRepair) report(state, text string) {
	a.copy.showRepair(text, !a.linkReleased())
	if state != a.lastLogged {
		a.lastLogged = state
		a.copy.Logger.Warn("a replica may have to be rebuilt", "what", text)
	}
}

// steps reports the steps of an automatic repair in the status.
func (a *autoRepair) steps(missing geo.Ranges, from geo.Region) lifecycle.Steps {
	return lifecycle.Steps{Report: func(s api.Step) {
		if s.State == api.StepPlanned || s.State == api.StepRunning {
			a.reportMissing("mending", missing, fmt.Errorf("it is being rebuilt automatically from %s: %s", from, s.Name))
		}
	}}
}
