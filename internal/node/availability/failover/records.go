package failover

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/states"
	"geomq/geo/vote"
	"geomq/geo/wan"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/sys"
	"geomq/mirror"
)

// records implements voteTransport with the region's control log and direct messages to other regions.
//
// In a region with several brokers, the leader of the control log votes. A former leader may not know that it was
// replaced, so a record is written only if no other node has written its key since this node began voting.
type records struct {
	ctrl    *Controller
	sending sync.WaitGroup // direct messages in flight

	mu      sync.Mutex                 // guards the fields below
	read    map[vote.Target]geo.Offset // end of the control log when Own read it
	overrun func()                     // restarts voting
}

// Own implements voteTransport.
func (r *records) Own(ctx context.Context, target vote.Target) ([]vote.Record, error) {
	log := r.ctrl.ControlLog
	select {
	case <-log.PutReliable(control.Record{}, nil):
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	r.mu.Lock()
	r.read[target] = log.End()
	r.mu.Unlock()
	var own []vote.Record
	for _, record := range log.All(control.Vote) {
		if v, err := decodeVote(record); err == nil && v.Target == target {
			own = append(own, v)
		}
	}
	return own, nil
}

// Write implements voteTransport.
func (r *records) Write(v vote.Record) (written <-chan struct{}) {
	payload, err := v.Encode()
	if err != nil { // a bug in package vote
		r.ctrl.Log.Error("could not encode a vote", "error", err)
		return make(chan struct{})
	}
	return r.put(control.Record{Kind: control.Vote, Key: v.Key(), Text: v.String(), Payload: control.Payload(payload)}, v.Target)
}

// put writes a record that belongs to a decision about target.
func (r *records) put(record control.Record, target vote.Target) (written <-chan struct{}) {
	record.Region = r.ctrl.Config.Region
	record.Node = r.ctrl.Config.Node
	record.At = time.Now().UTC()
	return r.ctrl.ControlLog.PutReliable(record, func(last control.Record, at geo.Offset) bool { return r.permit(target, last, at) })
}

// permit reports whether the last record of a key is this node's, or was known to it. Otherwise another node is voting,
// and this one stops before the record can count as written.
func (r *records) permit(target vote.Target, last control.Record, at geo.Offset) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if last.Node == "" || last.Node == r.ctrl.Config.Node || at <= r.read[target] {
		return true
	}
	r.ctrl.Log.Info("another node of the region votes now", "peer", last.Node)
	if r.overrun != nil {
		r.overrun()
	}
	return false
}

// onOverrun sets the function that stops voting when another node of the region takes over.
func (r *records) onOverrun(stop func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.overrun = stop
}

// Send implements voteTransport. Parties are regions and witnesses.
func (r *records) Send(to vote.PeerID, l voteMessage) {
	// The message may be lost during shutdown, which the protocol allows.
	r.sending.Go(func() { r.ctrl.send(context.Background(), geo.Region(to), Message{Vote: l.Encode()}) })
}

func decodeVote(r control.Record) (vote.Record, error) { return vote.Decode([]byte(r.Payload)) }

// stateRecord returns the control log record of a decision.
func stateRecord(s states.Decision) control.Record {
	payload, _ := json.Marshal(s) // cannot fail
	return control.Record{
		Kind: control.RegionState, Key: string(control.RegionState) + "/" + string(s.Region),
		Text: s.String(), Payload: control.Payload(payload),
	}
}

// cancelledDrainKey is the key of the record that cancels a drain of the region that writes it. Its payload repeats the
// decision that began the drain.
const cancelledDrainKey = string(control.RegionState) + "/drain/cancelled"

// cancelInterruptedDrain cancels a drain that has failed, or whose node has crashed or no longer votes. The record
// reopens the logs on all nodes of the region, even if no majority is left to vote on the failback.
func (c *Controller) cancelInterruptedDrain() {
	closing, interrupted := c.evaluator.interruptedDrain()
	if !interrupted || c.evaluator.isCancelled(closing) {
		return
	}
	record := stateRecord(closing)
	record.Key = cancelledDrainKey
	record.Text = fmt.Sprintf("the drain of %s was interrupted: its logs are reopened", closing.Region)
	c.Events.Record(record) // the next call repeats it until it has been read
}

