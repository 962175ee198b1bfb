package failover

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/states"
	"geomq/geo/vote"
	"geomq/internal/logs"
	"geomq/internal/sys"
)

// sendTimeout limits a message to another region.
const sendTimeout = 2 * time.Second

// Message is a direct request or reply between nodes of different regions.
type Message struct {
	Region geo.Region           `json:"region"`
	Node   string               `json:"node"`
	Letter json.RawMessage      `json:"letter,omitempty"`
	Groups json.RawMessage      `json:"groups,omitempty"` // consumer group positions
	Sight  *states.HealthReport `json:"sight,omitempty"`
	// Decisions are those that the sender knows. The control logs carry them too, but their replicas may lag.
	Decisions states.Table `json:"decisions,omitempty"`
	// Gone informs a region that it was removed from the deployment.
	Gone *states.Membership `json:"gone,omitempty"`
	// Places holds all membership changes, for a region that has not applied them and may not read any control log that
	// has them.
	Places states.Memberships `json:"places,omitempty"`
}

// heartbeat periodically exchanges views with another region.
func (k *Controller) heartbeat(ctx context.Context, to geo.Region) {
	for {
		k.send(ctx, to, Message{Sight: k.sight()})
		if !sys.Sleep(ctx, heartbeatInterval) {
			return
		}
	}
}

func (k *Controller) sight() *states.HealthReport {
	if k.Gate.For(logs.GateDuplicate) != "" {
		return nil // another process represents the region
	}
	var sight states.HealthReport
	k.evaluator.query(func(m *states.Machine) { sight = m.HealthReport() })
	return &sight
}

// send sends a message to another region. It is lost if the region is unreachable.
func (k *Controller) send(ctx context.Context, to geo.Region, m Message) {
	m.Region, m.Node, m.Gone, m.Decisions = k.Config.Region, k.Config.Node, k.gone(to), k.NewMessage().Decisions
	if !k.Places.HasApplied(to) {
		m.Places, _ = k.Places.Now()
	}
	text, err := json.Marshal(m)
	if err != nil {
		k.Log.Error("could not encode a message to another region", "error", err)
		return
	}
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	answer, err := k.Network.Notify(ctx, to, text)
	if err != nil {
		return
	}
	k.receive(answer)
}

// Handle processes a message from another region and returns the reply, which includes groups.
func (k *Controller) Handle(text []byte, groups json.RawMessage) (answer []byte) {
	m := k.NewMessage()
	m.Sight, m.Groups = k.sight(), groups
	m.Gone = k.gone(k.receive(text))
	answer, _ = json.Marshal(m) // cannot fail
	return answer
}

// gone returns the record of a region's removal, or nil.
func (k *Controller) gone(region geo.Region) *states.Membership {
	if place := k.Places.Of(region); place.Gone {
		return &place
	}
	return nil
}

// receive processes a message and returns the sender's region.
func (k *Controller) receive(text []byte) (from geo.Region) {
	var m Message
	if err := json.Unmarshal(text, &m); err != nil || m.Region == "" || m.Region == k.Config.Region {
		return ""
	}
	k.Places.Merge(m.Gone, m.Places)
	k.Adopt(m)
	k.voter.Heard(vote.Party(m.Region))
	if m.Sight != nil {
		k.evaluator.step(states.Reported{From: m.Region, Sight: *m.Sight})
	}
	if len(m.Letter) > 0 {
		if l, err := decodeVoteMessage(m.Letter); err == nil && l.From == vote.Party(m.Region) {
			k.voter.Receive(l)
		}
	}
	return m.Region
}

// NewMessage returns a message from this node with the decisions that it knows. Call it after computing any payload that depends
// on them, so that the receiver's region states are at least as recent as the payload.
func (k *Controller) NewMessage() Message {
	m := Message{Region: k.Config.Region, Node: k.Config.Node}
	k.evaluator.query(func(machine *states.Machine) { m.Decisions = machine.Decided() })
	for region, s := range m.Decisions {
		if s.Term == 0 { // joining is not voted on: a region that has lost this record must join again
			delete(m.Decisions, region)
		}
	}
	return m
}

// Adopt applies the decisions in a message. Call it before acting on the payload.
func (k *Controller) Adopt(m Message) {
	if len(m.Decisions) == 0 || !slices.Contains(k.Config.Sites(), m.Region) || k.gone(m.Region) != nil {
		return
	}
	var known states.Table
	k.evaluator.query(func(machine *states.Machine) { known = machine.Decided() })
	for _, s := range m.Decisions {
		if k.deciders[s.Region] != nil && s.After(known.Of(s.Region)) {
			k.evaluator.step(states.Decided{Standing: s})
		}
	}
}
