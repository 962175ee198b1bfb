package mirror

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/wan"
	"geomq/internal/sys"
)

const (
	// fetchCredit is the maximum number of uncompressed bytes in flight for a fetch.
	fetchCredit = 1 << 20
	// creditDelay lets several frames share a Credit. Among scattered holes each entry is a frame, and a Credit for each would
	// overflow the source's queue.
	creditDelay = time.Millisecond
)

// FetchConfig configures Fetch.
type FetchConfig struct {
	Log geo.CommitLog
	// Held is the local copy of the log, which provides the known epochs and deletions.
	Held HeldLog
	// Holder is the region to fetch from, and To the local region.
	Holder, To geo.Region
	Dialer     Dialer
	// Range is the range to fetch. Known holes are skipped.
	Range geo.Range
	// Lacking are offsets that the holder is missing. It then sends the other entries of their blocks, which no seal can verify.
	Lacking   geo.Ranges
	Codec     Codec
	Heartbeat time.Duration
}

// FetchError indicates that a fetch session ended before it was complete.
type FetchError struct {
	Log    geo.CommitLog
	Holder geo.Region
	Cause  Cause
	Text   string
}

func (e *FetchError) Error() string {
	return fmt.Sprintf("fetch entries of %s from %s: %s (%s)", e.Log, e.Holder, e.Text, e.Cause)
}

// Fetch reads a range of a log from another region in one session of the link protocol, without changing any local
// state, and passes the entries to each in offset order. They are valid only during the call, and are unverified:
// compare them with a seal before storing them. A failed session returns a *FetchError. An error from each stops the
// fetch and is returned unchanged.
//
// Either copy may have later epochs than the other, provided that the range lies before them.
func Fetch(ctx context.Context, cfg FetchConfig, each func([]entry.Entry) error) error {
	cfg.Heartbeat = min(max(cfg.Heartbeat, minHeartbeat), maxHeartbeat)
	initial, err := fetchState(ctx, cfg)
	if err != nil {
		return fmt.Errorf("fetch entries of %s: %w", cfg.Log, err)
	}
	f := &fetch{cfg: cfg, each: each, epochs: initial.Epochs, start: time.Now(), limiter: limiterFor(cfg.Dialer, cfg.Holder, nil)}
	credit := uint64(fetchCredit)
	if _, allowance := f.limiter.status(&f.account); allowance.PerSec > 0 {
		credit = min(max(allowance.PerSec, 4*minFrame), credit)
	}
	latency := wan.MaxLatency(cfg.Dialer, cfg.Holder)
	f.machine = NewSink(SinkConfig{
		Session: Session(rand.Uint64()), Log: cfg.Log, To: cfg.To, Credit: credit, Frame: min(maxFrame, int(credit)) / 4,
		Codecs: []string{cfg.Codec.String()}, Heartbeat: cfg.Heartbeat, RoundTrip: latency, readOnly: true,
		Answer: peerTimeout(cfg.Heartbeat) + wan.HandshakeRoundTrips*latency,
	})
	// The holder need not know the epochs after the range.
	if later := slices.IndexFunc(f.epochs, func(e geo.Epoch) bool { return e.PrevEnd >= cfg.Range.Last }); later > 0 {
		initial.Epochs = f.epochs[:later]
	}
	return f.run(ctx, initial)
}

// fetchState returns the state of a hypothetical replica that ends just before the range.
func fetchState(ctx context.Context, cfg FetchConfig) (ReplicaState, error) {
	extent, err := cfg.Held.Extent(ctx)
	if err != nil {
		return ReplicaState{}, err
	}
	initial := ReplicaState{Exists: true, Last: cfg.Range.First - 1, Epochs: extent.Epochs, Unsealed: maxBlock, Gaps: cfg.Lacking}
	var known holes
	if err := known.addProvisional(ctx, cfg.Held); err != nil {
		return initial, err
	}
	err = eachDeletion(ctx, cfg.Held, 0, func(d *geo.Deletion) { known.add(d); initial.Deletions = d.Number })
	initial.Deleted = known.deleted
	return initial, err
}

// fetch drives the Sink of one session. Only run's goroutine uses it.
type fetch struct {
	cfg     FetchConfig
	each    func([]entry.Entry) error
	epochs  geo.Epochs // of the local copy
	machine *Sink
	conn    Conn
	start   time.Time
	limiter *RateLimiter
	account limiterAccount

	unpacker Unpacker
	entries  []entry.Entry
	position Applied // the position of the hypothetical replica
	done     bool
	err      error // why the session ended early
}