// Read processes a control log record about regions.
func (c *Controller) Read(from geo.Region, r control.Record) {
	switch r.Kind {
	case control.Vote:
		c.readVote(from, r)
	case control.RegionState, control.RegionJoined:
		c.readDecision(r)
	case control.RegionMembership:
		c.readMembership(from, r)
	}
}

func (c *Controller) readVote(from geo.Region, r control.Record) {
	v, err := decodeVote(r)
	if err != nil {
		c.Log.Warn("skipping an invalid vote", "from", from, "error", err)
		return
	}
	c.voter.Read(vote.PeerID(from), v)
}

func (c *Controller) readDecision(r control.Record) {
	var s states.Decision
	err := json.Unmarshal([]byte(r.Payload), &s)
	if err != nil || s.Region == "" {
		c.Log.Warn("skipping an invalid decision about a region", "text", r.Text, "error", err)
		return
	}
	if r.Key == cancelledDrainKey && s.Region == c.Config.Region {
		c.evaluator.setCancelled(s)
	}
	c.evaluator.step(states.Decided{Standing: s})
}

func (c *Controller) readMembership(from geo.Region, r control.Record) {
	var p MembershipRecord
	if err := json.Unmarshal([]byte(r.Payload), &p); err != nil || p.Region == "" || p.Number == 0 {
		c.Log.Warn("skipping an invalid membership change", "from", from, "text", r.Text, "error", err)
		return
	}
	if err := c.Registry.Read(from, p); err != nil {
		c.Log.Error("could not store a membership change", "about", p.Region, "error", err)
	}
}

// HasRead records how far a region's control log has been read.
func (c *Controller) HasRead(region geo.Region, at geo.Offset) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.read[region] = at
}

// readAll queries the end of a region's control log, and briefly waits until it has been read that far.
func (c *Controller) readAll(ctx context.Context, region geo.Region) bool {
	ctx, cancel := wan.WithTimeout(ctx, sendTimeout, c.Network, region)
	defer cancel()
	there, _, err := mirror.QueryHolder(ctx, c.Network, region, geo.ControlLog(region), c.Config.Region)
	if err != nil || there.Problem != "" || !there.Exists {
		return false
	}
	return sys.Poll(ctx, lifecycle.PollInterval/4, func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.read[region] >= there.Extent.Last
	})
}

// SyncDecisions reads the decisions of the voters that answer. A read that fails proves nothing, so SyncDecisions then blocks until this node's
// region states are current (see states.Machine.Current) or ctx is cancelled.
func (c *Controller) SyncDecisions(ctx context.Context) {
	silent := c.Silent()
	var queries sync.WaitGroup
	var read atomic.Int64
	for _, other := range c.sites() {
		if other != c.Config.Region && !slices.Contains(silent, other) {
			queries.Go(func() {
				if c.readAll(ctx, other) {
					read.Add(1)
				}
			})
		}
	}
	queries.Wait()
	if int(read.Load()) == len(c.sites())-1 {
		return
	}
	_ = lifecycle.Until(ctx, func() (current bool) { // the caller checks ctx
		c.evaluator.query(func(m *states.Machine) {
			m.Advance(c.evaluator.clock.Now())
			current = m.Current()
		})
		return current
	})
}

// join records that the local region has joined. That needs no vote, and has a separate key from later decisions.
func (c *Controller) join(s states.Decision) {
	if !c.leads(context.Background()) {
		return
	}
	s.Since = time.Now().UTC()
	record := stateRecord(s)
	record.Kind, record.Key = control.RegionJoined, string(control.RegionJoined)
	if last, known := c.ControlLog.Last(record.Key); !known || last.Key == "" {
		c.Events.Record(record)
	}
}
