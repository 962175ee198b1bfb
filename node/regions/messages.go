package regions

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/sleep"
	"geomq/geo/states"
	"geomq/geo/vote"
	"geomq/node/gate"
	"geomq/node/regions/votes"
)

// tellPatience bounds how long a message to another region may take.
const tellPatience = 2 * time.Second

// Message is what nodes of different regions tell each other straight, and the answer.
type Message struct {
	Region geo.Region      `json:"region"`
	Node   string          `json:"node"`
	Letter json.RawMessage `json:"letter,omitempty"`
	Groups json.RawMessage `json:"groups,omitempty"` // news of consumer groups
	Sight  *states.Sight   `json:"sight,omitempty"`
	// Decisions are those that the sender knows. The control logs carry them too, but their replicas may lag.
	Decisions states.Table `json:"decisions,omitempty"`
	// Gone tells a region that it was taken out of the deployment.
	Gone *states.Place `json:"gone,omitempty"`
	// Places tells one that has yet to go by them of all orders about regions: it may read no
	// control log that has them.
	Places states.Places `json:"places,omitempty"`
}

// talk tells another region what this one sees, again and again. Its answer says
// what it sees itself.
func (k *Keeper) talk(ctx context.Context, to geo.Region) {
	for {
		k.tell(ctx, to, Message{Sight: k.sight()})
		if !sleep.For(ctx, sightEvery) {
			return
		}
	}
}

func (k *Keeper) sight() *states.Sight {
	if k.Gate.For(gate.Rival) != "" {
		return nil // another process speaks for the region
	}
	var sight states.Sight
	k.judge.ask(func(m *states.Machine) { sight = m.Sight() })
	return &sight
}

// tell brings a message to another region; nothing comes of one that can't be reached.
func (k *Keeper) tell(ctx context.Context, to geo.Region, m Message) {
	m.Region, m.Node, m.Gone, m.Decisions = k.Config.Region, k.Config.Node, k.gone(to), k.NewMessage().Decisions
	if !k.Places.GoesBy(to) {
		m.Places, _ = k.Places.Now()
	}
	text, err := json.Marshal(m)
	if err != nil {
		k.Log.Error("a message to another region can't be written", "error", err)
		return
	}
	ctx, cancel := context.WithTimeout(ctx, tellPatience)
	defer cancel()
	answer, err := k.Network.Tell(ctx, to, text)
	if err != nil {
		return
	}
	k.heed(answer)
}

// Hear takes a message of another region's node and answers it, with news of consumer groups.
func (k *Keeper) Hear(text []byte, groups json.RawMessage) (answer []byte) {
	m := k.NewMessage()
	m.Sight, m.Groups = k.sight(), groups
	m.Gone = k.gone(k.heed(text))
	answer, _ = json.Marshal(m) // as it was written: can't fail
	return answer
}

// gone is the order that took a region out, if one did.
func (k *Keeper) gone(region geo.Region) *states.Place {
	if place := k.Places.Of(region); place.Gone {
		return &place
	}
	return nil
}

// heed takes in what a message says, and returns from which other region it comes.
func (k *Keeper) heed(text []byte) (from geo.Region) {
	var m Message
	if err := json.Unmarshal(text, &m); err != nil || m.Region == "" || m.Region == k.Config.Region {
		return ""
	}
	k.Places.Hear(m.Gone, m.Places)
	k.Adopt(m)
	k.voter.Heard(vote.Party(m.Region))
	if m.Sight != nil {
		k.judge.step(states.Told{From: m.Region, Sight: *m.Sight})
	}
	if len(m.Letter) > 0 {
		if l, err := votes.DecodeLetter(m.Letter); err == nil && l.From == vote.Party(m.Region) {
			k.voter.Receive(l)
		}
	}
	return m.Region
}

// NewMessage returns a message from this node with the decisions that it knows. Call it after computing any payload that depends
// on them, so that the receiver's region states are at least as recent as the payload.
func (k *Keeper) NewMessage() Message {
	m := Message{Region: k.Config.Region, Node: k.Config.Node}
	k.judge.ask(func(machine *states.Machine) { m.Decisions = machine.Decided() })
	for region, s := range m.Decisions {
		if s.Term == 0 { // joining is not voted on: a region that has lost this record must join again
			delete(m.Decisions, region)
		}
	}
	return m
}

// Adopt applies the decisions in a message. Call it before acting on the payload.
func (k *Keeper) Adopt(m Message) {
	if len(m.Decisions) == 0 || !slices.Contains(k.Config.Parties(), m.Region) || k.gone(m.Region) != nil {
		return
	}
	var known states.Table
	k.judge.ask(func(machine *states.Machine) { known = machine.Decided() })
	for _, s := range m.Decisions {
		if k.deciders[s.Region] != nil && s.After(known.Of(s.Region)) {
			k.judge.step(states.Decided{Standing: s})
		}
	}
}
