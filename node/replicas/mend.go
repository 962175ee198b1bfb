package replicas

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"geomq/admin"
	"geomq/geo"
	"geomq/geo/sleep"
	"geomq/mirror"
	"geomq/node/logs"
	"geomq/node/steps"
)

const (
	// The backoff between attempts to rebuild a replica that is missing offsets grows from minRepairBackoff to
	// maxRepairBackoff, or to idleRepairBackoff once the link runs without the repair.
	mendPause     = 500 * time.Millisecond
	mendPauseMost = 5 * time.Second
	mendPauseIdle = 30 * time.Second
	// maxLinkHold is how long the link is prevented from appending to such a replica.
	mendHold = time.Minute
)

var (
	// errComplete indicates that the seemingly missing offsets have a recorded reason.
	errWhole = errors.New("no offsets are missing without a recorded reason")
	// errNoRepair indicates that a rebuild would not help, or needs an operator's decision. The link continues as far
	// as it can.
	errLeave = errors.New("the replica is left as it is")
	// errOriginUnknown indicates that the origin did not report its first offset.
	errUntold = errors.New("the origin does not report where its log begins")
)

// autoRepair rebuilds a replica in which a power cut has left a hole. It checks once after each start at which the
// shutdown marker shows the replica as unclean. One goroutine runs it.
type mend struct {
	copy  *Copy
	doubt string        // why there may be a hole
	may   chan struct{} // closed when the link may run
	began time.Time
	said  string // the state that was last logged
}

func newMend(c *Copy) *mend {
	m := &mend{copy: c, may: make(chan struct{}), began: time.Now()}
	safe, doubt := c.Folder.Mark.TailSafe(c.ID.Stream())
	if m.doubt = doubt; safe || c.ID.Compacted() || c.IsOwn() {
		m.letLink()
	}
	return m
}

// releaseLink allows the log's link to run.
func (m *mend) letLink() {
	if !m.lets() {
		close(m.may)
	}
}

// linkReleased reports whether the link may run.
func (m *mend) lets() bool {
	select {
	case <-m.may:
		return true
	default:
		return false
	}
}

// await blocks until the link may run. It returns false if an operation requests the copy or ctx is cancelled first.
func (m *mend) await(ctx context.Context, asked <-chan struct{}) bool {
	select {
	case <-m.may:
		return true
	case <-asked:
	case <-ctx.Done():
	}
	return false
}

// run returns when no offsets are missing or ctx is cancelled.
func (m *mend) run(ctx context.Context) {
	defer m.copy.showMend("", false)
	if m.lets() {
		return
	}
	for pause := mendPause; !m.done(ctx); pause = min(2*pause, m.longest()) {
		if time.Since(m.began) > mendHold {
			m.letLink()
		}
		// The jitter keeps two regions with incomplete replicas from blocking each other forever by querying at the
		// same moment.
		if !sleep.For(ctx, pause/2+rand.N(pause)) {
			return
		}
	}
	m.letLink()
	if err := m.copy.Folder.SettleReplica(ctx, m.copy.ID); err != nil {
		m.copy.Logger.Warn("could not record that the replica is complete; the next start checks again", "error", err)
	}
}

func (m *mend) longest() time.Duration {
	if m.lets() {
		return mendPauseIdle
	}
	return mendPauseMost
}

// done makes one attempt and reports whether the repair is finished.
func (m *mend) done(ctx context.Context) bool {
	held, lacking, err := m.look(ctx)
	switch {
	case errors.Is(err, errUntold):
		m.letLink() // whatever the link appends would be copied again
		return false
	case err != nil:
		m.tell("can't be looked at", fmt.Sprintf("cannot determine which offsets are missing: %v", err))
		return false
	case len(lacking) == 0:
		return true
	}
	switch err = m.fromAnybody(ctx, held, lacking); {
	case err == nil, errors.Is(err, errWhole):
		return true
	case ctx.Err() != nil:
	case errors.Is(err, errLeave):
		m.letLink()
		m.say("left", lacking, err)
	default:
		m.say("waits", lacking, fmt.Errorf("it will be rebuilt as soon as another region is usable: %w", err))
	}
	return false
}

// findMissing returns the replica's missing offsets. It returns none if there is no replica, or if the stream is not a
// replica, which the link reports. The error is errOriginUnknown if offsets can only be missing at the front.
func (m *mend) look(ctx context.Context) (logs.Stored, geo.Ranges, error) {
	held, err := m.copy.Lookup(ctx)
	if errors.Is(err, mirror.ErrNoLog) || errors.Is(err, mirror.ErrStream) {
		return held, nil, nil
	}
	if err != nil {
		return held, nil, err
	}
	lacking, err := held.Unexplained(ctx)
	if err == nil && len(lacking) == 0 {
		lacking, err = m.front(ctx, held)
	}
	return held, lacking, err
}

// front returns the offsets that are missing before the replica's first one. If the oldest block file reached the disk
// empty, they look trimmed. Only the origin can tell, because it trims first. A slave trims its own copy, and may have
// been the master, so its first offset implies nothing.
func (m *mend) front(ctx context.Context, held logs.Stored) (geo.Ranges, error) {
	own, err := held.Extent(ctx)
	if err != nil || own.First <= 1 || m.copy.IsOwn() {
		return nil, err
	}
	origin := m.copy.ID.Origin
	told, _ := m.copy.AskAll(ctx, []geo.Region{origin})
	if !told[origin].Ready {
		return nil, errUntold
	}
	first := max(told[origin].Extent.First, 1)
	if first >= own.First {
		return nil, nil
	}
	explained, err := held.Explained(ctx, own.Epochs)
	return explained.Without(geo.Range{First: first, Last: own.First - 1}), err
}

// reportMissing reports the replica's missing offsets.
func (m *mend) say(state string, lacking geo.Ranges, err error) {
	m.tell(state, fmt.Sprintf("%s; %v", m.what("is missing", lacking), err))
}

func (m *mend) what(verb string, lacking geo.Ranges) string {
	return fmt.Sprintf("the replica %s offsets %s for no recorded reason (%s)", verb, lacking.Brief(), m.doubt)
}

// report shows text in the status, and logs it if state has changed. The text may change with every attempt.
func (m *mend) tell(state, text string) {
	m.copy.showMend(text, !m.lets())
	if state != m.said {
		m.said = state
		m.copy.Logger.Warn("a replica may have to be rebuilt", "what", text)
	}
}

// steps reports the steps of an automatic repair in the status.
func (m *mend) steps(lacking geo.Ranges, from geo.Region) steps.Steps {
	return steps.Steps{Report: func(s admin.Step) {
		if s.State == admin.StepPlanned || s.State == admin.StepRunning {
			m.say("mending", lacking, fmt.Errorf("it is being rebuilt automatically from %s: %s", from, s.Name))
		}
	}}
}