func (f *fetch) run(ctx context.Context, initial ReplicaState) error {
	in := make(chan received, 4)
	f.position = Applied{Last: initial.Last, Deletions: initial.Deletions}
	f.step(ctx, Start{initial})
	if f.conn == nil {
		return f.err
	}
	ctx, cancel := context.WithCancel(ctx)
	received := make(chan struct{})
	go func() { defer close(received); receiveAll(ctx, f.conn, in) }()
	defer func() { cancel(); f.conn.Close(); <-received }()
	ticker := time.NewTicker(f.cfg.Heartbeat)
	defer ticker.Stop()
	f.step(ctx, Tick{time.Since(f.start)}) // silence must not be counted from before the dial
	reported := f.position
	var report <-chan time.Time
	for f.err == nil && !f.done {
		if report == nil && f.position != reported {
			report = time.After(creditDelay)
		}
		// Credit is granted as messages are processed, so they wait for the rate limiter.
		messages := in
		var retry <-chan time.Time
		if wait := f.limiter.delay(&f.account); wait > 0 {
			messages = nil
			retry = time.After(wait)
		}
		select {
		case <-ctx.Done():
			f.err = ctx.Err()
		case <-retry:
		case <-report:
			report = nil
			reported = f.position
			f.step(ctx, reported)
		case r := <-messages:
			f.limiter.charge(&f.account, uint64(len(r.data)))
			f.step(ctx, r.event())
		case <-ticker.C:
			if path, ok := f.conn.(Counter); ok {
				f.step(ctx, BytesReceived{path.Came()})
			}
			f.step(ctx, Tick{time.Since(f.start)})
		}
	}
	if f.err == nil || ctx.Err() != nil {
		f.bye(ctx)
	}
	for f.limiter.delay(&f.account) > 0 && ctx.Err() == nil { // otherwise many small fetches would not be limited
		sys.Sleep(ctx, maxLimiterPoll)
	}
	return f.err
}

// bye tells the holder that the fetch is complete.
func (f *fetch) bye(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTimeout)
	defer cancel()
	// The session is over whether or not this arrives.
	_ = f.conn.Send(ctx, Encode(nil, &Bye{Session: f.machine.cfg.Session, Cause: CauseDone}))
}

// step passes an event to the state machine and executes its actions.
func (f *fetch) step(ctx context.Context, ev Event) {
	for _, action := range f.machine.Step(ev) {
		f.do(ctx, action)
		if f.done || f.err != nil {
			return
		}
	}
}

func (f *fetch) do(ctx context.Context, action Action) {
	switch a := action.(type) {
	case Send:
		f.send(ctx, a.Message)
	case Adopt:
		f.err = f.validate(a.Epochs)
	case Apply:
		f.apply(a.Frame)
	case Leave:
		f.reach(a.Last)
	case Delete:
		f.position.Deletions = a.Deletion.Number
	case End:
		f.err = f.failed(a.Cause, a.Text)
	}
}

// validate returns an error unless a holder with the given epochs has the whole range, in the same epochs as the local copy.
func (f *fetch) validate(epochs geo.Epochs) error {
	r, known := f.cfg.Range, len(f.epochs)
	if head, _ := f.machine.Head(); head.Last < r.Last {
		return f.failed(CauseAhead, fmt.Sprintf("the holder ends at offset %d, but %s were requested", head.Last, r))
	}
	if f.epochs.Extends(epochs) {
		return nil // the holder has no epoch that the local copy lacks
	}
	if epochs.Extends(f.epochs) && r.Last < epochs[known].First {
		return nil // the holder's additional epochs begin after the range
	}
	return f.failed(CauseEpochs, fmt.Sprintf("offsets %s may be different entries in the holder's epochs %s and the local epochs %s", r, epochs.Describe(), f.epochs.Describe()))
}

func (f *fetch) failed(cause Cause, text string) error {
	return &FetchError{Log: f.cfg.Log, Holder: f.cfg.Holder, Cause: cause, Text: text}
}

func (f *fetch) send(ctx context.Context, m Message) {
	ctx, cancel := context.WithTimeout(ctx, f.machine.cfg.Answer)
	defer cancel()
	var err error
	if f.conn == nil {
		f.conn, err = f.cfg.Dialer.Dial(ctx, f.cfg.Holder, Encode(nil, m))
	} else if m.Kind() == KindBye {
		f.bye(ctx)
	} else {
		// The holder's last message, such as a Refusal, may still be waiting to be received. If there is none, the
		// receive error ends the session.
		_ = f.conn.Send(ctx, Encode(nil, m))
	}
	switch {
	case errors.Is(err, ErrNoSource):
		f.err = f.failed(CauseAnswering, err.Error())
	case err != nil:
		f.err = f.failed(CauseLost, err.Error())
	}
}

// apply passes on the entries of frame that are in the range.
func (f *fetch) apply(frame *Frame) {
	var err error
	if f.entries, err = f.unpacker.Unpack(f.entries[:0], frame); err != nil {
		f.err = f.failed(CauseDamaged, err.Error())
		return
	}
	wanted := f.entries
	for len(wanted) > 0 && wanted[0].Offset < f.cfg.Range.First {
		wanted = wanted[1:]
	}
	for len(wanted) > 0 && wanted[len(wanted)-1].Offset > f.cfg.Range.Last {
		wanted = wanted[:len(wanted)-1]
	}
	if len(wanted) > 0 {
		if f.err = f.each(wanted); f.err != nil {
			return
		}
	}
	f.reach(frame.Last())
}

func (f *fetch) reach(last geo.Offset) {
	f.position.Last = max(f.position.Last, last)
	f.done = f.position.Last >= f.cfg.Range.Last
}
