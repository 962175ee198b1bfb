package failover

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"geomq/geo/vote"
)

// network connects parties with a latency of 20 ms, unless they are isolated.
type network struct {
	t       *testing.T
	start   time.Time
	parties map[vote.PeerID]*party
	group   sync.WaitGroup

	mu  sync.Mutex // guards cut
	cut map[vote.PeerID]bool
}

// party has an in-memory control log.
type party struct {
	network *network
	name    vote.PeerID
	voter   *voter

	mu   sync.Mutex // guards log
	log  []vote.Record
	disk time.Duration // how long a write takes
}

// Now implements lease.Clock.
func (w *network) Now() time.Duration { return time.Since(w.start) }

func newNetwork(t *testing.T, names ...vote.PeerID) *network {
	w := &network{t: t, start: time.Now(), parties: map[vote.PeerID]*party{}, cut: map[vote.PeerID]bool{}}
	for _, name := range names {
		p := &party{network: w, name: name, disk: 5 * time.Millisecond}
		p.voter = newVoter(name, p, w, slog.New(slog.DiscardHandler))
		w.parties[name] = p
	}
	for _, p := range w.parties {
		w.group.Go(func() { p.beat(t.Context()) })
	}
	t.Cleanup(w.group.Wait)
	return w
}

func (w *network) isolate(name vote.PeerID, cut bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cut[name] = cut
}

// send calls do on each reachable party after the network's latency.
func (p *party) send(to func(vote.PeerID) bool, do func(*party)) {
	for name, other := range p.network.parties {
		if name != p.name && to(name) {
			p.network.group.Go(func() {
				time.Sleep(20 * time.Millisecond)
				p.network.mu.Lock()
				cut := p.network.cut[p.name] || p.network.cut[name]
				p.network.mu.Unlock()
				if !cut {
					do(other)
				}
			})
		}
	}
}

func everybody(vote.PeerID) bool { return true }

// beat sends heartbeats and replicates the party's log.
func (p *party) beat(ctx context.Context) {
	for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
		p.mu.Lock()
		log := slices.Clone(p.log)
		p.mu.Unlock()
		p.send(everybody, func(other *party) {
			other.voter.Heartbeat(p.name)
			for _, r := range log {
				other.voter.Read(p.name, r)
			}
		})
	}
}

func (p *party) Own(context.Context, vote.Target) ([]vote.Record, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.log), nil
}

func (p *party) Write(r vote.Record) <-chan struct{} {
	written := make(chan struct{})
	p.network.group.Go(func() {
		time.Sleep(p.disk)
		p.mu.Lock()
		p.log = append(p.log, r)
		p.mu.Unlock()
		close(written)
	})
	return written
}

func (p *party) Send(to vote.PeerID, l voteMessage) {
	sent, err := decodeVoteMessage(l.Encode())
	if err != nil {
		p.network.t.Error(err)
	}
	p.send(func(name vote.PeerID) bool { return name == to }, func(other *party) { other.voter.Receive(sent) })
}

// work reports its decisions.
type work struct {
	name      vote.PeerID
	decisions chan string
}

func (w *work) Decide(_ context.Context, term vote.Term) error {
	w.decisions <- fmt.Sprintf("%s decides %d", w.name, term.N)
	return nil
}

// polls starts a poll for each party.
func (w *network) polls(decisions chan string, target voteTarget) map[vote.PeerID]*votePoll {
	polls := map[vote.PeerID]*votePoll{}
	for name, p := range w.parties {
		mine := target
		mine.Work = &work{name: name, decisions: decisions}
		s := p.voter.Poll(mine)
		polls[name] = s
		w.run(s)
	}
	return polls
}

func (w *network) run(s *votePoll) {
	w.group.Go(func() {
		if err := s.Run(w.t.Context()); err != nil {
			w.t.Error(err)
		}
	})
}

func expect(t *testing.T, decisions chan string, want string, timeout time.Duration) {
	t.Helper()
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	var before []string
	for {
		select {
		case got := <-decisions:
			if got == want {
				return
			}
			before = append(before, got)
		case <-timer.C:
			t.Fatalf("no %q within %v, got %q", want, timeout, before)
		}
	}
}

func TestDecisionRequiresMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newNetwork(t, "a", "b", "c")
		decisions := make(chan string, 1)
		polls := w.polls(decisions, voteTarget{Name: "region/x", Voters: vote.FirstVoters("a", "b", "c")})
		polls["a"].Claim(nil)
		expect(t, decisions, "a decides 1", 2*time.Second)
		w.isolate("b", true)
		time.Sleep(5 * time.Second)
		polls["b"].Claim(nil)
		time.Sleep(time.Minute)
		if s, _ := polls["b"].Status(); !s.NeedsOperator || len(decisions) > 0 {
			t.Errorf("b is isolated, but made %d decisions: %+v", len(decisions), s)
		}
		polls["b"].Claim(&vote.Override{By: "me", Reason: "a test", Without: []vote.PeerID{"a", "c"}})
		synctest.Wait()
		if polls["b"].Refused() == "" {
			t.Error("one of three voters may override two that are not known to be stopped")
		}
		w.isolate("b", false)
		expect(t, decisions, "b decides 2", 3*time.Second)
	})
}

// The other claim may win afterwards, in a later term.
func TestConcurrentClaimsHaveOneWinnerPerTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newNetwork(t, "a", "b", "c")
		decisions := make(chan string, 10)
		polls := w.polls(decisions, voteTarget{Name: "region/x", Voters: vote.FirstVoters("a", "b", "c")})
		polls["a"].Claim(nil)
		polls["b"].Claim(nil)
		time.Sleep(10 * time.Second)
		terms := map[string]bool{}
		for n := len(decisions); n > 0; n-- {
			won := <-decisions
			if term := won[len(won)-1:]; terms[term] {
				t.Errorf("%q, but that term was already decided", won)
			} else {
				terms[term] = true
			}
		}
		if len(terms) == 0 {
			t.Error("no claim has won")
		}
	})
}

// A vote that reaches the disk after its poll has ended is still binding.
func TestNewPollWaitsForPendingWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newNetwork(t, "a")
		p := w.parties["a"]
		p.disk = time.Minute
		target := voteTarget{Name: "region/x", Voters: vote.FirstVoters("a"), Work: &work{name: "a", decisions: make(chan string, 9)}}
		ctx, leave := context.WithCancel(t.Context())
		first, left := p.voter.Poll(target), make(chan error)
		first.Claim(nil)
		go func() { left <- first.Run(ctx) }()
		synctest.Wait()
		leave()
		if err := <-left; err != nil {
			t.Fatal(err)
		}
		second := p.voter.Poll(target)
		w.run(second)
		time.Sleep(59 * time.Second)
		if _, ok := second.Status(); ok {
			t.Error("the poll started before its earlier writes were on disk")
		}
		time.Sleep(2 * time.Second)
		if s, ok := second.Status(); !ok || s.Claim == nil {
			t.Errorf("the claim was lost: %+v", s)
		}
	})
}

func TestInvalidMessagesAreRejected(t *testing.T) {
	for _, text := range []string{"", "{}", `{"from":"a"}`, `{"from":"a","ask":{},"grant":{}}`, `{"ask":{}}`} {
		if _, err := decodeVoteMessage([]byte(text)); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}
