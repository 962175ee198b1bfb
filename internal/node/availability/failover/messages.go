package failover

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/states"
	"geomq/geo/vote"
	"geomq/geo/wan"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
)

// sendTimeout limits a message to another region, unless its path needs longer. The two are not added, because a heartbeat to a
// dead broker must be retried at another before the region counts as silent.
const sendTimeout = 2 * time.Second

// Message is a direct request or reply between nodes of different regions.
type Message struct {
	Region      geo.Region           `json:"region"`
	Node        string               `json:"node"`
	Vote        json.RawMessage      `json:"letter,omitempty"`
	Groups      json.RawMessage      `json:"groups,omitempty"` // consumer group positions
	Observation *states.HealthReport `json:"sight,omitempty"`
	// Stall describes the sender's disk while it does not complete writes.
	Stall string `json:"stall,omitempty"`
	// Refused lists the logs whose publishes the sender's region refuses. It is nil if the sender does not know them.
	Refused []geo.LogName `json:"refused,omitzero"`
	// Decisions are those that the sender knows. The control logs carry them too, but their replicas may lag.
	Decisions states.Table `json:"decisions,omitempty"`
	// Gone informs a region that it was removed from the deployment.
	Gone *states.Membership `json:"gone,omitempty"`
	// Places holds all membership changes, for a region that has not applied them and may not read any control log that
	// has them.
	Places states.Memberships `json:"places,omitempty"`
}

// heartbeat periodically exchanges views with another region.
func (c *Controller) heartbeat(ctx context.Context, to geo.Region) {
	for {
		c.send(ctx, to, Message{Observation: c.observation(), Stall: c.Stall.Reason(), Refused: c.Availability.Refused()})
		if !sys.Sleep(ctx, heartbeatInterval) {
			return
		}
	}
}

func (c *Controller) observation() *states.HealthReport {
	if c.Gate.For(logs.GateDuplicate) != "" {
		return nil // another process represents the region
	}
	var sight states.HealthReport
	c.evaluator.query(func(m *states.Machine) { sight = m.HealthReport() })
	return &sight
}

// send sends a message to another region. It is lost if the region is unreachable.
func (c *Controller) send(ctx context.Context, to geo.Region, m Message) {
	m.Region = c.Config.Region
	m.Node = c.Config.Node
	m.Gone = c.gone(to)
	m.Decisions = c.NewMessage().Decisions
	if !c.Registry.HasApplied(to) {
		m.Places = c.Registry.Changes()
	}
	text, err := json.Marshal(m)
	if err != nil {
		c.Log.Error("could not encode a message to another region", "error", err)
		return
	}
	ctx, cancel := context.WithTimeout(ctx, max(sendTimeout, wan.RequestRoundTrips*wan.MaxLatency(c.Network, to)))
	defer cancel()
	asked := time.Now()
	answer, err := c.Network.Notify(ctx, to, text)
	if err != nil {
		return
	}
	if from := c.receive(decodeMessage(answer)); from != "" {
		c.Answers.Answered(from, asked)
	}
}

// Handle processes a message from another region and returns the reply. It passes the positions of consumer groups
// to handleGroups, and includes the result.
func (c *Controller) Handle(text []byte, handleGroups func([]byte) []byte) (answer []byte) {
	received := decodeMessage(text)
	var groups []byte
	if len(received.Groups) > 0 {
		c.Adopt(received)
		groups = handleGroups(received.Groups)
	}
	m := c.NewMessage()
	m.Observation, m.Groups = c.observation(), groups
	m.Stall = c.Stall.Reason()
	m.Refused = c.Availability.Refused()
	m.Gone = c.gone(c.receive(received))
	answer, _ = json.Marshal(m) // cannot fail
	return answer
}

// gone returns the record of a region's removal, or nil.
func (c *Controller) gone(region geo.Region) *states.Membership {
	if membership := c.Registry.Of(region); membership.Gone {
		return &membership
	}
	return nil
}

// decodeMessage returns the zero Message if text is invalid.
func decodeMessage(text []byte) (m Message) {
	if json.Unmarshal(text, &m) != nil {
		return Message{}
	}
	return m
}

// receive processes a message and returns the sender's region.
func (c *Controller) receive(m Message) (from geo.Region) {
	if m.Region == "" || m.Region == c.Config.Region {
		return ""
	}
	c.Registry.Merge(m.Gone, m.Places)
	c.Adopt(m)
	c.markContacted()
	c.voter.Heartbeat(vote.PeerID(m.Region))
	if m.Observation != nil {
		c.evaluator.step(states.Reported{From: m.Region, Sight: *m.Observation})
		c.stalls.observe(m)
		c.Availability.Observe(m.Region, m.Refused)
	}
	if len(m.Vote) > 0 {
		if l, err := decodeVoteMessage(m.Vote); err == nil && l.From == vote.PeerID(m.Region) {
			c.voter.Receive(l)
		}
	}
	return m.Region
}

// NewMessage returns a message from this node with the decisions that it knows. Call it after computing any payload that depends
// on them, so that the receiver's region states are at least as recent as the payload.
func (c *Controller) NewMessage() Message {
	m := Message{Region: c.Config.Region, Node: c.Config.Node}
	c.evaluator.query(func(machine *states.Machine) { m.Decisions = machine.Decided() })
	for region, s := range m.Decisions {
		if s.Term == 0 { // joining is not voted on: a region that has lost this record must join again
			delete(m.Decisions, region)
		}
	}
	return m
}

// Adopt applies the decisions in a message. Call it before acting on the payload.
func (c *Controller) Adopt(m Message) {
	if len(m.Decisions) == 0 || !slices.Contains(c.sites(), m.Region) || c.gone(m.Region) != nil {
		return
	}
	var known states.Table
	c.evaluator.query(func(machine *states.Machine) { known = machine.Decided() })
	for _, s := range m.Decisions {
		if slices.Contains(c.decidedRegions(), s.Region) && s.After(known.Of(s.Region)) {
			c.evaluator.step(states.Decided{Standing: s})
		}
	}
}
