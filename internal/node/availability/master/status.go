package master

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"geomq/geo"
	"geomq/geo/gateway"
	"geomq/geo/vote"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/logs"
	"geomq/mirror"
)

// Unready returns an error if clients should use another node.
func (m *Member) Unready() error {
	self, region := m.Config.Node, m.Config.Region
	switch master, _, _ := m.election.Master(); string(master) {
	case self:
		return m.Permit()
	case "":
		return fmt.Errorf("region %s has no master: %s", region, m.election.Status().Text)
	default:
		return fmt.Errorf("%s is a slave; publish to %s, the master of %s, or through a gateway", self, master, region)
	}
}

// Problems returns the reasons for which other nodes are excluded from the election.
func (m *Member) Problems() (problems []string) {
	for _, problem := range m.election.Problems() {
		problems = append(problems, fmt.Sprintf("the master of %s is elected without %s; does it run this version, with the same configuration?", m.Config.Region, problem))
	}
	if why := m.election.claimObstacle(); why != "" {
		problems = append(problems, why)
	}
	return problems
}

// electionGrace is how long clients wait for their region's next master before a gateway routes them to other regions.
const electionGrace = 10 * time.Second

// Annotate marks the master as the region's only usable broker. It also excludes other regions, because a failed master
// is replaced within seconds, unless the region is drained or electionGrace has passed.
func (m *Member) Annotate(entries []gateway.Entry) []gateway.Entry {
	master, until, _ := m.election.Master()
	ours := func(e gateway.Entry) bool { return e.Region == m.Config.Region }
	stays := !m.vacancy.lasts(master != "", electionGrace) &&
		!slices.ContainsFunc(entries, func(e gateway.Entry) bool { return ours(e) && e.Standing == gateway.Draining })
	for i := range entries {
		switch e := &entries[i]; {
		case !ours(*e):
			if stays {
				e.Standing, e.Why = gateway.Draining, fmt.Sprintf("clients of %s stay there, or wait for its next master", m.Config.Region)
			}
		case master == "":
			e.Standing, e.Why = gateway.Fenced, "its region has no master now"
		case e.Name != string(e.Region)+"/"+string(master):
			e.Standing, e.Why = gateway.Fenced, fmt.Sprintf("it is a slave, %s is master", master)
		default:
			e.Until = until
		}
	}
	return entries
}

// vacancy tracks how long a region has had no master.
type vacancy struct {
	mu    sync.Mutex // guards since
	since time.Time  // zero while there is a master
}

// lasts reports whether there has been no master for at least long.
func (v *vacancy) lasts(master bool, long time.Duration) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	if master {
		v.since = time.Time{}
		return false
	}
	if v.since.IsZero() {
		v.since = time.Now()
	}
	return time.Since(v.since) >= long
}

// whyBlocked returns why producers cannot write a log whose local copy is healthy, or "".
func (m *Member) whyBlocked(l *ownLog, master string) string {
	switch {
	case master == "":
		return cmp.Or(m.election.Status().Text, "there is no master")
	case master != m.Config.Node && m.election.Blocked(vote.PeerID(master)):
		return fmt.Sprintf("the master, %s, is not accepting messages", master)
	case master != m.Config.Node:
		return ""
	case !l.IsOrigin():
		return fmt.Sprintf("%s is master, but has not opened it yet", master)
	}
	if err := m.Permit(); err != nil {
		return err.Error()
	}
	return ""
}

// Show implements logs.Role. It adds the election state and this node's copy.
func (m *Member) Show(of *logs.Log, log *api.Log) {
	if !of.IsOwn() {
		return
	}
	l := m.of(of)
	master := m.Master()
	status := m.election.Status()
	log.Term, log.Election = status.Voted.N, &api.Election{Term: status.Voted.N}
	if master == "" {
		log.Election.Text = status.Text
	}
	if why := m.whyBlocked(l, master); why != "" && (log.State == api.LogOpen || log.State == api.LogFenced) {
		log.State, log.Problem = api.LogWaiting, why
	}
	own := l.copy(master, log.Last)
	own.Alone = own.Master && m.Config.DoubleWrites(of.Current()) && !m.recorded.Load().covers(of.ID.Log)
	log.Copies = append([]api.Copy{own}, m.offline()...)
}

// copy returns the status of this node's copy.
func (l *ownLog) copy(master string, last geo.Offset) api.Copy {
	c := api.Copy{Node: l.shared.Config.Node, Master: master == l.shared.Config.Node}
	if l.IsOrigin() {
		c.InSync, c.SlaveAckOffset = true, last
		return c
	}
	s := l.Link.Status()
	c.SlaveAckOffset, c.TransferredByteInSecond = s.Applied, l.throughput.Rate()
	if last := masterEnd(&s); last > s.Applied {
		c.Diff = uint64(last - s.Applied)
	}
	c.InSync = s.State == mirror.StateStreaming && s.Origin && s.Fresh && c.Diff == 0
	return c
}

// Copies reports this slave's copies that have halted.
func (m *Member) Copies() (all []api.Problem) {
	for _, l := range m.all() {
		if l.IsOrigin() {
			continue
		}
		if link := l.Link.Status(); link.State == mirror.StateHalted {
			all = append(all, m.haltedProblem(l.ID, link.Reason))
		}
	}
	return all
}

// haltedProblem describes a halted copy. That is critical: it needs an operator, and newer entries are lost if the master fails meanwhile.
func (m *Member) haltedProblem(id geo.CommitLog, reason string) api.Problem {
	node := m.Config.Node
	text := fmt.Sprintf("the copy of %s on its slave %s has halted: %s; fix the cause, or start %s with an empty data directory to copy everything again (keep the old one)",
		id, node, reason, node)
	return api.Problem{Kind: api.ProblemLink, Grave: true, Region: m.Config.Region, Log: id.Stream(), Node: node, Text: text}
}

// masterEnd returns the master's last known offset. Another source that the slave currently uses may lag.
func masterEnd(s *mirror.LinkStatus) geo.Offset {
	if s.Origin && s.Fresh {
		return s.Head.Last
	}
	end := s.Heard.Last
	for _, h := range s.Holders {
		if h.Origin && h.Told {
			end = max(end, h.Last)
		}
	}
	return end
}

// offline returns the copies of the nodes that have not been seen for a lease.
func (m *Member) offline() (copies []api.Copy) {
	for _, name := range m.Config.Broker.Nodes {
		if silent := m.election.SinceSeen(vote.PeerID(name)); name != m.Config.Node && silent > leaseLength {
			copies = append(copies, api.Copy{Node: name, Offline: true, SilentSeconds: silent.Seconds()})
		}
	}
	return copies
}

// Unavailable reports whether peer names an offline node of this region, or this region while it has no master.
func (m *Member) Unavailable(peer string) bool {
	if peer == string(m.Config.Region) {
		return m.Master() == ""
	}
	return slices.ContainsFunc(m.offline(), func(c api.Copy) bool { return c.Node == peer })
}

// Full returns why the region cannot hold that many more logs, or "".
func (m *Member) Full(more int) string {
	room, why := m.election.room(len(m.all())) // the voters learn of a new log only when it opens
	switch {
	case more <= room:
		return ""
	case why != "":
		return why
	}
	return fmt.Sprintf("the voters for the master of %s cannot track that many", m.Config.Region)
}
