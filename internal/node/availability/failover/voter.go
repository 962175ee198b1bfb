package failover

import (
	"log/slog"
	"sync"

	"geomq/geo/lease"
	"geomq/geo/vote"
)

// maxKept limits the records that are kept for future polls.
const maxKept = 10_000

// voter dispatches one party's input to its polls.
type voter struct {
	self      vote.PeerID
	transport voteTransport
	clock     lease.Clock
	log       *slog.Logger

	mu        sync.Mutex // guards the fields below
	polls     map[vote.Target]*votePoll
	read      map[string]vote.Read              // other parties' newest record of each key
	unwritten map[vote.Target][]<-chan struct{} // writes that may not be on disk yet
}

// newVoter returns the voter of party self, which uses the clock c.
func newVoter(self vote.PeerID, transport voteTransport, c lease.Clock, log *slog.Logger) *voter {
	return &voter{
		self: self, transport: transport, clock: c, log: log,
		polls: map[vote.Target]*votePoll{}, read: map[string]vote.Read{}, unwritten: map[vote.Target][]<-chan struct{}{},
	}
}

// Read processes a record from another party's control log, in log order.
func (v *voter) Read(from vote.PeerID, r vote.Record) {
	if from == v.self {
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	read := vote.Read{From: from, Record: r}
	key := string(from) + " " + r.Key()
	if _, there := v.read[key]; there || len(v.read) < maxKept {
		v.read[key] = read
	}
	if s := v.polls[r.Target]; s != nil {
		s.push(read)
	}
}

// Heartbeat records a heartbeat from a party.
func (v *voter) Heartbeat(from vote.PeerID) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, s := range v.polls {
		s.push(vote.Heartbeat{From: from})
	}
}

// Receive processes a direct message.
func (v *voter) Receive(l voteMessage) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if s := v.polls[l.target()]; s != nil {
		s.push(l.event())
	}
}

// join registers p and replays the records read so far. It returns the writes of an earlier poll that may still be in
// flight.
func (v *voter) join(p *votePoll) (before []<-chan struct{}) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.polls[p.target.Name] = p
	for _, read := range v.read {
		if read.Record.Target == p.target.Name {
			p.push(read)
		}
	}
	return v.unwritten[p.target.Name]
}

func (v *voter) leave(p *votePoll) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.polls[p.target.Name] == p {
		delete(v.polls, p.target.Name)
	}
}

// write queues a record, and tracks it until it is on disk.
func (v *voter) write(r vote.Record) (written <-chan struct{}) {
	written = v.transport.Write(r)
	v.mu.Lock()
	defer v.mu.Unlock()
	var left []<-chan struct{}
	for _, w := range v.unwritten[r.Target] {
		select {
		case <-w:
		default:
			left = append(left, w)
		}
	}
	v.unwritten[r.Target] = append(left, written)
	return written
}
