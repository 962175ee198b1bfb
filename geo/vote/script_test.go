package vote

import (
	"fmt"
	"strings"
	"testing"

	"geomq/internal/testkit/script"
)

// TestScripts runs the scripts in testdata/scripts. The first line names the target and the peers, which all vote
// unless voters= is given. The output is each change of a peer's status.
func TestScripts(t *testing.T) {
	script.Play(t, "scripts", func() script.Handler { return (&scriptRunner{t: t}).handle })
}

type scriptRunner struct {
	*pair
	t     *testing.T
	state map[PeerID]string
}

func (c *scriptRunner) handle(line script.Line) (changes []string) {
	if line.At(0) == "about" {
		c.begin(line)
		return nil
	}
	c.done = nil
	c.apply(line)
	if why := c.refusal(); why != "" {
		changes = append(changes, "refused: "+why)
	}
	for _, a := range c.done {
		if w, ok := a.(Write); ok && w.Record.Override != nil && w.Record.Stage == Open {
			changes = append(changes, fmt.Sprintf("recorded: %s", w.Record.Override))
		}
	}
	for _, self := range sortedPeerIDs(c.machines) {
		if now := summary(c.machines[self]); now != c.state[self] {
			changes = append(changes, fmt.Sprintf("%s: %s", self, strings.TrimPrefix(now, string(self)+" ")))
			c.state[self] = now
		}
	}
	return changes
}

func (c *scriptRunner) begin(line script.Line) {
	peerIDs := peerIDsOf(line.From(2))
	voters := peerIDs
	if text := line.Text("voters", ""); text != "" {
		voters = peerIDsOf(strings.ReplaceAll(text, ",", " "))
	}
	c.pair, c.state = newPair(c.t, Target(line.At(1)), FirstVoters(voters...), peerIDs...), map[PeerID]string{}
	for peerID, m := range c.machines {
		if why := line.Text(string(peerID), ""); why != "" {
			m.cfg.Abstain = strings.ReplaceAll(why, "_", " ")
		}
	}
}

// apply executes a line such as "a claims", "a is cut off" or "after 2s".
func (c *scriptRunner) apply(line script.Line) {
	if line.At(0) == "after" {
		c.pass(script.Duration(line.At(1)))
		return
	}
	self := PeerID(line.At(0))
	switch line.From(1) {
	case "claims":
		c.pair.step(self, Claim{override(line)})
	case "withdraws":
		c.pair.step(self, Withdraw{})
	case "is cut off":
		c.away[self] = true
	case "is back":
		c.back(self)
	case "restarts":
		c.restart(self)
	case "replays the records of " + line.At(len(line.Words)-1):
		from := PeerID(line.At(len(line.Words) - 1))
		for _, r := range c.disks[from] {
			c.pair.step(self, Read{From: from, Record: r})
		}
	case "changes the voters":
		next := c.machines[self].Status().Voters
		next.Before = next.Members
		next.Members, next.Version = peerIDsOf(strings.ReplaceAll(line.Text("to", ""), ",", " ")), next.Version+1
		next.Version = line.Number("version", next.Version)
		c.pair.step(self, Reconfigure{next})
	default:
		panic("unknown event: " + line.From(1))
	}
}

// override parses by=anna without=a,b stopped=yes reason=both_destroyed.
func override(line script.Line) *Override {
	if line.Text("without", "") == "" {
		return nil
	}
	return &Override{By: line.Text("by", ""), Reason: strings.ReplaceAll(line.Text("reason", ""), "_", " "),
		Without: peerIDsOf(strings.ReplaceAll(line.Text("without", ""), ",", " ")), Stopped: line.Text("stopped", "") != ""}
}

func peerIDsOf(text string) (all []PeerID) {
	for name := range strings.FieldsSeq(text) {
		all = append(all, PeerID(name))
	}
	return all
}

// summary returns a peer's status text without the remaining lease time, its open epoch, the oldest epoch that it
// accepts, and the voters if they have changed.
func summary(m *Machine) string {
	s := m.Status()
	text := s.Text
	if i := strings.LastIndex(text, " for "); i > 0 && strings.Contains(text, "has granted") {
		text = text[:i] + "."
	}
	if s.Claim != nil && s.Claim.Stage == Open {
		text += fmt.Sprintf(" Epoch %d is open.", s.Claim.Epoch)
	}
	oldest := uint64(1)
	for !m.Accepts(oldest) {
		oldest++
	}
	if oldest > 1 {
		text += fmt.Sprintf(" It accepts entries from epoch %d on.", oldest)
	}
	if s.Voters.Version > 1 {
		text += fmt.Sprintf(" It votes under %s.", s.Voters)
	}
	if !s.Settled {
		text += " It is not committed yet."
	}
	return text
}
